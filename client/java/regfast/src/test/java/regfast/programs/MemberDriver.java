// SPDX-License-Identifier: MIT
package regfast.programs;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.net.URI;
import java.time.Duration;
import java.util.Locale;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import regfast.Client;
import regfast.Exclusive;
import regfast.ExclusiveMap;
import regfast.Keys;
import regfast.RegfastException;
import regfast.Registration;
import regfast.Service;
import regfast.http.OwnershipGuard;
import regfast.http.OwnershipHandler;

/** The member program of docs/internals/conformance.md. */
public final class MemberDriver {
    private static final class ResettingCache implements Exclusive.StatelessStore {
        @Override
        public void drop(Keys keys) {}

        @Override
        public void reset(Keys keys, Exclusive.Reason reason) {}
    }

    private final ExclusiveMap<Long> counts = MapScenarios.newCounts();
    private final Client client;
    private final String group;
    private Registration member;
    private HttpServer server;

    private MemberDriver(Client client, String group) {
        this.client = client;
        this.group = group;
    }

    public static void main(String[] arguments) throws IOException {
        MemberDriver driver = new MemberDriver(Client.builder(arguments[0]).build(), arguments[1]);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            System.out.println(driver.answer(line.split(" ", -1)));
        }
        System.exit(0);
    }

    private String answer(String[] words) throws IOException {
        try {
            return run(words);
        } catch (RegfastException e) {
            return "error " + e.code().name().toLowerCase(Locale.ROOT);
        } catch (IllegalArgumentException e) {
            return "error invalid";
        } catch (IllegalStateException e) {
            return "error nested";
        }
    }

    private String run(String[] words) throws IOException {
        String reply = "";
        switch (words[0]) {
            case "join" ->
                    join(words[1], words[2], words[3], exclusive(words[4], words[5], words[6]));
            case "ready" -> reply = member.readinessError().map(Throwable::getMessage).orElse("");
            case "add" -> keys(words[1]).forEach(key -> MapScenarios.add(counts, key));
            case "sum" -> reply = String.valueOf(sum(keys(words[1])));
            case "nest" -> counts.update("0", count -> MapScenarios.add(counts, "0"));
            case "hold" -> member.acquire("0");
            case "stop-server" -> server.stop(0);
            case "leave" -> endBlock();
            case "leave-interrupted" -> endBlockWithInterrupt();
            case "leave-in-callback" -> endBlockInCallback();
            case "leave-now" -> member.leaveNow();
            case "close-client" -> client.close();
            default -> throw new UnsupportedOperationException(words[0]);
        }
        return reply;
    }

    private static Stream<String> keys(String count) {
        return IntStream.range(0, Integer.parseInt(count)).mapToObj(String::valueOf);
    }

    private long sum(Stream<String> keys) {
        return keys.mapToLong(key -> counts.get(key).orElse(0L)).sum();
    }

    private Exclusive exclusive(String secret, String secondSecret, String parts) {
        if (parts.contains("reset")) {
            counts.onReset((keys, reason) -> {});
        }
        if (parts.contains("conflict")) {
            counts.onConflict((keys, reason) -> {});
        }
        Exclusive.Builder builder =
                parts.contains("map")
                        ? Exclusive.builder(counts)
                        : Exclusive.builder(new ResettingCache());
        return builder.secret(secret).secondSecret(secondSecret).build();
    }

    private void join(String id, String address, String limit, Exclusive exclusive)
            throws IOException {
        Service service =
                Service.builder(group, id, address)
                        .exclusive(exclusive)
                        .startUnhealthy(true)
                        .handoverTimeout(Duration.ofSeconds(Long.parseLong(limit)))
                        .drainDelay(Duration.ofMillis(100))
                        .build();
        member = client.register(service);
        URI uri = URI.create("http://" + address);
        server = HttpServer.create(new InetSocketAddress(uri.getHost(), uri.getPort()), 0);
        server.setExecutor(Executors.newCachedThreadPool());
        OwnershipGuard guard = new OwnershipGuard(member, 1);
        server.createContext(
                "/", new OwnershipHandler(guard, request -> null, HttpExchange::close));
        server.start();
        member.setHealthy();
    }

    private void endBlock() {
        try (Registration resource = member) {
            assertTrue(resource.isExclusive());
        }
    }

    private void endBlockWithInterrupt() {
        Thread.currentThread().interrupt();
        endBlock();
        assertTrue(Thread.interrupted());
    }

    private void endBlockInCallback() {
        CompletableFuture<Void> ended = new CompletableFuture<>();
        Runnable listener =
                () -> {
                    endBlock();
                    ended.complete(null);
                };
        member.watch().onChange(listener);
        var _ = member.setWeight(999);
        ended.join();
    }
}
