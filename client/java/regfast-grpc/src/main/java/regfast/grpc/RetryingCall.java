// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.Attributes;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientStreamTracer;
import io.grpc.Context;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import regfast.RegfastException;

/**
 * Repeats a call that was refused or not sent, and a stream that was interrupted. gRPC's own
 * retries cannot do this: they need the service config, which belongs to the user, test only the
 * status code, and cannot leave a connection to a dead host.
 *
 * <p>Each attempt replays what the caller has done so far. With a direct executor, the listener may
 * reenter this call from within any operation.
 */
final class RetryingCall<Q, R> extends ClientCall<Q, R> {
    /**
     * Clients and members may learn of a change a second apart. Usually that takes milliseconds, so
     * the first two retries come soon.
     */
    private static final List<Integer> PAUSES_MILLIS = List.of(0, 10, 60, 360, 2000);

    private static final int MAX_REPLAY_BYTES = 256 << 10;
    private static final int BYTES_PER_MESSAGE = 64;

    private final MethodDescriptor<Q, R> method;
    private final CallOptions options;
    private final Channel channel;
    private final Context context = Context.current();
    private final Metadata headers = new Metadata();
    private final List<Consumer<ClientCall<Q, R>>> operations = new ArrayList<>();
    private final AtomicBoolean isClosed = new AtomicBoolean();

    private Listener<R> listener;
    private Attempt current;
    private boolean isCanceled;
    private volatile boolean isCommitted; // the current attempt is the last one

    RetryingCall(MethodDescriptor<Q, R> method, CallOptions options, Channel channel) {
        this.method = method;
        this.options = options;
        this.channel = channel;
    }

    @Override
    public synchronized void start(Listener<R> responseListener, Metadata requestHeaders) {
        if (current != null || isCanceled) {
            throw new IllegalStateException("the call has already been started or canceled");
        }
        listener = responseListener;
        headers.merge(requestHeaders);
        attempt(0, null);
    }

    private void attempt(int number, Backend previous) {
        // The context has the caller's deadline and cancellation.
        Context other = context.attach();
        try {
            current = new Attempt(number, previous);
            current.start();
        } finally {
            context.detach(other);
        }
    }

    private synchronized void perform(Consumer<ClientCall<Q, R>> operation) {
        if (current == null) {
            throw new IllegalStateException("the call has not been started");
        }
        operations.add(operation);
        current.catchUp();
    }

    @Override
    public void request(int messages) {
        perform(call -> call.request(messages));
    }

    @Override
    public void sendMessage(Q message) {
        perform(call -> call.sendMessage(message));
    }

    @Override
    public void setMessageCompression(boolean isEnabled) {
        perform(call -> call.setMessageCompression(isEnabled));
    }

    @Override
    public void halfClose() {
        perform(ClientCall::halfClose);
    }

    @Override
    public synchronized void cancel(String message, Throwable cause) {
        isCanceled = true;
        isCommitted = true;
        if (current != null) {
            perform(call -> call.cancel(message, cause));
        }
    }

    @Override
    public synchronized boolean isReady() {
        return current != null && current.call.isReady();
    }

    @Override
    public synchronized Attributes getAttributes() {
        return current == null ? Attributes.EMPTY : current.call.getAttributes();
    }

    private static long pauseNanos(int attempt) {
        int millis = PAUSES_MILLIS.get(Math.min(attempt, PAUSES_MILLIS.size() - 1));
        double jitter = ThreadLocalRandom.current().nextDouble(0.8, 1.2);
        return (long) (TimeUnit.MILLISECONDS.toNanos(millis) * jitter);
    }

    private final class Attempt extends Listener<R> {
        private final int number;
        private final Route route;
        private final ClientCall<Q, R> call;
        private int performed;
        private volatile RegfastException memberFailure;

        Attempt(int number, Backend previous) {
            this.number = number;
            route = new Route(previous, pauseNanos(number), this::abandon);
            CallOptions routed = options.withOption(Route.OPTION, route);
            if (!method.getType().clientSendsOneMessage()) {
                routed = routed.withStreamTracerFactory(new ReplayLimit());
            }
            call = channel.newCall(method, routed);
        }

        void start() {
            var copy = new Metadata(); // gRPC changes it
            copy.merge(headers);
            call.start(this, copy);
            catchUp();
        }

        void catchUp() {
            while (current == this && performed < operations.size()) {
                Consumer<ClientCall<Q, R>> operation = operations.get(performed++);
                if (memberFailure == null) {
                    operation.accept(call);
                }
            }
            if (current == this && isCommitted) {
                operations.clear();
                performed = 0;
            }
        }

        private void abandon(RegfastException failure) {
            synchronized (RetryingCall.this) {
                if (!isCanceled) {
                    memberFailure = failure;
                    call.cancel(failure.getMessage(), failure);
                }
            }
        }

        @Override
        public void onHeaders(Metadata responseHeaders) {
            isCommitted = true;
            listener.onHeaders(responseHeaders);
        }

        @Override
        public void onMessage(R message) {
            isCommitted = true;
            listener.onMessage(message);
        }

        @Override
        public void onReady() {
            listener.onReady();
        }

        @Override
        public void onClose(Status closeStatus, Metadata trailers) {
            route.end();
            Status status = explain(closeStatus);
            try {
                if (mayRepeat(status, trailers) && retry()) {
                    return;
                }
            } catch (RuntimeException e) { // from an interceptor
                isCommitted = true;
                status = Status.fromThrowable(e);
            }
            // An attempt that an interceptor has broken may still end later.
            if (!isClosed.getAndSet(true)) {
                listener.onClose(Refusals.unmark(status, trailers), trailers);
            }
        }

        private boolean mayRepeat(Status status, Metadata trailers) {
            // An exclusive member marks a call that it has executed with a negative pushback.
            if (status.getCode() != Status.Code.UNAVAILABLE
                    || "-1".equals(trailers.get(AdmittedCall.PUSHBACK))) {
                return false;
            }
            return method.getType() != MethodDescriptor.MethodType.UNARY
                    || !route.wasSent()
                    || Refusals.isRefusal(route.backend().name(), status, trailers);
        }

        private Status explain(Status status) {
            RegfastException failure = memberFailure;
            if (failure == null || status.getCode() != Status.Code.CANCELLED) {
                return status;
            }
            return Status.UNAVAILABLE
                    .withDescription("regfast: " + failure.getMessage())
                    .withCause(failure);
        }

        private boolean retry() {
            synchronized (RetryingCall.this) {
                if (isCommitted
                        || !route.wasPicked()
                        || number + 1 >= options.getOption(RegfastChannels.MAX_ATTEMPTS)) {
                    isCommitted = true;
                    return false;
                }
                attempt(number + 1, route.backend());
                return true;
            }
        }
    }

    /** Gives up the retries of a stream whose messages would take too much memory. */
    private final class ReplayLimit extends ClientStreamTracer.Factory {
        private final AtomicLong bytes = new AtomicLong();

        @Override
        public ClientStreamTracer newClientStreamTracer(
                ClientStreamTracer.StreamInfo info, Metadata requestHeaders) {
            return new ClientStreamTracer() {
                @Override
                public void outboundMessageSent(int index, long wireSize, long size) {
                    if (bytes.addAndGet(BYTES_PER_MESSAGE + Math.max(size, 0)) > MAX_REPLAY_BYTES) {
                        isCommitted = true;
                    }
                }
            };
        }
    }
}
