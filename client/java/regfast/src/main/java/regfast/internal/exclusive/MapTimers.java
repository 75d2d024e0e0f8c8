// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Instant;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import regfast.Admission;
import regfast.internal.Errors;
import regfast.internal.Threads;

/** Lets the values of a map expire, and fires their timers. */
final class MapTimers<V> {
    // Up to MAX_FIRINGS timers run at once. When all of them are slow, they no longer count, so
    // that they delay no other key.
    private static final int MAX_FIRINGS = 16;
    private static final long SLOW_FIRING_MILLIS = 10;

    /**
     * Even slow firings are bounded, because a process that runs out of threads cannot hand over
     * its keys.
     */
    private static final int MAX_THREADS = 1024;

    /** A timer, with all that keeps its key from moving. */
    private record Firing(TimerQueue.Timer timer, Admission admission, KeyLocks.Turn turn) {}

    private final EncodedMap<V> map;
    private final AttachedMap<V> values;
    private final Gate gate;
    private final TimerQueue queue;
    private final Warnings warnings;
    private final AtomicLong failureCount = new AtomicLong();
    private final Semaphore threads = new Semaphore(MAX_THREADS);
    private Semaphore recentFirings = new Semaphore(MAX_FIRINGS);
    private volatile boolean isStopped;

    /** These firings are calling onDue, and have not been abandoned. The monitor guards the set. */
    private final Set<Firing> calls = new HashSet<>();

    MapTimers(
            EncodedMap<V> map,
            AttachedMap<V> values,
            Gate gate,
            TimerQueue queue,
            Warnings warnings) {
        this.map = map;
        this.values = values;
        this.gate = gate;
        this.queue = queue;
        this.warnings = warnings;
    }

    long failureCount() {
        return failureCount.get();
    }

    /** Returns whether a value is hidden. */
    boolean hasExpired(MapEntries.Value value) {
        return value.timer != null && map.onDue == null && value.timer.schedule.isDue();
    }

    /**
     * Calls the function due. If that fails, the value is not due, and its timer only repeats the
     * call.
     */
    Schedule schedule(byte[] key, V value, int retries) {
        if (map.due == null) {
            return Schedule.NEVER;
        }
        try {
            Optional<Instant> due = map.due.apply(value);
            Objects.requireNonNull(due, "due has returned null; return Optional.empty() for never");
            return due.map(Schedule::at).orElse(Schedule.NEVER);
        } catch (Exception | Error e) {
            reportFailure(key, e);
            return Schedule.retry(Instant.MAX, retries);
        }
    }

    private void reportFailure(byte[] key, Throwable error) {
        failureCount.incrementAndGet();
        warnings.rarely(
                "the map's due or onDue has failed, so the value stays, and is tried again",
                EncodedMap.describe(key),
                error);
    }

    /** Fires the timers in the client's pool, until the member begins to leave. */
    void start(Threads pool) {
        if (map.due == null) {
            return;
        }
        gate.onServedKeysChanged(queue::servedKeysChanged);
        pool.submit(() -> Errors.repeat(() -> startNextFiring(pool.callbacks())));
    }

    /** Lets no further timer start, and returns whether this is the first call. */
    synchronized boolean stop() {
        boolean wasRunning = !isStopped;
        isStopped = true;
        return wasRunning;
    }

    /**
     * Lets the keys of the running calls of onDue move with their stored values. It follows {@link
     * #stop}.
     */
    void abandonCalls() {
        List<Firing> abandoned;
        synchronized (this) {
            abandoned = List.copyOf(calls);
            calls.clear();
        }
        if (abandoned.isEmpty()) {
            return;
        }
        failureCount.addAndGet(abandoned.size());
        for (Firing firing : abandoned) {
            firing.turn().close();
            firing.admission().close();
        }
        warnings.rarely(
                "the member is leaving, and has abandoned calls of onDue after the handover timeout;"
                        + " give onDue a shorter time limit",
                abandoned.size() + " timers will fire again",
                null);
    }

    /** Returns false if no call may begin any more. */
    private synchronized boolean beginCall(Firing firing) {
        if (isStopped) {
            return false;
        }
        calls.add(firing);
        return true;
    }

    /** Returns false if the call has been abandoned. */
    private synchronized boolean endCall(Firing firing) {
        return calls.remove(firing);
    }

    /** Returns false once no further timer may start. */
    private boolean startNextFiring(Executor pool) throws InterruptedException {
        if (isStopped || gate.hasEnded()) {
            return false;
        }
        TimerQueue.Timer timer = queue.poll();
        if (timer == null) {
            return true;
        }
        threads.acquire();
        Semaphore firings = acquireFiring();
        pool.execute(() -> {
            try {
                admitAndFire(timer);
            } finally {
                firings.release();
                threads.release();
                queue.putBack(timer);
            }
        });
        return true;
    }

    /** Waits briefly for room among the recent firings, and returns the semaphore to release. */
    private Semaphore acquireFiring() throws InterruptedException {
        boolean hasRoom = recentFirings.tryAcquire(SLOW_FIRING_MILLIS, TimeUnit.MILLISECONDS);
        if (!hasRoom) {
            recentFirings = new Semaphore(MAX_FIRINGS - 1);
        }
        return recentFirings;
    }

    /** Admits a timer like a request, so that its key cannot move before the result is stored. */
    private void admitAndFire(TimerQueue.Timer timer) {
        Admission admission = gate.enter(timer.key, Gate.Use.REQUEST);
        if (admission == null) {
            return;
        }
        try (admission) {
            values.withLock(timer.key, turn -> fire(new Firing(timer, admission, turn)));
        } catch (Exception | Error e) {
            if (values.isClosed()) {
                return;
            }
            Schedule retry = Schedule.retry(timer.schedule.due(), timer.schedule.retries());
            values.entries.reschedule(timer, retry);
            reportFailure(timer.key, e);
        }
    }

    /** Deletes or updates a due value. It notes no use, so a timer never decides a conflict. */
    private void fire(Firing firing) {
        TimerQueue.Timer timer = firing.timer();
        // The value may have changed, or its key may have stopped, while the timer waited.
        MapEntries.Value stored = values.entries.get(gate.placement(), timer.key);
        boolean isCurrent = stored != null && stored.timer == timer;
        if (!isCurrent || !gate.isServed(timer.key)) {
            return;
        }
        V value = map.decode(timer.key, stored.bytes);
        Schedule schedule = schedule(timer.key, value, timer.schedule.retries());
        if (!schedule.isDue()) {
            values.entries.reschedule(timer, schedule);
            return;
        }
        if (map.onDue == null) {
            values.remove(timer.key);
            return;
        }
        callOnDue(firing, value);
    }

    private void callOnDue(Firing firing, V value) {
        boolean mayCall = beginCall(firing);
        if (!mayCall) {
            return;
        }
        Instant startedAt = Instant.now();
        Optional<V> result;
        boolean holdsKey;
        try {
            result = map.onDue.apply(new String(firing.timer().key, UTF_8), value);
        } finally {
            holdsKey = endCall(firing);
        }
        if (holdsKey) {
            applyResult(firing.timer(), result, startedAt);
        }
    }

    private void applyResult(TimerQueue.Timer timer, Optional<V> result, Instant startedAt) {
        Objects.requireNonNull(
                result, "onDue has returned null; return Optional.empty() to delete");
        if (result.isEmpty()) {
            values.remove(timer.key);
            return;
        }
        Schedule last = timer.schedule;
        Schedule next = schedule(timer.key, result.get(), last.retries());
        // A periodic timer that has fallen behind would never catch up if its delay grew.
        boolean isCatchingUp = next.due().isAfter(last.due()) && next.due().isBefore(startedAt);
        if (isCatchingUp) {
            next = Schedule.retry(next.due(), 0);
        } else if (next.isDue()) {
            next = Schedule.retry(next.due(), last.retries());
        }
        values.save(timer.key, result.get(), next);
    }
}
