// SPDX-License-Identifier: MIT
package regfast.programs;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import regfast.Client;
import regfast.Exclusive;
import regfast.ExclusiveMap;
import regfast.RegfastException.Code;
import regfast.Registration;
import regfast.Service;
import regfast.http.OwnershipGuard;
import regfast.http.OwnershipHandler;

/** The member that tests/system/sharding/test_tasks.py describes. */
public final class Tasks {
    private static final boolean HAS_MAP = number("WITH_MAP") == 1;
    private static final ExclusiveMap<Long> STOPS = MapScenarios.newCounts();

    private Tasks() {}

    public static void main(String[] arguments) throws IOException {
        String[] address = arguments[1].split(":", 2);
        HttpServer server =
                HttpServer.create(
                        new InetSocketAddress(address[0], Integer.parseInt(address[1])), 0);
        Exclusive.Builder exclusive = HAS_MAP ? Exclusive.builder(STOPS) : Exclusive.builder();
        Service service =
                Service.builder("tasks", arguments[0], arguments[1])
                        .ttl(Duration.ofMillis(number("TTL_MS")))
                        .drainDelay(Duration.ofMillis(100))
                        .exclusive(exclusive.secret(System.getenv("HANDOVER_SECRET")).build())
                        .startUnhealthy(true)
                        .build();
        Registration member = Client.builder(arguments[2]).build().register(service);
        ExecutorService pool = Executors.newCachedThreadPool();
        server.setExecutor(pool);
        server.createContext(
                "/",
                new OwnershipHandler(
                        new OwnershipGuard(member, 1), exchange -> null, HttpExchange::close));
        server.start();

        List<CompletableFuture<Void>> runs = new ArrayList<>();
        for (int i = 0; i < number("TASKS"); i++) {
            String key = "task-" + i;
            runs.add(CompletableFuture.runAsync(() -> run(member, key), pool));
        }
        Runtime.getRuntime().addShutdownHook(new Thread(() -> leave(member, runs)));
        member.setHealthy();
    }

    private static void leave(Registration member, List<CompletableFuture<Void>> runs) {
        member.shutdown().join();
        runs.forEach(CompletableFuture::join);
        Runtime.getRuntime().halt(0);
    }

    private static void run(Registration member, String key) {
        MapScenarios.assertFails(Code.CLOSED, () -> member.run(key, () -> work(key)));
    }

    private static void work(String key) throws InterruptedException {
        long count = HAS_MAP ? STOPS.get(key).orElse(0L) : 0;
        System.out.println("start " + key + " " + now() + " " + count);
        try {
            Thread.sleep(Long.MAX_VALUE);
        } catch (InterruptedException moved) {
            Thread.sleep(key.equals("task-0") ? number("SLOW_STOP_MS") : 100);
        }
        try {
            if (HAS_MAP) {
                MapScenarios.add(STOPS, key);
            }
        } finally {
            System.out.println("stop " + key + " " + now());
        }
    }

    private static long now() {
        return ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now());
    }

    private static int number(String variable) {
        return Integer.parseInt(System.getenv(variable));
    }
}
