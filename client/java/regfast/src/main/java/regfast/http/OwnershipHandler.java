// SPDX-License-Identifier: MIT
package regfast.http;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpHandler;
import java.io.Closeable;
import java.io.IOException;
import java.io.InputStream;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import regfast.Admission;
import regfast.MemberName;
import regfast.RegfastException;
import regfast.internal.Interrupter;
import regfast.internal.exclusive.HttpSender;

/**
 * Passes a request of the JDK's HTTP server to a handler only if this member should serve its key,
 * and receives the transfers of the exclusive handover. A {@link RoutingClient} repeats a refused
 * request at the owner. It also refuses a request with another {@link MemberName}, and hides that
 * header from the handler. On the module path, require {@code jdk.httpserver}.
 *
 * <pre>{@code
 * server.setExecutor(Executors.newFixedThreadPool(64));
 * var guard = new OwnershipGuard(member, 32);
 * server.createContext("/", new OwnershipHandler(guard, e -> e.getRequestURI().getPath(), carts));
 * }</pre>
 *
 * <p>The key stays at this member until the handler has returned and the response has ended. For
 * later work, {@linkplain Admission#retain retain} the exchange's attribute {@code
 * regfast.Admission}. If the exclusive handover has to move the key meanwhile, the handler's thread
 * is interrupted: at once for a GET that is answered with an event stream, after four tenths of the
 * handover timeout for another GET, HEAD or OPTIONS request, and otherwise after 1.3 times that
 * timeout. The client then gets the status 503, or an aborted response.
 */
@SuppressWarnings("exports") // the module jdk.httpserver is optional
public final class OwnershipHandler implements HttpHandler {
    private static final long MAX_DISCARDED_BYTES = 16 << 20;

    private final OwnershipGuard guard;
    private final Function<HttpExchange, String> keyOf;
    private final HttpHandler next;

    /**
     * Wraps a handler.
     *
     * @param keyOf returns the key of a request, or null if any member may serve it
     */
    public OwnershipHandler(
            OwnershipGuard guard, Function<HttpExchange, String> keyOf, HttpHandler next) {
        this.guard = guard;
        this.keyOf = keyOf;
        this.next = next;
    }

    @Override
    public void handle(HttpExchange exchange) throws IOException {
        if (isForAnotherMember(exchange)) {
            refuse(exchange, OwnershipGuard.refusalOfName());
            return;
        }
        if (isTransfer(exchange)) {
            receive(exchange);
            return;
        }
        if (hasOwnContext(exchange)) {
            replyAndClose(exchange, new OwnershipGuard.Reply(404, Map.of(), "not found\n"));
            return;
        }
        String key = keyOf.apply(exchange);
        if (key == null) {
            next.handle(AdmittedExchanges.wrap(exchange, new ExchangeView(exchange)));
            return;
        }
        UnaryOperator<String> header = exchange.getRequestHeaders()::getFirst;
        Admission admission;
        try {
            admission = guard.admit(key.getBytes(UTF_8), exchange.getRequestMethod(), header);
        } catch (RegfastException refused) {
            refuse(exchange, OwnershipGuard.refusal(refused));
            return;
        }
        new AdmittedRequest(exchange, admission).serve(next);
    }

    private boolean isForAnotherMember(HttpExchange exchange) {
        List<String> names = exchange.getRequestHeaders().get(MemberName.HEADER);
        return names != null && !guard.acceptsName(names.getLast());
    }

    private static void refuse(HttpExchange exchange, OwnershipGuard.Reply reply)
            throws IOException {
        discardBody(exchange.getRequestBody());
        try (exchange) {
            write(exchange, reply);
        }
    }

    /** Transfers go on in threads of the client, so that they never keep an offer waiting. */
    private void receive(HttpExchange exchange) throws IOException {
        CompletableFuture<OwnershipGuard.Reply> result =
                guard.receiveAsync(exchange.getRequestBody());
        if (result.isDone()) {
            replyAndClose(exchange, result.join());
            return;
        }
        var _ =
                result.thenAccept(reply -> {
                    try {
                        replyAndClose(exchange, reply);
                    } catch (IOException ignored) {
                        // The sender repeats a message without a reply.
                    }
                });
    }

    static void replyAndClose(HttpExchange exchange, OwnershipGuard.Reply reply)
            throws IOException {
        if (reply.status() != 200) {
            exchange.getResponseHeaders().set("Connection", "close");
        }
        try {
            write(exchange, reply);
            exchange.getResponseBody().flush();
        } finally {
            closeWithoutWaiting(exchange.getRequestBody());
            exchange.close();
        }
    }

    /**
     * Closing a body reads or writes its rest. With an interrupt, that closes the connection
     * instead.
     */
    static void closeWithoutWaiting(Closeable body) {
        Interrupter interrupter = new Interrupter();
        try {
            interrupter.enter();
            interrupter.cancel();
            body.close();
        } catch (IOException unfinished) {
            // Nothing more is wanted from this connection.
        } finally {
            interrupter.exit();
        }
    }

    /** A proxy that blocks the path may not recognize another spelling of it. */
    private boolean isTransfer(HttpExchange exchange) {
        String path = pathWithinContext(exchange);
        return guard.isTransfer(exchange.getRequestMethod(), path)
                && exchange.getRequestURI().getRawPath().endsWith(path);
    }

    /** Such a context has no login, so it must never reach the application's handler. */
    private static boolean hasOwnContext(HttpExchange exchange) {
        return exchange.getHttpContext().getPath().equals(HttpSender.PATH);
    }

    private static String pathWithinContext(HttpExchange exchange) {
        String path = exchange.getRequestURI().getPath();
        String context = hasOwnContext(exchange) ? "" : exchange.getHttpContext().getPath();
        return path.substring(context.length() - (context.endsWith("/") ? 1 : 0));
    }

    /** The server would close the connection, and a client that still writes misses the refusal. */
    private static void discardBody(InputStream body) throws IOException {
        byte[] buffer = new byte[8192];
        long discarded = 0;
        for (int size = 0; size >= 0 && discarded < MAX_DISCARDED_BYTES; size = body.read(buffer)) {
            discarded += size;
        }
    }

    private static void write(HttpExchange exchange, OwnershipGuard.Reply reply)
            throws IOException {
        reply.headers().forEach(exchange.getResponseHeaders()::set);
        if (exchange.getRequestMethod().equals("HEAD")) {
            exchange.sendResponseHeaders(reply.status(), -1);
            return;
        }
        byte[] body = reply.body().getBytes(UTF_8);
        exchange.sendResponseHeaders(reply.status(), body.length);
        exchange.getResponseBody().write(body);
    }
}
