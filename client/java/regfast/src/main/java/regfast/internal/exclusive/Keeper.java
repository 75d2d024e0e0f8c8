// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.INFO;
import static java.lang.System.Logger.Level.WARNING;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.security.SecureRandom;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.function.Supplier;
import regfast.Admission;
import regfast.Exclusive;
import regfast.Exclusive.Reason;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Service;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.Threads;
import regfast.internal.exclusive.Ticket.Kind;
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

    private static final Duration PAUSE_AFTER_DROP = Duration.ofSeconds(1);

    /** A broken machine may have any keys, and must not take its first weight. */
    private static final Transfers BROKEN =
            new Transfers(false, false, false, true, false, "1", "");

    /** A request for a key that is on its way here. */
    private static final class Waiter {
        final CompletableFuture<Admission> result = new CompletableFuture<>();
        byte[] key;
        Gate.Use use;
        long deadline;
    }

    /** Is held while the store installs, drops or resets. Take it before the monitor. */
    private final Object storeLock = new Object();

    private final long startedAt = System.nanoTime();
    private final Semaphore steps = new Semaphore(0);
    private final Map<Outgoing, Delivery> deliveries = new HashMap<>();
    private final List<Waiter> waiters = new ArrayList<>();
    private final EventLog events = new EventLog(this::logLater);
    private final Exclusive options;
    private final Exclusive.Store store;
    private final Lease lease;
    private final Threads threads;
    private final MemberLog log;
    private final Warnings warnings;
    private final Duration limit;
    private final Gate gate;
    private final Machine machine;

    private Group group = Group.UNREAD; // as the machine knows it
    private int tasks;
    private boolean isClosed;
    private volatile boolean isBroken;
    private boolean hasLost; // state, by the time that it has left
    private Problem logged = Problem.NONE;

    Keeper(Service service, Lease lease, Threads threads) {
        this.options = service.exclusive().orElseThrow();
        this.lease = lease;
        this.threads = threads;
        log = new MemberLog(service);
        warnings = new Warnings(log);
        limit = service.handoverTimeout();
        gate =
                new Gate(
                        limit.toNanos(),
                        options.store() instanceof EncodedMap,
                        threads.callbacks(),
                        this::wake);
        Name name = new Name(service.id(), lease.instance());
        Machine.Options rules =
                new Machine.Options(
                        service.group(),
                        name,
                        limit.toNanos(),
                        new SecureRandom().nextLong(),
                        options.batches() ? Batches.BUDGET : 0,
                        options.store() instanceof Exclusive.StatelessStore);
        machine = new Machine(this, rules);
        store =
                options.store() instanceof EncodedMap map
                        ? map.attach(this, limit)
                        : options.store();
    }

    Gate gate() {
        return gate;
    }

    long now() {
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
            change(machine.joining::expectReturns);
        }
        if (view != null) {
            change(() -> machine.observe(now, view));
        }
        long due = changeOr(Long.MAX_VALUE, () -> machine.step(now));
        report();
        logProblem();
        events.flushIfDue(now);
        waiters.removeIf(this::decide);
        notifyAll();
        return Math.min(due, gate.cancelStopped(now())) - now();
    }

    private void logProblem() {
        Problem problem = machine.status.problem;
        if (problem.exists() && !problem.equals(logged)) {
            logLater(WARNING, "the exclusive handover has a problem: " + problem.text());
        }
        logged = problem;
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
        lease.observe(group, isBroken ? BROKEN : machine.status.transfers());
        if (lease.hasLeft()) {
            hasLost = true; // unless the machine says otherwise
            change(() -> hasLost = machine.leaving.leave());
            isClosed = true;
            gate.end(now());
            return;
        }
        if (lease.hasEnded()) { // a deleted member still hands over its keys
            gate.endTasks();
        }
        boolean isHealthy = lease.ask(Lifecycle::isHealthy);
        boolean isLeaving = lease.ask(Lifecycle::hasBegunToLeave);
        boolean isNews = machine.leaving.follow(now(), isHealthy, isLeaving);
        if (isNews) {
            wake();
        }
    }

    /** Returns why a member that has left has lost state, if it has. */
    synchronized Optional<String> loss() {
        if (!hasLost) {
            return Optional.empty();
        }
        Problem problem = machine.status.lastProblem;
        return Optional.of(
                problem.exists() ? problem.text() : "see its log, and let shutdown complete");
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

    synchronized void update(Consumer<Machine> action) {
        action.accept(machine);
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

    boolean isCallingStore() {
        return Thread.holdsLock(storeLock);
    }

    boolean holds(byte[] key) {
        return gate.holds(key);
    }

    /** Admits a request once its key is held, or fails with MISDIRECTED. */
    CompletableFuture<Admission> acquire(byte[] key, Gate.Use use) {
        Admission admission = gate.enter(key, use);
        if (admission != null) {
            return CompletableFuture.completedFuture(admission);
        }
        Waiter waiter = new Waiter();
        waiter.key = key;
        waiter.use = use;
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
        Admission admission = gate.enter(waiter.key, waiter.use);
        if (admission != null) {
            if (!waiter.result.complete(admission)) {
                admission.close();
            }
        } else if (isBroken
                || now() >= waiter.deadline
                || !machine.holding.awaits(machine.placement.position(waiter.key))) {
            waiter.result.completeExceptionally(
                    new RegfastException(
                            Code.MISDIRECTED,
                            "this member does not hold the key; retry at its owner"));
        }
        return waiter.result.isDone();
    }

    synchronized Receiving.Start begin(Ticket ticket) {
        wake();
        Receiving.Start gone = new Receiving.Start(Reply.GONE);
        Receiving.Start start = changeOr(gone, () -> machine.receiving.begin(now(), ticket));
        report();
        return isClosed ? gone : start;
    }

    /** Takes the entry that has just been read. */
    void install(Arrival arrival, MessageReader entry) {
        long position = entry.position();
        if (entry.isOversized()) {
            update(unused -> arrival.skip(position));
            return;
        }
        synchronized (storeLock) {
            if (apply(unused -> !isClosed && arrival.wants(position))) {
                boolean isStored = tryToInstall(entry);
                update(unused -> arrival.installed(now(), position, isStored));
            }
        }
    }

    private boolean tryToInstall(MessageReader entry) {
        try {
            store.install(entry.key(), entry.value());
            return true;
        } catch (Exception | Error e) {
            String key = Errors.cleanText(new String(entry.key(), UTF_8));
            String details = "the key '" + key + "' from " + entry.ticket().sender.id();
            warnings.rarely("the store cannot install an entry", details, e);
            return false;
        }
    }

    synchronized Reply end(Arrival arrival, boolean hasEndMark) {
        wake();
        return changeOr(Reply.GONE, () -> machine.receiving.end(now(), arrival, hasEndMark));
    }

    /** Writes the entries of a message, and returns whether it may get its end mark. */
    boolean pack(Outgoing message, MessageWriter writer) throws IOException {
        Giving.Packing result = new Packer(message.ticket, writer, limit, warnings).pack(store);
        synchronized (this) {
            return changeOr(false, () -> machine.giving.packed(message, result));
        }
    }

    /** Ends the machine of a member that has left, and waits for the store's methods. */
    void close() {
        report();

        awaitTasks();
        synchronized (storeLock) {
            // An entry may have been in the middle of its installation.
        }
    }

    private synchronized void awaitTasks() {
        step(null, group);
        events.flush();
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
    public void admit(KeySet keys) {
        gate.admit(keys, now());
    }

    @Override
    public Ranges awaited() {
        return Ranges.of(
                waiters.stream()
                        .limit(Answering.MAX_AWAITED)
                        .map(waiter -> machine.placement.position(waiter.key))
                        .toList());
    }

    @Override
    public Optional<Size> stored() {
        if (store instanceof MapEntries entries) {
            return Optional.of(entries.size());
        }
        return machine.options.isStateless() ? Optional.of(Size.NONE) : Optional.empty();
    }

    @Override
    public void track(Ranges keys) {
        gate.track(keys);
    }

    @Override
    public Ranges used() {
        return gate.used();
    }

    @Override
    public long clock() {
        return Math.max(ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now()), 0);
    }

    @Override
    public Ranges busy(Ranges keys) {
        return gate.busy(keys);
    }

    @Override
    public void send(Outgoing message) {
        Delivery delivery = new Delivery(this, message, options);
        deliveries.put(message, delivery);
        start(() -> deliver(message, delivery));
    }

    private void deliver(Outgoing message, Delivery delivery) {
        Reply reply = null;
        try {
            reply = Reply.of(delivery.send());
        } catch (Exception | Error e) {
            if (message.ticket.kind != Kind.ANSWER
                    && apply(unused -> deliveries.containsKey(message))) {
                String details = "to " + message.ticket.receiver.id() + " at " + message.address;
                warnings.rarely("a message of the exclusive handover has failed", details, e);
            }
        } finally {
            replied(message, reply);
        }
    }

    private synchronized void replied(Outgoing message, Reply reply) {
        deliveries.remove(message);
        change(() -> machine.offering.replied(now(), message, reply));
    }

    @Override
    public void abort(Outgoing message) {
        deliveries.remove(message).abort();
    }

    @Override
    public void clear(Cleanup cleanup) {
        if (cleanup.reason == Reason.CONFLICT) {
            logLater(
                    WARNING,
                    share(cleanup.ranges())
                            + " may lack writes, because another member may have served them too");
        } else if (cleanup.reason != null) {
            String reason = cleanup.reason.name().toLowerCase(Locale.ROOT);
            logLater(
                    cleanup.reason == Reason.NEW_GROUP ? INFO : WARNING,
                    share(cleanup.ranges()) + " start without their state: " + reason);
        }
        start(() -> Errors.repeat(() -> !tryToClear(cleanup)));
    }

    /** Returns false if it should be tried again. To go on without it could revive old entries. */
    private boolean tryToClear(Cleanup cleanup) throws InterruptedException {
        try {
            synchronized (storeLock) {
                clean(store, cleanup);
            }
        } catch (Exception | Error e) {
            warnings.rarely(
                    "the store cannot drop or reset keys, or report their conflict",
                    "they are not served meanwhile",
                    e);
            return await(unused -> isClosed, Deadline.after(PAUSE_AFTER_DROP));
        }
        synchronized (this) {
            change(() -> machine.holding.cleared(cleanup));
        }
        return true;
    }

    static void clean(Exclusive.Store store, Cleanup cleanup) {
        // A cache is never the only copy.
        if (cleanup.reason != Reason.CONFLICT || store instanceof Exclusive.StatelessStore) {
            store.drop(cleanup.keys);
        }
        if (cleanup.reason == Reason.CONFLICT) {
            store.conflict(cleanup.keys, cleanup.reason);
        } else if (cleanup.reason != null) {
            store.reset(cleanup.keys, cleanup.reason);
        }
    }

    @Override
    public void log(Event event, Peer peer, Ranges keys) {
        events.add(now(), event, peer, keys);
    }

    /** The logger belongs to the application, so it is not called with the monitor held. */
    private void logLater(System.Logger.Level level, String text) {
        start(() -> log.log(level, text));
    }

    private static String share(Ranges keys) {
        return EventLog.describe(keys.share());
    }
}
