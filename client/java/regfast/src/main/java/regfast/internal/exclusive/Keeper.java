// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.ERROR;
import static java.lang.System.Logger.Level.INFO;
import static java.lang.System.Logger.Level.WARNING;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.function.Supplier;
import regfast.Admission;
import regfast.Exclusive;
import regfast.Exclusive.Reason;
import regfast.HandoverStats;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Service;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.Threads;
import regfast.internal.handover.MemberLog;
import regfast.internal.lease.Lease;
import regfast.internal.lifecycle.Group;
import regfast.internal.lifecycle.Lifecycle;
import regfast.internal.lifecycle.Transfers;

/**
 * Connects a {@link Machine} to the clock, the requests, the network and the application's store.
 * Its monitor guards the machine, and precedes the lease's lock. No method of the store is called
 * with that monitor held.
 */
final class Keeper implements Host {
    /** Offers fail while two watches disagree. So many failures have lasted for two seconds. */
    private static final int FAILURES_UNTIL_LOG = 14;

    private static final Duration PAUSE_AFTER_DROP = Duration.ofSeconds(1);

    /** A broken machine may have any keys, and must not take its first weight. */
    private static final Transfers BROKEN = new Transfers(false, false, true, "1");

    /** A request for a key that is on its way here. */
    private static final class Waiter {
        final CompletableFuture<Admission> result = new CompletableFuture<>();
        byte[] key;
        boolean isStream;
        long deadline;
    }

    /** Is held while the store installs, drops or resets. Take it before the monitor. */
    private final Object storeLock = new Object();

    private final long startedAt = System.nanoTime();
    private final Semaphore steps = new Semaphore(0);
    private final Map<Outgoing, Delivery> deliveries = new HashMap<>();
    private final List<Waiter> waiters = new ArrayList<>();
    private final Exclusive options;
    private final Lease lease;
    private final Threads threads;
    private final MemberLog log;
    private final Duration limit;
    private final Gate gate;
    private final Machine machine;

    private Group group = Group.UNREAD; // as the machine knows it
    private int tasks;
    private boolean isClosed;
    private volatile String loss; // the warning about keys with which the member has left, or null
    private volatile boolean isBroken;
    private long sent;
    private long received;
    private long failed;
    private long resets;

    Keeper(Service service, Lease lease, Threads threads) {
        this.options = service.exclusive().orElseThrow();
        this.lease = lease;
        this.threads = threads;
        log = new MemberLog(service);
        limit = service.handoverTimeout();
        gate = new Gate(limit.toNanos(), threads.callbacks(), this::wake);
        Name name = new Name(service.id(), lease.instance());
        machine = new Machine(this, service.group(), name, limit.toNanos());
    }

    private long now() {
        return System.nanoTime() - startedAt;
    }

    /** Makes the next step due. */
    void wake() {
        steps.release();
    }

    void awaitStep(long nanos) throws InterruptedException {
        if (steps.tryAcquire(nanos, TimeUnit.NANOSECONDS)) {
            steps.drainPermits();
        }
    }

    /**
     * Takes a step, after showing a view unless it is null. Returns the nanoseconds to the next.
     */
    synchronized long step(View view, Group summary) {
        long now = now();
        group = summary;
        if (group.isUnknown()) {
            change(machine::expectReturns);
        }
        if (view != null) {
            change(() -> machine.observe(now, view));
        }
        long due = changeOr(Long.MAX_VALUE, () -> machine.step(now));
        report();
        waiters.removeIf(this::decide);
        notifyAll();
        return Math.min(due, gate.cancelStopped(now())) - now();
    }

    /**
     * Gives the machine's answers to the lifecycle, and ends the machine if the member has left.
     *
     * <p>Other threads take steps with the last answers, so that no renewal waits for this monitor.
     * A change that can bring keys must therefore be reported before the monitor is released.
     */
    synchronized void report() {
        if (isClosed) {
            return;
        }
        lease.observe(group, isBroken ? BROKEN : machine.transfers(group));
        if (!lease.hasLeft()) {
            return;
        }
        boolean hasState = !isBroken && machine.holdsKeys();
        change(machine::leave);
        isClosed = true;
        if (lease.ask(Lifecycle::outcome) == Lifecycle.Outcome.CRASHED) {
            failed++;
            loss = "leaves before its handover has ended, so its keys will be reset";
        } else if (hasState) {
            loss = "no other member is in the ring, so the state of its keys is lost";
        }
    }

    /**
     * Changes the machine, unless it is broken. An error, such as a full heap, breaks it: half of a
     * step could leave keys at two members, so the member must then end as if it had crashed.
     */
    private <T> T changeOr(T ifBroken, Supplier<T> action) {
        if (isBroken) {
            return ifBroken;
        }
        try {
            return action.get();
        } catch (RuntimeException | Error e) {
            isBroken = true;
            gate.close();
            wake();
            throw e;
        }
    }

    private void change(Runnable action) {
        changeOr(
                null,
                () -> {
                    action.run();
                    return null;
                });
    }

    boolean isBroken() {
        return isBroken;
    }

    synchronized <T> T apply(Function<Machine, T> action) {
        return action.apply(machine);
    }

    /** Returns false if the deadline has passed, or the member was closed first. */
    synchronized boolean await(Predicate<Machine> condition, Deadline deadline)
            throws InterruptedException {
        while (!condition.test(machine)) {
            if (isClosed || deadline.hasPassed()) {
                return false;
            }
            TimeUnit.NANOSECONDS.timedWait(this, deadline.remainingNanos());
        }
        return true;
    }

    synchronized HandoverStats stats(long refused) {
        return new HandoverStats(sent, received, failed, resets, refused);
    }

    boolean holds(byte[] key) {
        return gate.holds(key);
    }

    /** Admits a request once its key is held, or fails with MISDIRECTED. */
    CompletableFuture<Admission> acquire(byte[] key, boolean isStream) {
        Admission admission = gate.enter(key, isStream);
        if (admission != null) {
            return CompletableFuture.completedFuture(admission);
        }
        Waiter waiter = new Waiter();
        waiter.key = key;
        waiter.isStream = isStream;
        waiter.deadline = now() + 2 * limit.toNanos();
        synchronized (this) {
            if (!decide(waiter)) {
                waiters.add(waiter);
            }
        }
        return waiter.result;
    }

    /**
     * Returns whether a wait is over. Its future completes here, so no user code may depend on it.
     */
    private boolean decide(Waiter waiter) {
        if (waiter.result.isDone()) {
            return true;
        }
        Admission admission = gate.enter(waiter.key, waiter.isStream);
        if (admission != null) {
            if (!waiter.result.complete(admission)) {
                admission.close();
            }
        } else if (isBroken
                || now() >= waiter.deadline
                || !machine.awaits(machine.placement().position(waiter.key))) {
            waiter.result.completeExceptionally(
                    new RegfastException(
                            Code.MISDIRECTED,
                            "this member does not hold the key; retry at its owner"));
        }
        return waiter.result.isDone();
    }

    /** Returns null if the machine is broken, or the member has left. */
    synchronized Arrival begin(Ticket ticket) {
        wake();
        Arrival arrival = changeOr(null, () -> machine.begin(now(), ticket));
        report();
        return isClosed ? null : arrival;
    }

    void install(Arrival arrival, byte[] key, byte[] value) throws IOException {
        long position = arrival.ticket.keys().placement().position(key);
        synchronized (storeLock) {
            if (apply(unused -> arrival.wants(position))) {
                options.store().install(key, value);
            }
        }
    }

    synchronized Reply end(Arrival arrival, boolean isComplete) {
        wake();
        Reply reply = changeOr(Reply.GONE, () -> machine.end(now(), arrival, isComplete));
        Ticket ticket = arrival.ticket;
        if (reply == Reply.OK && !arrival.isCopy() && !ticket.ranges().isEmpty()) {
            received++;
            log.log(
                    INFO,
                    "has received " + share(ticket.ranges()) + " from " + ticket.sender().id());
        }
        return reply;
    }

    /** Ends the machine of a member that has left, and waits for the store's methods. */
    void close() {
        report();
        if (loss != null) {
            log.log(WARNING, loss);
        }
        awaitTasks();
        synchronized (storeLock) {
            // An entry may have been in the middle of its installation.
        }
    }

    private synchronized void awaitTasks() {
        step(null, group);
        Deadline deadline = Deadline.after(limit);
        try {
            while (tasks > 0 && !deadline.hasPassed()) {
                TimeUnit.NANOSECONDS.timedWait(this, deadline.remainingNanos());
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void start(Runnable task) {
        threads.callbacks()
                .execute(
                        () -> {
                            try {
                                task.run();
                            } finally {
                                endTask();
                            }
                        });
        tasks++;
    }

    private synchronized void endTask() {
        tasks--;
        notifyAll();
        wake();
    }

    @Override
    public void hold(KeySet keys) {
        gate.hold(keys, now());
    }

    @Override
    public Ranges busy(Ranges keys) {
        return gate.busy(keys);
    }

    @Override
    public void note(boolean isOn) {
        gate.note(isOn);
    }

    @Override
    public BitSet noted() {
        return gate.noted();
    }

    @Override
    public void send(Outgoing message) {
        Delivery delivery = new Delivery(message, options);
        deliveries.put(message, delivery);
        start(() -> deliver(message, delivery));
    }

    private void deliver(Outgoing message, Delivery delivery) {
        Reply reply = Reply.RETRY;
        Throwable error = null;
        try {
            reply = Reply.of(delivery.send());
        } catch (Exception | Error e) {
            error = e;
        }
        replied(message, reply);
        boolean isFinal = reply == Reply.DENIED || reply == Reply.INVALID;
        if (reply != Reply.OK
                && (message.failures == FAILURES_UNTIL_LOG || (message.failures == 0 && isFinal))) {
            log.log(
                    WARNING,
                    ("%s at %s does not take its keys; check that it is reachable, and has the same"
                                    + " secret and transport: reply=%s")
                            .formatted(
                                    message.ticket.receiver().id(),
                                    message.address,
                                    error == null ? reply.word() : "none"),
                    error);
        }
    }

    private synchronized void replied(Outgoing message, Reply reply) {
        deliveries.remove(message);
        change(() -> machine.replied(now(), message, reply));
    }

    @Override
    public void abort(Outgoing message) {
        deliveries.get(message).abort();
    }

    @Override
    public void clear(Cleanup cleanup) {
        if (cleanup.reason != null) {
            boolean isLoss = cleanup.reason != Reason.NEW_GROUP;
            resets += isLoss ? 1 : 0;
            String reason = cleanup.reason.name().toLowerCase(Locale.ROOT);
            log.log(
                    isLoss ? WARNING : INFO,
                    share(cleanup.ranges()) + " start without their state: " + reason);
        }
        start(() -> Errors.repeat(() -> !tryToClear(cleanup)));
    }

    /** Returns false if it should be tried again. To go on without it could revive old entries. */
    private boolean tryToClear(Cleanup cleanup) throws InterruptedException {
        try {
            synchronized (storeLock) {
                options.store().drop(cleanup.keys);
                if (cleanup.reason != null) {
                    options.store().reset(cleanup.keys, cleanup.reason);
                }
            }
        } catch (Exception | Error e) {
            log.log(
                    ERROR,
                    "the store cannot drop or reset keys, which are not served meanwhile",
                    e);
            return await(unused -> isClosed, Deadline.after(PAUSE_AFTER_DROP));
        }
        synchronized (this) {
            change(() -> machine.cleared(cleanup));
        }
        return true;
    }

    @Override
    public void gave(Peer receiver, Ranges keys, String problem) {
        if (keys.isEmpty()) {
            return;
        }
        String what = share(keys) + " to " + receiver.name().id() + " at " + receiver.address();
        if (problem == null) {
            sent++;
            log.log(INFO, "has handed over " + what);
        } else {
            failed++;
            log.log(WARNING, "cannot hand over " + what + ", so they may be reset: " + problem);
        }
    }

    private static String share(Ranges keys) {
        return String.format(Locale.ROOT, "%.2f%% of the keys", 100 * keys.share());
    }
}
