// SPDX-License-Identifier: MIT
package regfast.internal.lease;

import static java.lang.System.Logger.Level.WARNING;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Function;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Service;
import regfast.Subscription;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.Listeners;
import regfast.internal.Threads;
import regfast.internal.handover.MemberLog;
import regfast.internal.lifecycle.Fields;
import regfast.internal.lifecycle.Fields.Weights;
import regfast.internal.lifecycle.Group;
import regfast.internal.lifecycle.Lifecycle;
import regfast.internal.lifecycle.Lifecycle.Phase;
import regfast.internal.lifecycle.Options;
import regfast.internal.lifecycle.Transfers;

/**
 * Runs a member's {@link Lifecycle}, and knows what the registries have stored of its fields. A
 * {@link Renewer} sends the difference. No method waits for the network. Its monitor is the lease's
 * lock, under which neither a listener nor the logger runs.
 */
public final class Lease {
    /** Instances rise within a process, since one that was deleted cannot be used again. */
    private static final AtomicLong LAST_INSTANCE = new AtomicLong();

    /** The parts of a lease that can change. */
    public record Content(String address, Fields fields) {}

    private final Service service;
    private final Threads threads;
    private final Listeners listeners;
    private final Lifecycle lifecycle;
    private final long startedAt = System.nanoTime();
    private final long instance =
            LAST_INSTANCE.updateAndGet(last -> Math.max(last + 1, System.currentTimeMillis()));

    private volatile Content wanted;
    private Content tried; // with which the last round has started
    private Content stored; // null until a registry has stored the lease
    private Deadline expiry = Deadline.now();
    private Future<?> timer = CompletableFuture.completedFuture(null);
    private RegfastException error = notRegistered("");
    private RegfastException refusal; // of the last weights that a registry has refused
    private String obstacle; // why there can be no handover, or null

    Lease(Service service, Threads threads) {
        this.service = service;
        this.threads = threads;
        this.listeners = new Listeners(threads);
        this.lifecycle = new Lifecycle(Options.of(service));
        this.wanted = new Content(service.address(), lifecycle.fields());
        step();
    }

    static RegfastException notRegistered(String reason) {
        return new RegfastException(Code.UNAVAILABLE, "not registered yet" + reason);
    }

    public long instance() {
        return instance;
    }

    /** Returns what the member should have. */
    public Content wanted() {
        return wanted;
    }

    void setAddress(String address) {
        report(life -> wanted = new Content(address, wanted.fields));
    }

    /** Reads the lifecycle under the lock. */
    public synchronized <T> T ask(Function<Lifecycle, T> question) {
        return question.apply(lifecycle);
    }

    /** Passes a request or an event to the lifecycle under the lock, and takes a step. */
    public void report(Consumer<Lifecycle> event) {
        synchronized (this) {
            checkExpiry();
            event.accept(lifecycle);
            step();
        }
        changed();
    }

    /** Takes a step for a handover, which calls {@link #changed} once it holds no lock. */
    public synchronized void observe(Group group, Transfers transfers) {
        checkExpiry();
        obstacle = group.obstacle();
        lifecycle.observe(group, transfers);
        step();
    }

    /** Is the one place that publishes the lifecycle's fields. */
    private synchronized void step() {
        long now = System.nanoTime() - startedAt;
        int incomplete = lifecycle.incomplete();
        long due = lifecycle.step(now);
        wanted = new Content(wanted.address, lifecycle.fields());
        if (isStored()) {
            due = Math.min(due, expiry.nanos() - startedAt);
        }
        timer.cancel(false);
        if (due != Lifecycle.NEVER) {
            timer = threads.schedule(Duration.ofNanos(due - now), () -> report(life -> {}));
        }
        if (lifecycle.incomplete() != incomplete) {
            String reason = obstacle != null ? obstacle : "the time limit has passed";
            warn("takes its weight although the copies of its handover are incomplete: " + reason);
        }
    }

    /** Logs in the pool, because the logger belongs to the application. */
    void warn(String text) {
        threads.callbacks().execute(() -> new MemberLog(service).log(WARNING, text));
    }

    /** Reports a failed read. A refusal that keeps the member out fails {@link #when}. */
    public void explainDelay(String context, RegfastException cause) {
        synchronized (this) {
            if (Errors.isRefusal(cause) && lifecycle.phase() == Phase.READING) {
                String text = context + ": " + cause.getMessage();
                error = new RegfastException(cause.code(), text, cause);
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
        checkExpiry();
        return error;
    }

    /** Is like {@link #error}, but also reports a refused weight of a registered member. */
    synchronized RegfastException errorOrRefusal() {
        return error() == null && lifecycle.isRefused() ? refusal : error;
    }

    /** The timer is due at the same time, so a step follows. */
    private void checkExpiry() {
        if (isStored() && expiry.hasPassed()) {
            error = lost("");
            lifecycle.lost();
        }
    }

    private RegfastException lost(String reason) {
        long ttl = service.ttl().toSeconds();
        return new RegfastException(
                Code.LEASE_LOST, "no registry has renewed the lease for " + ttl + " s" + reason);
    }

    private boolean isStored() {
        return error == null || error.code() == Code.STANDBY;
    }

    public synchronized boolean hasLeft() {
        return lifecycle.phase() == Phase.LEFT;
    }

    public synchronized boolean hasEnded() {
        return Errors.is(error, Code.CLOSED) || Errors.is(error, Code.DELETED);
    }

    /** Returns whether the member is listed with all that it should have. */
    synchronized boolean isRegistered() {
        // A member that is unhealthy or on trial may have to wait for ever, and has no keys anyway.
        boolean awaitsWeight = lifecycle.isStarting() && wanted.fields.health().isHealthy();
        // A successor is a standby until its trial has passed, for which its server must run.
        boolean isOnTrial = lifecycle.isHealthy() && !wanted.fields.health().isHealthy();
        boolean isAccepted = errorOrRefusal() == null || (isOnTrial && isStored());
        return !awaitsWeight && isAccepted && wanted.equals(stored);
    }

    /** Also counts the lease of a standby. Throws a RegfastException once the member leaves. */
    synchronized boolean hasStored(int weight) {
        lifecycle.checkOpen();
        checkExpiry();
        return isStored() && stored.fields.weights().equals(Weights.of(weight));
    }

    /**
     * Completes when a condition holds, which is tested without a lock after each change. It fails
     * if the lease ends, or the registries refuse what the member should have.
     */
    public CompletableFuture<Void> when(BooleanSupplier condition) {
        return listeners.whenTrue(() -> {
            if (condition.getAsBoolean()) {
                return true;
            }
            throwIfRefused();
            return false;
        });
    }

    private synchronized void throwIfRefused() {
        if (isStored() && lifecycle.isRefused()) {
            throw refusal;
        }
        boolean hasTried = lifecycle.phase() == Phase.READING || wanted.equals(tried);
        boolean isRefused = Errors.isRefusal(error) || Errors.is(error, Code.LIMIT);
        if (hasEnded() || (isRefused && hasTried)) {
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

    /** Waits until there is something to send. A member that has left sends no first request. */
    synchronized void awaitFields() throws InterruptedException {
        while (lifecycle.phase() == Phase.READING || (hasLeft() && tried == null)) {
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
    void recordReceipt(Content first, Content written, Deadline sent, Writes.Receipt receipt) {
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
            if (isStored()) {
                lifecycle.stored(written.fields.weights(), error != null);
            } else {
                lifecycle.deleted();
            }
            step();
        }
        changed();
    }

    /**
     * Records a write that exceeds a limit, and returns whether there are other weights to send.
     */
    boolean fallBack(Weights refused, RegfastException reason) {
        synchronized (this) {
            boolean wasRefused = lifecycle.isRefused();
            refusal = reason;
            lifecycle.refused(refused);
            step();
            if (lifecycle.isRefused() && !wasRefused) {
                warn("keeps its previous weight: " + reason.getMessage());
            }
        }
        changed();
        return !wanted.fields.weights().equals(refused);
    }

    /** Records a round in which no registry has stored the write. */
    void recordFailure(Content first, RegfastException failure, boolean isRefusedByAll) {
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
            if (!isStored()) {
                lifecycle.lost();
            }
            step();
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
