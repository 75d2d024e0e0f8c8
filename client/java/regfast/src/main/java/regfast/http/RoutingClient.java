// SPDX-License-Identifier: MIT
package regfast.http;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.Authenticator;
import java.net.CookieHandler;
import java.net.ProxySelector;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.PushPromiseHandler;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.function.Function;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import regfast.MatchOptions;
import regfast.Watch;

/**
 * An HTTP client that sends each request for the host GROUP, as in {@code http://web/cart}, to the
 * owner of its key. Requests for other hosts, and WebSockets, are not routed.
 *
 * <pre>{@code
 * HttpClient http = new RoutingClient(HttpClient.newHttpClient(), client.watch("web"),
 *         request -> request.headers().firstValue("User-Id").orElse(null));
 * }</pre>
 *
 * <p>It repeats requests by the rules of {@link Route}, so a body's publisher must be able to
 * publish it again. A request's timeout covers all attempts. When a member is listed as failed, its
 * requests and response bodies end. Such errors, and those of the lookup, are IOExceptions whose
 * cause is a {@link regfast.RegfastException}.
 *
 * <p>Give the base client a connect timeout, after which a request follows its key. The JDK puts
 * the member's address into the header {@code Host}, and expects it in the member's certificate. To
 * accept the group's name too, set it as the server name in the base client's SSL parameters.
 */
public final class RoutingClient extends HttpClient {
    private final HttpClient base;
    private final Watch watch;
    private final Function<HttpRequest, String> keyOf;
    private final MatchOptions options;

    /**
     * Wraps a client. The caller closes both the base client and the watch.
     *
     * @param keyOf returns the key of a request, or null for a random member, by weight
     */
    public RoutingClient(HttpClient base, Watch watch, Function<HttpRequest, String> keyOf) {
        this(base, watch, keyOf, MatchOptions.NONE);
    }

    /**
     * Wraps a client whose requests stay in a zone, or are spread. The options are not sent, so the
     * members must {@linkplain regfast.Accept accept} such requests.
     */
    public RoutingClient(
            HttpClient base,
            Watch watch,
            Function<HttpRequest, String> keyOf,
            MatchOptions options) {
        this.base = base;
        this.watch = watch;
        this.keyOf = keyOf;
        this.options = options;
    }

    @Override
    public <T> HttpResponse<T> send(HttpRequest request, BodyHandler<T> handler)
            throws IOException, InterruptedException {
        CompletableFuture<HttpResponse<T>> response = sendAsync(request, handler);
        try {
            return response.get();
        } catch (InterruptedException e) {
            response.cancel(true);
            throw e;
        } catch (ExecutionException e) {
            if (e.getCause() instanceof RuntimeException unchecked) {
                throw unchecked;
            }
            throw e.getCause() instanceof IOException io ? io : new IOException(e.getCause());
        }
    }

    @Override
    public <T> CompletableFuture<HttpResponse<T>> sendAsync(
            HttpRequest request, BodyHandler<T> handler) {
        return sendAsync(request, handler, null);
    }

    @Override
    public <T> CompletableFuture<HttpResponse<T>> sendAsync(
            HttpRequest request, BodyHandler<T> handler, PushPromiseHandler<T> pushes) {
        if (!watch.group().equals(request.uri().getHost())) {
            return base.sendAsync(request, handler, pushes);
        }
        String key = keyOf.apply(request);
        Route route = new Route(watch, key == null ? null : key.getBytes(UTF_8), options);
        return new RoutedCall<>(base, watch, route, request, handler, pushes).start();
    }

    @Override
    public java.net.http.WebSocket.Builder newWebSocketBuilder() {
        return base.newWebSocketBuilder();
    }

    @Override
    public Optional<CookieHandler> cookieHandler() {
        return base.cookieHandler();
    }

    @Override
    public Optional<Duration> connectTimeout() {
        return base.connectTimeout();
    }

    @Override
    public Redirect followRedirects() {
        return base.followRedirects();
    }

    @Override
    public Optional<ProxySelector> proxy() {
        return base.proxy();
    }

    @Override
    public SSLContext sslContext() {
        return base.sslContext();
    }

    @Override
    public SSLParameters sslParameters() {
        return base.sslParameters();
    }

    @Override
    public Optional<Authenticator> authenticator() {
        return base.authenticator();
    }

    @Override
    public Version version() {
        return base.version();
    }

    @Override
    public Optional<Executor> executor() {
        return base.executor();
    }
}
