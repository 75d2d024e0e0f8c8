// SPDX-License-Identifier: MIT
package regfast.internal.lease;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Service;
import regfast.Subscription;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.Listeners;
import regfast.internal.Threads;

/**
 * What a member should be, and what the registries have stored of that. A {@link Renewer} sends the
 * difference. No method waits for the network, and no listener runs under its lock.
 */
public final class Lease {
    /** Instances rise within a process, since one that was deleted cannot be used again. */
    private static final AtomicLong LAST_INSTANCE = new AtomicLong();

    private final Service service;
    private final Threads threads;
    private final Listeners listeners;
    private final long instance =
            LAST_INSTANCE.updateAndGet(last -> Math.max(last + 1, System.currentTimeMillis()));

    private volatile Fields wanted;
    private Fields tried; // with which the last round has started
    private Fields stored; // null until a registry has stored the lease
    private Deadline expiry = Deadline.now();
    private Future<?> timer = CompletableFuture.completedFuture(null);
    private RegfastException error = notRegistered("");
    private int deferrals;

    Lease(Service service, Threads threads) {
        this.service = service;
        this.threads = threads;
        this.listeners = new Listeners(threads);
        this.wanted =
                new Fields(
                        service.address(),
                        service.weight().orElse(Fields.UNSET),
                        service.startUnhealthy() ? Fields.Health.STARTING : Fields.Health.PASSING,
                        Map.of(),
                        0,
                        "");
    }

    static RegfastException notRegistered(String reason) {
        return new RegfastException(Code.UNAVAILABLE, "not registered yet" + reason);
    }

    public long instance() {
        return instance;
    }

    /** Returns what the member should have. */
    public Fields wanted() {
        return wanted;
    }

    /** Changes what the member should have, which is sent at once. */
    public void update(UnaryOperator<Fields> change) {
        synchronized (this) {
            Fields next = change.apply(wanted);
            if (next.equals(wanted)) {
                return;
            }
            wanted = next;
        }
        changed();
    }

    /** Keeps the first request back until the returned action runs. Call it before the start. */
    public synchronized Runnable defer() {
        deferrals++;
        AtomicBoolean isReleased = new AtomicBoolean();
        return () -> {
            if (!isReleased.getAndSet(true)) {
                synchronized (this) {
                    deferrals--;
                }
                changed();
            }
        };
    }

    /** Reports why the first request is kept back. A refusal fails the futures of {@link #when}. */
    public void explainDelay(RegfastException reason) {
        synchronized (this) {
            if (deferrals > 0 && !hasEnded()) {
                error = reason;
            }
        }
        changed();
    }

    /** Calls a listener in the pool after any change of this object. */
    public Subscription onChange(Runnable listener) {
        return listeners.add(listener);
    }

    /** Returns why the member is not registered, or null. */
    public synchronized RegfastException error() {
        if (isStored() && expiry.hasPassed()) {
            error = lost("");
        }
        return error;
    }

    private RegfastException lost(String reason) {
        long ttl = service.ttl().toSeconds();
        return new RegfastException(
                Code.LEASE_LOST, "no registry has renewed the lease for " + ttl + " s" + reason);
    }

    private boolean isStored() {
        return error == null || error.code() == Code.STANDBY;
    }

    public synchronized boolean hasEnded() {
        return Errors.is(error, Code.CLOSED) || Errors.is(error, Code.DELETED);
    }

    /** Returns whether the member is listed with all that it should have. */
    public synchronized boolean isRegistered() {
        return error() == null && wanted.equals(stored);
    }

    /** Returns whether the member is listed, and is healthy. */
    public synchronized boolean isReady() {
        return error() == null && wanted.health().isHealthy();
    }

    /** Returns whether a registry has the lease, if only as a standby, with certain fields. */
    public synchronized boolean hasStored(Predicate<Fields> condition) {
        return (error() == null || isStored()) && condition.test(stored);
    }

    /** Returns whether clients may be sending requests to this process. */
    public synchronized boolean mayOwnKeys() {
        return stored != null && !hasEnded() && !Errors.is(error, Code.STANDBY);
    }

    /**
     * Completes when a condition holds, which is tested without a lock after each change. It fails
     * if the lease ends, or the registries refuse what the member should have.
     */
    public CompletableFuture<Void> when(BooleanSupplier condition) {
        return listeners.whenTrue(
                () -> {
                    if (condition.getAsBoolean()) {
                        return true;
                    }
                    throwIfRefused();
                    return false;
                });
    }

    private synchronized void throwIfRefused() {
        boolean isRefused = Errors.isRefusal(error) || Errors.is(error, Code.LIMIT);
        if (hasEnded() || (isRefused && (deferrals > 0 || wanted.equals(tried)))) {
            throw error;
        }
    }

    /** Has the conditions of {@link #when} tested again. */
    public void changed() {
        synchronized (this) {
            notifyAll();
        }
        listeners.fire();
    }

    /** Waits until the first request may be sent. */
    synchronized void awaitRelease() throws InterruptedException {
        while (deferrals > 0) {
            wait();
        }
    }

    /** Waits until a condition holds after a change, or until the deadline. */
    public synchronized void await(BooleanSupplier condition, Deadline deadline)
            throws InterruptedException {
        while (!condition.getAsBoolean() && !deadline.hasPassed()) {
            TimeUnit.NANOSECONDS.timedWait(this, deadline.remainingNanos());
        }
    }

    /** Records a round that has ended with a reply to a write. */
    void recordReceipt(Fields first, Fields written, Deadline sent, Writes.Receipt receipt) {
        synchronized (this) {
            if (hasEnded()) {
                return;
            }
            tried = first;
            stored = written;
            expiry = sent.plus(service.ttl());
            error =
                    switch (receipt.result()) {
                        case SUPERSEDED, CONFLICT ->
                                new RegfastException(Code.STANDBY, receipt.message());
                        case DELETED ->
                                new RegfastException(
                                        Code.DELETED, "the member was deleted at a registry");
                        default -> null;
                    };
            timer.cancel(false);
            timer = threads.schedule(expiry.remaining().plus(Duration.ofMillis(1)), this::changed);
        }
        changed();
    }

    /** Records a round in which no registry has stored the write. */
    void recordFailure(Fields first, RegfastException failure, boolean isRefusedByAll) {
        synchronized (this) {
            if (hasEnded()) {
                return;
            }
            tried = first;
            boolean isRefusal = Errors.isRefusal(failure);
            if (isRefusal && stored == null && !isRefusedByAll) {
                // A service must not give up because the registry that would accept it restarts.
                error = notRegistered(": " + failure.getMessage());
            } else if (isRefusal || failure.code() == Code.LIMIT || stored == null) {
                error = failure;
            } else if (expiry.hasPassed()) {
                error = lost(": " + failure.getMessage());
            }
        }
        changed();
    }

    /** Ends the lease, and returns whether a registry may have it if it has been sent. */
    boolean end() {
        boolean mayBeStored;
        synchronized (this) {
            mayBeStored = !hasEnded() && (stored != null || !Errors.isRefusal(error));
            if (!hasEnded()) {
                error = Errors.closed("registration");
            }
            timer.cancel(false);
        }
        changed();
        return mayBeStored;
    }
}
