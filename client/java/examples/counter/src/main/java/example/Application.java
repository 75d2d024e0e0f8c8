// SPDX-License-Identifier: MIT
package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Profile;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RequestMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.servlet.mvc.method.annotation.SseEmitter;
import regfast.Exclusive;

/** Counts the requests of each key. The other routes show how the starter treats a member. */
@SpringBootApplication
@RestController
public class Application {
    private static final long PID = ProcessHandle.current().pid();

    private final Counts counts = new Counts();
    private final Map<String, Long> localCounts = new ConcurrentHashMap<>(); // without the handover
    private final boolean isExclusive;
    private final Set<String> attempts = ConcurrentHashMap.newKeySet();
    private final ApplicationContext context;

    Application(ApplicationContext context) {
        this.context = context;
        isExclusive = context.getEnvironment().matchesProfiles("exclusive");
    }

    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @Bean
    @Profile("exclusive")
    Exclusive exclusive(@Value("${handover.secret}") String secret) {
        return counts.exclusive(secret);
    }

    @PostMapping("/count")
    String count(@RequestHeader("Regfast-Key") String key) {
        long count = isExclusive ? counts.add(key) : localCounts.merge(key, 1L, Long::sum);
        return PID + " " + count;
    }

    /** Counts on a thread of Spring's task executor, after the servlet filters have returned. */
    @PostMapping("/count-later")
    Callable<String> countLater(@RequestHeader("Regfast-Key") String key) {
        return () -> {
            Thread.sleep(20);
            return count(key);
        };
    }

    @RequestMapping("/echo")
    String echo(InputStream body) throws IOException {
        return PID + " " + new String(body.readAllBytes(), UTF_8);
    }

    /** Shows which headers reach the application. */
    @GetMapping("/headers")
    Map<String, String> headers(@RequestHeader Map<String, String> headers) {
        return headers;
    }

    /** Fails the first request with each name. */
    @GetMapping("/flaky/{name}")
    ResponseEntity<String> flaky(@PathVariable String name) {
        return ResponseEntity.status(attempts.add(name) ? 503 : 200).body(PID + " ");
    }

    /** Answers as if it relayed the refusal of another service. */
    @PostMapping("/relay")
    ResponseEntity<Void> relay() {
        return ResponseEntity.status(421).header("Regfast-Misdirected", "1").build();
    }

    @GetMapping("/events")
    SseEmitter events() throws IOException {
        SseEmitter events = new SseEmitter(0L);
        events.send(PID);
        return events;
    }

    @PostMapping("/readiness/{state}")
    void setReadiness(@PathVariable ReadinessState state) {
        AvailabilityChangeEvent.publish(context, state);
    }
}
