// SPDX-License-Identifier: MIT
package regfast.grpc.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import com.sun.net.httpserver.HttpsConfigurator;
import com.sun.net.httpserver.HttpsServer;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.security.GeneralSecurityException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import javax.net.ssl.SSLContext;
import regfast.Accept;
import regfast.Admission;
import regfast.Exclusive;
import regfast.RegfastException;
import regfast.Registration;
import regfast.http.OwnershipGuard;
import regfast.http.OwnershipHandler;
import regfast.internal.HostPort;

/**
 * Answers POST /KEY. With the query "stuck" the request never ends, and with "follow" it sends
 * events for as long as it can. With "relay" it answers as if it relayed a refusal. With "poll" it
 * waits for an interrupt, with "park" it leaves the request unanswered, and with "later" and
 * "background" another thread counts once the key has to move. With "cleanup" it counts after an
 * interrupt. A path that ends in "events" starts an event stream first. It prints "began KEY" for
 * any query.
 */
final class HttpCounterServer implements Counters.Server {
    private final String contextPath = Counters.text("CONTEXT_PATH");
    private final HttpServer server;

    HttpCounterServer(String address, Exclusive.Builder exclusive)
            throws IOException, GeneralSecurityException {
        System.setProperty("sun.net.httpserver.nodelay", "true");
        // The server must not close connections that its clients may be about to use.
        System.setProperty("sun.net.httpserver.idleInterval", "3600");
        System.setProperty("sun.net.httpserver.maxIdleConnections", "10000");
        if (Counters.isSet("TLS_CERT")) {
            SSLContext tls = Counters.tls();
            HttpsServer secure = HttpsServer.create();
            secure.setHttpsConfigurator(new HttpsConfigurator(tls));
            exclusive.tls(tls);
            server = secure;
        } else {
            server = HttpServer.create();
        }
        exclusive.contextPath(contextPath);
        HostPort local = HostPort.parse(address).orElseThrow();
        server.bind(new InetSocketAddress(local.host(), local.port()), 1024);
    }

    @Override
    public void start(Registration member, CounterStore store) {
        int threads = Counters.number("THREADS", 128);
        server.setExecutor(Executors.newFixedThreadPool(threads));
        Accept[] accept =
                Counters.isSet("ACCEPT")
                        ? new Accept[] {Accept.valueOf(Counters.text("ACCEPT"))}
                        : new Accept[0];
        OwnershipGuard guard = new OwnershipGuard(member, threads / 2, accept);
        var handler = new OwnershipHandler(guard, this::keyOf, exchange -> serve(exchange, store));
        server.createContext(contextPath + "/", handler);
        if (!contextPath.isEmpty()) {
            server.createContext("/.regfast/handover", handler);
        }
        server.createContext("/acquire/", exchange -> acquire(exchange, member));
        server.createContext("/ready", exchange -> reportReadiness(exchange, member));
        server.start();
    }

    private static void reportReadiness(HttpExchange exchange, Registration member)
            throws IOException {
        exchange.sendResponseHeaders(member.readinessError().isEmpty() ? 200 : 503, -1);
    }

    /** Answers /acquire/ACCEPT/KEY without the guard. */
    private static void acquire(HttpExchange exchange, Registration member) throws IOException {
        String[] segments = exchange.getRequestURI().getPath().split("/", -1);
        int status = 200;
        try {
            member.acquire(segments[3], Accept.valueOf(segments[2])).close();
        } catch (RegfastException refused) {
            status = OwnershipGuard.refusal(refused).status();
        }
        exchange.sendResponseHeaders(status, -1);
    }

    private String keyOf(HttpExchange exchange) {
        return exchange.getRequestURI().getPath().substring(contextPath.length() + 1);
    }

    private void serve(HttpExchange exchange, CounterStore store) throws IOException {
        String query = exchange.getRequestURI().getQuery();
        if (keyOf(exchange).endsWith("events")) {
            exchange.getResponseHeaders().set("Content-Type", "text/event-stream");
            exchange.sendResponseHeaders(200, 0);
            exchange.getResponseBody().flush();
        }
        if (query != null) {
            System.out.println("began " + keyOf(exchange));
        }
        if ("stuck".equals(query)) {
            new Semaphore(0).acquireUninterruptibly();
        }
        if ("relay".equals(query)) {
            exchange.getResponseHeaders().putAll(Map.of("regfast-misdirected", List.of("1")));
            exchange.sendResponseHeaders(421, -1);
            return;
        }
        if ("follow".equals(query)) {
            exchange.sendResponseHeaders(200, 0);
            while (true) {
                exchange.getResponseBody().write("data: 1\n\n".getBytes(UTF_8));
            }
        }
        Admission admission = (Admission) exchange.getAttribute("regfast.Admission");
        switch (String.valueOf(query)) {
            case "park" -> {}
            case "poll" -> poll(exchange);
            case "cleanup" -> {
                try {
                    poll(exchange);
                } finally {
                    store.add(keyOf(exchange));
                }
            }
            case "later" -> admission.onKeyMoved(() -> count(exchange, store));
            case "background" -> {
                Admission retained = admission.retain();
                retained.onKeyMoved(() -> {
                    store.add(keyOf(exchange));
                    retained.close();
                });
                exchange.sendResponseHeaders(202, -1);
            }
            default -> count(exchange, store);
        }
    }

    /** Tries to end like a successful request after an interrupt. */
    private static void poll(HttpExchange exchange) throws IOException {
        try {
            new Semaphore(0).acquire();
        } catch (InterruptedException e) {
            if (exchange.getResponseCode() < 0) {
                exchange.sendResponseHeaders(200, -1);
            }
        }
        exchange.close();
    }

    private void count(HttpExchange exchange, CounterStore store) {
        try (exchange) {
            exchange.getRequestBody().readAllBytes();
            byte[] reply = store.add(keyOf(exchange)).getBytes(UTF_8);
            exchange.sendResponseHeaders(200, reply.length);
            exchange.getResponseBody().write(reply);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    @Override
    public void stop() {
        server.stop(0);
    }
}
