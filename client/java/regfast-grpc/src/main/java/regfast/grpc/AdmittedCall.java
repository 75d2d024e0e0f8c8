// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.Context;
import io.grpc.ForwardingServerCall.SimpleForwardingServerCall;
import io.grpc.Metadata;
import io.grpc.ServerCall;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Function;
import regfast.Admission;
import regfast.RegfastException;
import regfast.Registration;

/**
 * A call that keeps its key until it has ended. Another thread may end it when the key moves, so
 * the monitor serializes the writes to the call, and a lock the events of its listener.
 */
final class AdmittedCall<Q, R> extends SimpleForwardingServerCall<Q, R> {
    /** A negative value keeps a client from repeating a call, whatever its status (gRFC A6). */
    static final Metadata.Key<String> PUSHBACK =
            Metadata.Key.of("grpc-retry-pushback-ms", Metadata.ASCII_STRING_MARSHALLER);

    private final Context.CancellableContext context;
    private final String calledName;
    private final boolean isStream;
    private final boolean isExclusive;
    private final Duration limit;
    private final ReentrantLock events = new ReentrantLock();

    // These are guarded by the lock of the events.
    private ServerCall.Listener<Q> handler;
    private boolean hasHandlerEnded;

    private volatile boolean hasHandlerReturned;

    // These are guarded by the monitor.
    private Admission admission;
    private boolean isInHandler;
    private boolean isClosed;

    /** Is set if this class has closed the call, and not the handler. */
    private volatile StatusRuntimeException abortion;

    AdmittedCall(
            ServerCall<Q, R> call,
            Context.CancellableContext context,
            String calledName,
            boolean isStream,
            Registration member) {
        super(call);
        this.context = context;
        this.calledName = calledName;
        this.isStream = isStream;
        this.isExclusive = member.isExclusive();
        this.limit = member.service().handoverTimeout();
    }

    /**
     * Wraps the handler's listener. The function admits a request, or returns null without a key.
     */
    ServerCall.Listener<Q> listen(ServerCall.Listener<Q> next, Function<Q, Admission> admit) {
        handler = next;
        return new ServerCall.Listener<>() {
            private boolean hasKey;

            @Override
            public void onMessage(Q request) {
                try {
                    hasKey = hasKey || (abortion == null && keep(admit.apply(request)));
                } catch (RegfastException refused) {
                    abort(refused);
                }
                deliver(() -> next.onMessage(request));
            }

            @Override
            public void onHalfClose() {
                deliver(next::onHalfClose);
                hasHandlerReturned = true;
            }

            @Override
            public void onReady() {
                deliver(next::onReady);
            }

            @Override
            public void onCancel() {
                end(next::onCancel);
            }

            @Override
            public void onComplete() {
                end(abortion == null ? next::onComplete : next::onCancel);
            }
        };
    }

    private boolean keep(Admission granted) {
        if (granted == null) {
            return false;
        }
        synchronized (this) {
            admission = granted;
        }
        granted.onKeyMoved(this::keyMoved);
        return true;
    }

    private void keyMoved() {
        RegfastException moved =
                new RegfastException(
                        RegfastException.Code.KEY_MOVED, "the key is moving to another member");
        if (isStream) {
            abort(moved);
        } else {
            context.cancel(moved); // its reply may still acknowledge a write
        }
    }

    /** Does not wait for gRPC's last event, which a client that does not read could delay. */
    private void abort(RegfastException reason) {
        synchronized (this) {
            if (isClosed) {
                return;
            }
            StatusRuntimeException refusal = Refusals.of(calledName, reason);
            // A handler may catch this exception and pass it on, so it has no trailers.
            abortion = refusal.getStatus().asRuntimeException();
            closeCall(refusal.getStatus(), refusal.getTrailers());
        }
        context.cancel(reason);
        end(handler::onCancel);
    }

    @SuppressWarnings("ReferenceEquality") // Only the exception of this call's abortion is dropped.
    private void deliver(Runnable event) {
        events.lock();
        try {
            if (abortion == null && !hasHandlerEnded) {
                setInHandler(true);
                event.run();
            }
        } catch (StatusRuntimeException e) {
            if (e != abortion) {
                throw e;
            }
        } finally {
            setInHandler(false);
            events.unlock();
        }
    }

    private void end(Runnable lastEvent) {
        events.lock();
        try {
            if (!hasHandlerEnded) {
                hasHandlerEnded = true;
                lastEvent.run();
            }
        } finally {
            releaseAfterWork();
            events.unlock();
            context.cancel(null);
        }
    }

    /**
     * A unary handler that has returned without a reply works on another thread, even if its client
     * has gone. The wait has a limit, because a handler need not close a canceled call.
     */
    private synchronized void releaseAfterWork() {
        if (!isExclusive || isStream || isClosed || !hasHandlerReturned || admission == null) {
            release();
            return;
        }
        CompletableFuture.delayedExecutor(limit.toNanos(), TimeUnit.NANOSECONDS, Runnable::run)
                .execute(admission::close);
    }

    synchronized Admission admission() {
        return admission;
    }

    private synchronized void setInHandler(boolean isInHandler) {
        this.isInHandler = isInHandler;
        releaseIfAnswered();
    }

    private void releaseIfAnswered() {
        if (isClosed && !isInHandler && abortion == null) {
            release();
        }
    }

    private synchronized void release() {
        if (admission != null) {
            admission.close();
        }
    }

    @Override
    public boolean isCancelled() {
        return abortion != null || super.isCancelled();
    }

    @Override
    public synchronized void sendHeaders(Metadata headers) {
        if (abortion == null) {
            super.sendHeaders(headers);
        }
    }

    @Override
    public synchronized void sendMessage(R message) {
        if (abortion != null) {
            throw abortion; // ends a handler that sends in a loop
        }
        super.sendMessage(message);
    }

    @Override
    public synchronized void close(Status status, Metadata trailers) {
        if (abortion == null) {
            if (!status.isOk()) {
                Refusals.markExecuted(trailers);
            }
            closeCall(status, trailers);
            releaseIfAnswered();
        }
    }

    private void closeCall(Status status, Metadata trailers) {
        if (isExclusive && admission != null && !status.isOk()) {
            trailers.discardAll(PUSHBACK);
            trailers.put(PUSHBACK, "-1");
        }
        isClosed = true;
        super.close(status, trailers);
    }
}
