// SPDX-License-Identifier: MIT
package example;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RequestMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.context.request.async.DeferredResult;
import org.springframework.web.servlet.mvc.method.annotation.SseEmitter;

/** Has a route for each way in which Spring MVC can run a request. */
@RestController
class Requests {
    private static final String KEY = "Regfast-Key";

    private final Journal journal;
    private final Executor executor;

    Requests(Journal journal, @Qualifier("applicationTaskExecutor") Executor executor) {
        this.journal = journal;
        this.executor = executor;
    }

    @PostMapping("/write")
    String write(@RequestHeader(KEY) String key) {
        return journal.write(key);
    }

    @PostMapping("/proceed")
    void proceed() {
        journal.proceed();
    }

    @RequestMapping("/callable")
    Callable<String> callable(@RequestHeader(KEY) String key) {
        return () -> journal.writeSlowly(key);
    }

    @PostMapping("/future")
    CompletableFuture<String> future(@RequestHeader(KEY) String key) {
        return CompletableFuture.supplyAsync(() -> journal.writeSlowly(key), executor);
    }

    @PostMapping("/background")
    void background(@RequestHeader(KEY) String key) {
        executor.execute(() -> journal.writeSlowly(key));
    }

    @RequestMapping("/poll")
    DeferredResult<String> poll(@RequestHeader(KEY) String key) {
        System.out.println("began " + key);
        return new DeferredResult<>();
    }

    @GetMapping("/sleep")
    void sleep(@RequestHeader(KEY) String key, OutputStream body) throws IOException {
        try (body) {
            awaitInterrupt(key);
        }
    }

    @GetMapping("/feed")
    SseEmitter feed(@RequestHeader(KEY) String key) throws IOException {
        executor.execute(() -> awaitInterrupt(key));
        return events(key);
    }

    private static void awaitInterrupt(String key) {
        System.out.println("began " + key);
        try {
            Thread.sleep(Long.MAX_VALUE);
        } catch (InterruptedException e) {
            System.out.println("interrupted " + key);
        }
    }

    @PostMapping("/upload")
    String upload(@RequestHeader(KEY) String key, InputStream body) throws IOException {
        System.out.println("began " + key);
        body.readAllBytes();
        return journal.write(key);
    }

    @RequestMapping("/events")
    SseEmitter events(@RequestHeader(KEY) String key) throws IOException {
        System.out.println("began " + key);
        SseEmitter events = new SseEmitter();
        events.send(key);
        return events;
    }
}
