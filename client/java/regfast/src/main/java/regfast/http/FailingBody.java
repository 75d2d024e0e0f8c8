// SPDX-License-Identifier: MIT
package regfast.http;

import java.io.IOException;
import java.net.http.HttpResponse.BodySubscriber;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import regfast.RegfastException;
import regfast.Subscription;

/** Ends a response's body when its member fails. A stream would otherwise wait at a dead host. */
final class FailingBody<T> implements BodySubscriber<T> {
    private final BodySubscriber<T> body;
    private final CompletableFuture<RegfastException> failure;
    private final Subscription watching;
    private boolean hasEnded;

    /** Closes the subscription when the body has ended. */
    FailingBody(
            BodySubscriber<T> body,
            CompletableFuture<RegfastException> failure,
            Subscription watching) {
        this.body = body;
        this.failure = failure;
        this.watching = watching;
    }

    @Override
    public CompletionStage<T> getBody() {
        return body.getBody();
    }

    @Override
    public void onSubscribe(Flow.Subscription source) {
        body.onSubscribe(
                new Flow.Subscription() {
                    @Override
                    public void request(long count) {
                        source.request(count);
                    }

                    @Override
                    public void cancel() {
                        watching.close();
                        source.cancel();
                    }
                });
        var _ =
                failure.thenAccept(error -> {
                    onError(new IOException(error.getMessage(), error));
                    source.cancel();
                });
    }

    @Override
    public synchronized void onNext(List<ByteBuffer> buffers) {
        if (!hasEnded) {
            body.onNext(buffers);
        }
    }

    @Override
    public void onError(Throwable error) {
        if (end()) {
            body.onError(error);
        }
    }

    @Override
    public void onComplete() {
        if (end()) {
            body.onComplete();
        }
    }

    /** Returns whether this is the first signal of the end. */
    private synchronized boolean end() {
        watching.close();
        boolean isFirst = !hasEnded;
        hasEnded = true;
        return isFirst;
    }
}
