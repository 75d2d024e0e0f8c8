// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.INFO;
import static java.lang.System.Logger.Level.WARNING;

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
import regfast.internal.KeyText;
import regfast.internal.Threads;
import regfast.internal.exclusive.rules.Arrival;
import regfast.internal.exclusive.rules.BeginResult;
import regfast.internal.exclusive.rules.Cleanup;
import regfast.internal.exclusive.rules.Envelope;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Event;
import regfast.internal.exclusive.rules.Host;
import regfast.internal.exclusive.rules.KeySet;
import regfast.internal.exclusive.rules.Machine;
import regfast.internal.exclusive.rules.Message;
import regfast.internal.exclusive.rules.MessageReader;
import regfast.internal.exclusive.rules.MessageWriter;
import regfast.internal.exclusive.rules.Name;
import regfast.internal.exclusive.rules.PackResult;
import regfast.internal.exclusive.rules.Peer;
import regfast.internal.exclusive.rules.Problem;
import regfast.internal.exclusive.rules.Ranges;
import regfast.internal.exclusive.rules.Remaining;
import regfast.internal.exclusive.rules.Reply;
import regfast.internal.exclusive.rules.Size;
import regfast.internal.exclusive.rules.View;
import regfast.internal.handover.Admissions;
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
final class MachineHost implements Host {

    private static final Duration CLEANUP_RETRY_DELAY = Duration.ofSeconds(1);

    private static final String MAP_IN_RESET =
            "onReset and onConflict must not use the map; restore values with update once the"
                    + " member is ready";

    /** A broken machine may have any keys, and must not take its first weight. */
    private static final Transfers BROKEN =
            new Transfers(false, false, false, true, false, "1", "");

    /** A request for a key that is on its way here. */
    private static final class Waiter {
        final CompletableFuture<Admission> result = new CompletableFuture<>();
        final byte[] key;
        final Gate.Use use;
        final long deadline;

        Waiter(byte[] key, Gate.Use use, long deadline) {
            this.key = key;
            this.use = use;
            this.deadline = deadline;
        }
    }

    /** This lock is held while the store installs, drops or resets. Take it before the monitor. */
    private final Object storeLock = new Object();

    private final long startedAt = System.nanoTime();
    private final Semaphore wakeUps = new Semaphore(0);
    private final Map<Message, Delivery> deliveries = new HashMap<>();
    private final List<Waiter> waiters = new ArrayList<>();
    private final EventLog events;
    private final Exclusive options;
    private final Exclusive.Store store;
    private final Lease lease;
    private final Threads threads;
    private final MemberLog log;
    private final Warnings warnings;
    private final Duration timeout;
    private final Gate gate;
    private final Machine machine;

    /** The map is null if the application has a store of its own, or none. */
    private final AttachedMap<?> map;

    /** This summary belongs to the last view that the machine has observed. */
    private Group group = Group.UNREAD;

    /** The store is being told of a reset or a conflict of these keys, unless they are null. */
    private volatile KeySet notifiedKeys;

    private int runningTasks;
    private boolean isClosed;
    private volatile boolean isBroken;
    private boolean hasLostState;
    private Problem loggedProblem = Problem.NONE;

    MachineHost(Service service, Lease lease, Threads threads) {
        this.options = service.exclusive().orElseThrow();
        this.lease = lease;
        this.threads = threads;
        log = new MemberLog(service);
        warnings = new Warnings(log);
        timeout = service.handoverTimeout();
        gate =
                new Gate(
                        timeout.toNanos(),
                        options.store() instanceof EncodedMap,
                        this::now,
                        threads.callbacks(),
                        this::wake);
        Name name = new Name(service.id(), lease.instance());
        Machine.Options rules =
                new Machine.Options(
                        service.group(),
                        name,
                        timeout.toNanos(),
                        service.ttl().toNanos(),
                        new SecureRandom().nextLong(),
                        options.batches() ? Machine.BATCH_BUDGET : 0,
                        options.store() instanceof Exclusive.StatelessStore);
        machine = new Machine(this, rules);
        store = options.store();
        if (store instanceof EncodedMap<?> encoded) {
            map = encoded.attach(gate, this::awaitAccess, timeout, warnings);
        } else {
            map = null;
        }
        events = new EventLog(this::logEventLater, remainingHint());
    }

    private String remainingHint() {
        return map == null
                ? ""
                : "; ExclusiveMap.remaining returns the values that nobody has taken";
    }

    private Admission awaitAccess(byte[] key) {
        if (notifiedKeys != null && isCallingStore() && !gate.isServed(key)) {
            throw new IllegalStateException(
                    EncodedMap.describe(key) + " is not served now, and " + MAP_IN_RESET);
        }
        return Admissions.await(acquire(key, Gate.Use.ACCESS));
    }

    void startTimers() {
        if (map != null) {
            map.timers.start(threads);
        }
    }

    long timersFailed() {
        return map == null ? 0 : map.timers.failureCount();
    }

    Gate gate() {
        return gate;
    }

    long now() {
        return System.nanoTime() - startedAt;
    }

    /** Makes the next step due. */
    void wake() {
        wakeUps.release();
    }

    void awaitStep(long nanos) throws InterruptedException {
        boolean wasWoken = wakeUps.tryAcquire(nanos, TimeUnit.NANOSECONDS);
        if (wasWoken) {
            wakeUps.drainPermits();
        }
    }

    /**
     * Takes a step, after showing a view unless it is null. Returns the nanoseconds until the next
     * step.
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
        long nextStepAt = changeOr(Long.MAX_VALUE, () -> machine.step(now));
        gate.keepOpenUntil(now + machine.longPause());
        report();
        logProblem();
        events.flushIfDue(now);
        waiters.forEach(this::admitOrRefuse);
        waiters.removeIf(waiter -> waiter.result.isDone());
        notifyAll();
        long nextCancellationAt = gate.cancelStopped(now());
        return Math.min(nextStepAt, nextCancellationAt) - now();
    }

    private void logProblem() {
        Problem problem = machine.status().problem();
        if (problem.exists() && !problem.equals(loggedProblem)) {
            logLater(WARNING, "the exclusive handover has a problem: " + problem.text());
        }
        loggedProblem = problem;
    }

    /**
     * Gives the machine's answers to the lifecycle, and ends the machine if the member has left.
     *
     * <p>Other threads advance the lifecycle with the last answers, so that no renewal waits for
     * this monitor. A change that can bring keys must therefore be reported before the monitor is
     * released.
     */
    synchronized void report() {
        if (isClosed) {
            return;
        }
        lease.observe(group, isBroken ? BROKEN : machine.status().transfers());
        if (lease.hasLeft()) {
            // The state also counts as lost if the machine throws.
            hasLostState = true;
            closeMap();
            hasLostState = changeOr(true, machine::leave);
            isClosed = true;
            gate.end(now());
            return;
        }
        if (lease.hasEnded()) {
            // A deleted member starts no task, but still hands over its keys.
            gate.endTasks();
        }
        boolean isHealthy = lease.ask(Lifecycle::isHealthy);
        boolean isLeaving = lease.ask(Lifecycle::hasBegunToLeave);
        if (isLeaving && map != null) {
            stopTimers();
        }
        boolean hasChanged = machine.follow(now(), isHealthy, isLeaving);
        if (hasChanged) {
            wake();
        }
    }

    private void stopTimers() {
        boolean wereRunning = map.timers.stop();
        if (wereRunning) {
            var _ = threads.schedule(timeout, map.timers::abandonCalls);
        }
    }

    private void closeMap() {
        if (map == null || map.isClosed()) {
            return;
        }
        Remaining remaining = machine.remaining(now());
        // Half of a step may have left keys at two members.
        map.close(isBroken ? remaining.withAllInDoubt() : remaining);
    }

    /** Returns why a member that has left has lost state, if it has. */
    synchronized Optional<String> loss() {
        if (!hasLostState) {
            return Optional.empty();
        }
        Problem problem = machine.status().lastProblem();
        String reason =
                problem.exists() ? problem.text() : "see its log, and let shutdown complete";
        return Optional.of(reason + remainingHint());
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
        return gate.isServed(key);
    }

    /** Admits a request once its key is served, or fails with MISDIRECTED. */
    CompletableFuture<Admission> acquire(byte[] key, Gate.Use use) {
        Admission admission = gate.enter(key, use);
        if (admission != null) {
            return CompletableFuture.completedFuture(admission);
        }
        Waiter waiter = new Waiter(key, use, now() + 2 * timeout.toNanos());
        synchronized (this) {
            admitOrRefuse(waiter);
            if (!waiter.result.isDone()) {
                waiters.add(waiter);
            }
        }
        return waiter.result;
    }

    /**
     * Ends a wait, unless its key is still on its way. The future completes under the monitor, so
     * no user code may depend on it.
     */
    private void admitOrRefuse(Waiter waiter) {
        if (waiter.result.isDone()) {
            return;
        }
        Admission admission = gate.enter(waiter.key, waiter.use);
        if (admission != null) {
            boolean isDelivered = waiter.result.complete(admission);
            if (!isDelivered) {
                admission.close();
            }
            return;
        }
        long position = machine.placement().position(waiter.key);
        boolean mayBeServedSoon = gate.awaitsStep() || machine.awaits(position);
        boolean mayWait = !isBroken && !isClosed && now() < waiter.deadline && mayBeServedSoon;
        if (!mayWait) {
            String text = "this member does not hold the key; retry at its owner";
            KeySet notified = notifiedKeys;
            if (waiter.use == Gate.Use.ACCESS
                    && notified != null
                    && notified.includes(waiter.key)) {
                text += "; the key waits for a listener, and " + MAP_IN_RESET;
            }
            waiter.result.completeExceptionally(new RegfastException(Code.MISDIRECTED, text));
        }
    }

    synchronized BeginResult begin(Envelope envelope) {
        wake();
        BeginResult gone = new BeginResult(Reply.GONE);
        BeginResult start = changeOr(gone, () -> machine.begin(now(), envelope));
        report();
        return isClosed ? gone : start;
    }

    /** Installs the entry that has just been read, if the machine wants it. */
    void install(Arrival arrival, MessageReader entry) {
        long position = entry.position();
        if (entry.isOversized()) {
            update(_ -> arrival.skip(position));
            return;
        }
        synchronized (storeLock) {
            boolean isWanted = apply(_ -> !isClosed && arrival.wants(position));
            if (isWanted) {
                boolean isStored = tryToInstall(entry);
                update(_ -> arrival.installed(now(), position, isStored));
            }
        }
    }

    private boolean tryToInstall(MessageReader entry) {
        try {
            store.install(entry.key(), entry.value());
            return true;
        } catch (Exception | Error e) {
            String key = KeyText.of(entry.key());
            String details = "the key '" + key + "' from " + entry.envelope().sender.id();
            warnings.rarely("the store cannot install an entry", details, e);
            return false;
        }
    }

    synchronized Reply end(Arrival arrival, boolean hasEndMark) {
        wake();
        return changeOr(Reply.GONE, () -> machine.end(now(), arrival, hasEndMark));
    }

    /** Writes the entries of a message, and returns whether it may get its end mark. */
    boolean pack(Message message, MessageWriter writer) throws IOException {
        PackResult result = new Packer(message, writer, timeout, warnings).pack(store);
        synchronized (this) {
            return changeOr(false, () -> machine.packed(message, result));
        }
    }

    /** Ends the machine of a member that has left, and waits for the store's methods. */
    void close() {
        report();

        awaitTasks();
        synchronized (storeLock) {
            // Taking the lock waits for an entry that is still being installed.
        }
    }

    private synchronized void awaitTasks() {
        step(null, group);
        events.flush();
        Deadline deadline = Deadline.after(timeout);
        try {
            while (runningTasks > 0 && !deadline.hasPassed()) {
                TimeUnit.NANOSECONDS.timedWait(this, deadline.remainingNanos());
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void startTask(Runnable task) {
        threads.callbacks()
                .execute(() -> {
                    try {
                        task.run();
                    } finally {
                        endTask();
                    }
                });
        runningTasks++;
    }

    private synchronized void endTask() {
        runningTasks--;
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
                        .limit(Host.MAX_AWAITED)
                        .map(waiter -> machine.placement().position(waiter.key))
                        .toList());
    }

    @Override
    public Optional<Size> storedSize() {
        if (map != null) {
            return Optional.of(map.entries.size());
        }
        boolean isStateless = store instanceof Exclusive.StatelessStore;
        return isStateless ? Optional.of(Size.NONE) : Optional.empty();
    }

    @Override
    public void track(Ranges keys) {
        gate.track(keys);
    }

    @Override
    public Ranges takeUsed() {
        return gate.takeUsed();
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
    public void send(Message message) {
        Delivery delivery = new Delivery(this, message, options);
        deliveries.put(message, delivery);
        startTask(() -> deliver(message, delivery));
    }

    private void deliver(Message message, Delivery delivery) {
        Reply reply = null;
        try {
            reply = Reply.of(delivery.send());
            if (reply == Reply.DENIED) {
                String details =
                        "by "
                                + message.envelope.receiver.id()
                                + "; "
                                + Warnings.secretAdvice(options);
                warnings.rarely("a message of the exclusive handover was denied", details, null);
            }
        } catch (Exception | Error e) {
            boolean isAborted = apply(_ -> !deliveries.containsKey(message));
            if (message.envelope.kind != Kind.ANSWER && !isAborted) {
                String details = "to " + message.envelope.receiver.id() + " at " + message.address;
                warnings.rarely("a message of the exclusive handover has failed", details, e);
            }
        } finally {
            replied(message, reply);
        }
    }

    private synchronized void replied(Message message, Reply reply) {
        deliveries.remove(message);
        change(() -> machine.replied(now(), message, reply));
    }

    @Override
    public void abort(Message message) {
        Delivery delivery = deliveries.remove(message);
        delivery.abort();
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
        startTask(() -> Errors.repeat(() -> !tryToClear(cleanup)));
    }

    /** Returns false if the cleanup must be tried again. Skipping it could revive old entries. */
    private boolean tryToClear(Cleanup cleanup) throws InterruptedException {
        try {
            cleanWithLock(cleanup);
        } catch (Exception | Error e) {
            warnings.rarely(
                    "the store cannot drop or reset keys, or report their conflict",
                    "they are not served meanwhile",
                    e);
            return await(_ -> isClosed, Deadline.after(CLEANUP_RETRY_DELAY));
        }
        synchronized (this) {
            change(() -> machine.cleared(cleanup));
        }
        return true;
    }

    private void cleanWithLock(Cleanup cleanup) {
        synchronized (storeLock) {
            notifiedKeys = cleanup.reason == null ? null : cleanup.keys;
            try {
                clean(store, cleanup);
            } finally {
                notifiedKeys = null;
            }
        }
    }

    static void clean(Exclusive.Store store, Cleanup cleanup) {
        // A conflict drops only a cache, because that is never the only copy.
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
        startTask(() -> log.log(level, text));
    }

    /** A warning about keys may be the only report of their loss. */
    private void logEventLater(System.Logger.Level level, String text) {
        if (level == WARNING) {
            startTask(() -> log.warnEvenAtExit(text));
        } else {
            logLater(level, text);
        }
    }

    private static String share(Ranges keys) {
        return EventLog.describe(keys.share());
    }
}
