// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Instant;
import java.util.Objects;
import java.util.Optional;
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

    private final EncodedMap<V> map;
    private final AttachedMap<V> values;
    private final Gate gate;
    private final TimerQueue queue;
    private final Warnings warnings;
    private final AtomicLong failureCount = new AtomicLong();
    private final Semaphore threads = new Semaphore(MAX_THREADS);
    private Semaphore recentFirings = new Semaphore(MAX_FIRINGS);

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

    /** Fires the timers in the client's pool, until the member has left. */
    void start(Threads pool) {
        if (map.due == null) {
            return;
        }
        gate.onServedKeysChanged(queue::servedKeysChanged);
        pool.submit(() -> Errors.repeat(() -> startNextFiring(pool.callbacks())));
    }

    /** Returns false once the member has left. */
    private boolean startNextFiring(Executor pool) throws InterruptedException {
        if (gate.hasEnded()) {
            return false;
        }
        TimerQueue.Timer timer = queue.poll();
        if (timer == null) {
            return true;
        }
        threads.acquire();
        Semaphore firings = acquireFiring();
        pool.execute(
                () -> {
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
            values.withLock(timer.key, () -> fire(timer));
        } catch (Exception | Error e) {
            if (gate.hasEnded()) {
                return;
            }
            Schedule retry = Schedule.retry(timer.schedule.due(), timer.schedule.retries());
            values.entries.reschedule(timer, retry);
            reportFailure(timer.key, e);
        }
    }

    /** Deletes or updates a due value. It notes no use, so a timer never decides a conflict. */
    private void fire(TimerQueue.Timer timer) {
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
        callOnDue(timer, value);
    }

    private void callOnDue(TimerQueue.Timer timer, V value) {
        Instant startedAt = Instant.now();
        Optional<V> result = map.onDue.apply(new String(timer.key, UTF_8), value);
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
