// SPDX-License-Identifier: MIT
package regfast.http;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpHeaders;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodySubscriber;
import java.net.http.HttpResponse.BodySubscribers;
import java.net.http.HttpResponse.PushPromiseHandler;
import java.net.http.HttpResponse.ResponseInfo;
import java.net.http.HttpTimeoutException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;
import regfast.MemberName;
import regfast.Owner;
import regfast.RegfastException;
import regfast.Subscription;
import regfast.Watch;

/** One request of a {@link RoutingClient}, with all its attempts. */
final class RoutedCall<T> {
    private final HttpClient base;
    private final Watch watch;
    private final Route route;
    private final HttpRequest request;
    private final BodyHandler<T> handler;
    private final PushPromiseHandler<T> pushes;
    private final long startedAt = System.nanoTime();
    private final CompletableFuture<HttpResponse<T>> result = new CompletableFuture<>();

    RoutedCall(
            HttpClient base,
            Watch watch,
            Route route,
            HttpRequest request,
            BodyHandler<T> handler,
            PushPromiseHandler<T> pushes) {
        this.base = base;
        this.watch = watch;
        this.route = route;
        this.request = request;
        this.handler = handler;
        this.pushes = pushes;
    }

    CompletableFuture<HttpResponse<T>> start() {
        attempt();
        return result;
    }

    private void attempt() {
        then(route.choose(), choice -> new Attempt().send(choice.owner()));
    }

    /** Goes on after a step, unless that fails or the caller has canceled the request. */
    private <V> void then(CompletableFuture<V> step, Consumer<V> next) {
        var _ =
                step.thenAccept(
                                value -> {
                                    if (!result.isDone()) {
                                        next.accept(value);
                                    }
                                })
                        .exceptionally(this::fail);
    }

    private Void fail(Throwable error) {
        Throwable cause = error instanceof CompletionException ? error.getCause() : error;
        result.completeExceptionally(
                cause instanceof RegfastException
                        ? new IOException(cause.getMessage(), cause)
                        : cause);
        return null;
    }

    private HttpRequest routedTo(Owner member) {
        URI uri = request.uri();
        String query = uri.getRawQuery() == null ? "" : "?" + uri.getRawQuery();
        HttpRequest.Builder routed = HttpRequest.newBuilder(request, (name, value) -> true);
        routed.uri(
                URI.create(uri.getScheme() + "://" + member.address() + uri.getRawPath() + query));
        routed.setHeader(MemberName.HEADER, MemberName.of(watch.group(), member.id()));
        if (request.timeout().isPresent()) {
            Duration left = request.timeout().get().minusNanos(System.nanoTime() - startedAt);
            if (left.isNegative() || left.isZero()) {
                throw new CompletionException(new HttpTimeoutException("request timed out"));
            }
            routed.timeout(left);
        }
        return routed.build();
    }

    private static UnaryOperator<String> headerOf(HttpHeaders headers) {
        return name -> headers.firstValue(name).orElse(null);
    }

    private final class Attempt {
        /** Completes when the member is listed as failed. */
        private final CompletableFuture<RegfastException> failure = new CompletableFuture<>();

        private Subscription watching;
        private volatile boolean isRefused;
        private volatile boolean hasResponse;

        void send(Owner member) {
            HttpRequest routed = routedTo(member);
            watching = watch.onFailure(member.id(), member.address(), failure::complete);
            CompletableFuture<HttpResponse<T>> sent;
            try {
                sent = base.sendAsync(routed, this::subscribe, pushes);
            } catch (RuntimeException e) {
                watching.close();
                throw e;
            }
            var _ = failure.thenRun(() -> sent.cancel(true));
            var _ = result.handle((response, error) -> error == null ? null : cancel(sent));
            var _ = sent.handle(this::finish).exceptionally(RoutedCall.this::fail);
        }

        private Void cancel(CompletableFuture<?> sent) {
            sent.cancel(true);
            return null;
        }

        private BodySubscriber<T> subscribe(ResponseInfo response) {
            if (Route.isRefusal(response.statusCode(), headerOf(response.headers()))
                    && route.countRefusal()) {
                isRefused = true;
                return BodySubscribers.replacing(null);
            }
            hasResponse = true;
            return new FailingBody<>(handler.apply(response), failure, watching);
        }

        private Void finish(HttpResponse<T> response, Throwable error) {
            if (isRefused) {
                watching.close();
                repeatUnlessRedirected(response, error);
            } else if (error == null) {
                result.complete(response);
            } else {
                watching.close();
                repeatOrFail(failure.isDone() ? failure.join() : error);
            }
            return null;
        }

        /** After a redirect, the refusal is that of a later request, and the first one has run. */
        private void repeatUnlessRedirected(HttpResponse<T> refusal, Throwable error) {
            if (error != null && followsRedirects()) {
                fail(error);
                return;
            }
            if (error == null && refusal.previousResponse().isPresent()) {
                fail(
                        new IOException(
                                "the request was executed, but its redirect to "
                                        + refusal.uri()
                                        + " was refused; turn off redirects in the base client,"
                                        + " and route them too"));
                return;
            }
            then(route.pause(), paused -> attempt());
        }

        private boolean followsRedirects() {
            return base.followRedirects() != HttpClient.Redirect.NEVER;
        }

        private void repeatOrFail(Throwable error) {
            boolean isIdempotent =
                    Route.isIdempotent(request.method(), headerOf(request.headers()));
            // After a redirect, a failure to connect does not show that nothing was executed.
            if (hasResponse || (followsRedirects() && !isIdempotent)) {
                fail(error);
                return;
            }
            then(
                    route.afterError(error, isIdempotent),
                    repeats -> {
                        if (repeats) {
                            attempt();
                        } else {
                            fail(error);
                        }
                    });
        }
    }
}
