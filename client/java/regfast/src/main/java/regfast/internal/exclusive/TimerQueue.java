// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.time.Duration;
import java.time.Instant;
import java.util.HashSet;
import java.util.List;
import java.util.NavigableSet;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;

/**
 * Orders the timers of a map's values. Its monitor follows those of the entries and of the gate.
 */
final class TimerQueue {
    /** The queue notices a step of the wall clock within this time. */
    private static final Duration LONGEST_SLEEP = Duration.ofMinutes(1);

    /** The timer of one value. Until it is canceled, it is queued, parked, or being fired. */
    static final class Timer {
        final byte[] key;
        final Schedule schedule;
        private final long number;
        private boolean isCanceled;

        private Timer(byte[] key, Schedule schedule, long number) {
            this.key = key;
            this.schedule = schedule;
            this.number = number;
        }

        private static int compare(Timer a, Timer b) {
            int order = a.schedule.fireAt().compareTo(b.schedule.fireAt());
            return order != 0 ? order : Long.compare(a.number, b.number);
        }
    }

    private final Predicate<byte[]> isServed;
    private final NavigableSet<Timer> queued = new TreeSet<>(Timer::compare);

    /** These timers are due, but their keys are not served. */
    private final Set<Timer> parked = new HashSet<>();

    private long lastNumber;
    private boolean haveServedKeysChanged;

    /**
     * A call of {@link #poll} sleeps until this time, so only an earlier timer needs to wake it.
     */
    private Instant wakeAt = Instant.MIN;

    /** The predicate must take no lock. */
    TimerQueue(Predicate<byte[]> isServed) {
        this.isServed = isServed;
    }

    /** Returns a queued timer, or null for a value that is never due. */
    synchronized Timer create(byte[] key, Schedule schedule) {
        if (schedule.equals(Schedule.NEVER)) {
            return null;
        }
        lastNumber++;
        Timer timer = new Timer(key, schedule, lastNumber);
        enqueue(timer);
        return timer;
    }

    private void enqueue(Timer timer) {
        queued.add(timer);
        if (timer.schedule.fireAt().isBefore(wakeAt)) {
            notifyAll();
        }
    }

    /** Ends a timer, unless it is null. */
    synchronized void cancel(Timer timer) {
        if (timer == null) {
            return;
        }
        timer.isCanceled = true;
        queued.remove(timer);
        parked.remove(timer);
    }

    /** Takes back a timer that {@link #poll} has returned, unless it has been canceled since. */
    synchronized void putBack(Timer timer) {
        if (timer.isCanceled) {
            return;
        }
        if (isServed.test(timer.key)) {
            enqueue(timer);
        } else {
            parked.add(timer);
        }
    }

    /** Makes the present or the next call of {@link #poll} return without delay. */
    synchronized void servedKeysChanged() {
        haveServedKeysChanged = true;
        notifyAll();
    }

    /**
     * Removes and returns a timer whose time has come. Otherwise it waits until there may be one,
     * and returns null.
     */
    synchronized Timer poll() throws InterruptedException {
        if (haveServedKeysChanged) {
            haveServedKeysChanged = false;
            unpark();
            return null;
        }
        Instant now = Instant.now();
        Instant fireAt = queued.isEmpty() ? Instant.MAX : queued.first().schedule.fireAt();
        if (!fireAt.isAfter(now)) {
            return queued.pollFirst();
        }
        Instant latest = now.plus(LONGEST_SLEEP);
        wakeAt = fireAt.isBefore(latest) ? fireAt : latest;
        TimeUnit.NANOSECONDS.timedWait(this, Duration.between(now, wakeAt).toNanos());
        return null;
    }

    private void unpark() {
        List<Timer> served = parked.stream().filter(timer -> isServed.test(timer.key)).toList();
        for (Timer timer : served) {
            parked.remove(timer);
            queued.add(timer);
        }
    }
}
