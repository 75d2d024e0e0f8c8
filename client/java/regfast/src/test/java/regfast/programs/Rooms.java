// SPDX-License-Identifier: MIT
package regfast.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import regfast.Client;
import regfast.Exclusive;
import regfast.ExclusiveMap;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Registration;
import regfast.Service;
import regfast.http.OwnershipGuard;
import regfast.http.OwnershipHandler;

/** The member that tests/system/sharding/maps.py describes. */
public final class Rooms {
    private static final String DUE_PREFIX = "due ";
    private static final Semaphore CONNECTIONS = new Semaphore(10);
    private static final boolean HAS_OLD_FORMAT =
            !System.getenv().getOrDefault("OLD_FORMAT", "").isEmpty();

    private final ExclusiveMap<String> rooms =
            new ExclusiveMap<>(value -> value.getBytes(UTF_8), Rooms::decode);
    private final Registration member;

    private Rooms(String id, String address, String registries) {
        rooms.due(Rooms::due);
        rooms.onDue((key, value) -> fire(key));
        Exclusive exclusive =
                Exclusive.builder(rooms).secret(System.getenv("HANDOVER_SECRET")).build();
        Service service =
                Service.builder("counters", id, address)
                        .ttl(Duration.ofSeconds(setting("TTL_SECONDS")))
                        .handoverTimeout(Duration.ofSeconds(setting("TIMEOUT_SECONDS")))
                        .drainDelay(Duration.ofMillis(100))
                        .exclusive(exclusive)
                        .startUnhealthy(true)
                        .build();
        member = Client.builder(registries).build().register(service);
    }

    public static void main(String[] arguments) throws IOException {
        String[] address = arguments[1].split(":", 2);
        InetSocketAddress endpoint =
                new InetSocketAddress(address[0], Integer.parseInt(address[1]));
        HttpServer server = HttpServer.create(endpoint, 1024);
        new Rooms(arguments[0], arguments[1], arguments[2]).start(server);
    }

    private static int setting(String variable) {
        return Integer.parseInt(System.getenv(variable));
    }

    private static String decode(byte[] encoded) throws IOException {
        String value = new String(encoded, UTF_8);
        if (HAS_OLD_FORMAT && value.equals("new")) {
            throw new IOException("the value has an unknown format");
        }
        return value;
    }

    private static Optional<Instant> due(String value) {
        if (!value.startsWith(DUE_PREFIX)) {
            return Optional.empty();
        }
        long millis = Long.parseLong(value.substring(DUE_PREFIX.length()));
        return Optional.of(Instant.ofEpochMilli(millis));
    }

    private static Optional<String> fire(String key) {
        System.out.println("fired " + key + " " + System.currentTimeMillis());
        String delay = System.getenv("TIMER_MILLIS");
        if (delay != null) {
            useConnection(Long.parseLong(delay));
        }
        return Optional.of("fired");
    }

    private static void useConnection(long millis) {
        CONNECTIONS.acquireUninterruptibly();
        try {
            Thread.sleep(millis);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            CONNECTIONS.release();
        }
    }

    private void start(HttpServer server) {
        Executor pool = Executors.newCachedThreadPool();
        OwnershipGuard guard = new OwnershipGuard(member, 256);
        server.setExecutor(pool);
        server.createContext("/", new OwnershipHandler(guard, Rooms::keyOf, this::handle));
        server.start();
        for (int i = 0; i < setting("TASKS"); i++) {
            String key = "key-" + i;
            pool.execute(() -> run(key));
        }
        Runtime.getRuntime().addShutdownHook(new Thread(this::leave));
        member.setHealthy();
    }

    private void leave() {
        int status = 0;
        try {
            member.close();
        } catch (RegfastException e) {
            System.err.println(e);
            status = 1;
        }
        for (ExclusiveMap.RemainingEntry<String> entry : rooms.remaining()) {
            String mark = entry.inDoubt() ? "doubtful" : "certain";
            System.out.println("remaining " + entry.key() + " " + mark + " " + entry.value());
        }
        Runtime.getRuntime().halt(status);
    }

    private void run(String key) {
        MapScenarios.assertFails(Code.CLOSED, () -> member.run(key, () -> work(key)));
    }

    private static void work(String key) throws InterruptedException {
        System.out.println("task " + key);
        Thread.sleep(Long.MAX_VALUE);
    }

    private static String keyOf(HttpExchange exchange) {
        String path = exchange.getRequestURI().getPath();
        return path.equals("/") || path.equals("/ready") ? null : path.substring(1);
    }

    private void handle(HttpExchange exchange) throws IOException {
        try {
            String text = execute(exchange);
            reply(exchange, 200, text);
        } catch (RegfastException e) {
            reply(exchange, 503, e.getMessage());
        }
    }

    private static void reply(HttpExchange exchange, int status, String text) throws IOException {
        try (exchange) {
            exchange.sendResponseHeaders(status, 0);
            exchange.getResponseBody().write(text.getBytes(UTF_8));
        }
    }

    /** Returns the body of the response. */
    private String execute(HttpExchange exchange) throws IOException {
        String body = new String(exchange.getRequestBody().readAllBytes(), UTF_8);
        String key = keyOf(exchange);
        String path = key == null ? exchange.getRequestURI().getPath() : "/KEY";
        String route = exchange.getRequestMethod() + " " + path;
        switch (route) {
            case "GET /KEY" -> {
                return rooms.get(key).orElse("");
            }
            case "GET /" -> {
                return String.join("\n", rooms.keys());
            }
            case "GET /ready" -> checkReady();
            case "PUT /KEY" -> rooms.update(key, old -> body);
            case "POST /KEY" -> rooms.update(key, old -> old.orElse("") + body);
            case "PUT /" -> body.lines().forEach(this::putIfServed);
            case "DELETE /KEY" -> rooms.updateOrDelete(key, old -> Optional.empty());
            default -> throw new IOException("unknown request " + route);
        }
        return "";
    }

    private void checkReady() {
        Optional<RegfastException> error = member.readinessError();
        if (error.isPresent()) {
            throw error.get();
        }
    }

    private void putIfServed(String line) {
        String[] keyAndValue = line.split(" ", 2);
        try {
            rooms.update(keyAndValue[0], old -> keyAndValue[1]);
        } catch (RegfastException e) {
            if (e.code() != Code.MISDIRECTED) {
                throw e;
            }
        }
    }
}
