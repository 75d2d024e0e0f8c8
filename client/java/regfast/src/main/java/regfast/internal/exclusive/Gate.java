// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;
import regfast.Admission;
import regfast.internal.exclusive.rules.Host;
import regfast.internal.exclusive.rules.KeySet;
import regfast.internal.exclusive.rules.Ranges;
import regfast.internal.handover.AbstractAdmission;
import regfast.internal.ring.Placement;

/**
 * Admits the requests for served keys, and knows those in progress. It has its own lock, so that a
 * long step of the machine delays no request.
 */
final class Gate {
    enum Use {
        REQUEST,
        STREAM,
        /** An access to the map may belong to a request or a stream that is admitted already. */
        ACCESS
    }

    /**
     * Counts the admitted requests for one key, and admits the map's accesses after the key has
     * stopped. The accesses do not count, so they cannot keep the key from moving by overlapping
     * each other.
     */
    private record AdmittedKey(int requests, long position) {
        /** Returns null if no request remains. */
        AdmittedKey plus(AdmittedKey other) {
            int sum = requests + other.requests;
            return sum == 0 ? null : new AdmittedKey(sum, position);
        }
    }

    private final boolean hasMap;

    /** This is the handover timeout, in nanoseconds. */
    private final long timeout;

    private final LongSupplier clock;
    private final Executor callbacks;
    private final Runnable wake;
    private Runnable wakeTimers = () -> {};

    private volatile KeySet served = new KeySet(Placement.V2, Ranges.NONE);
    private volatile boolean isClosed;
    private volatile boolean hasEnded;

    /**
     * No request is admitted after this time. Each step moves it on, so it passes only if the
     * process has been paused.
     */
    private volatile long openUntil = Long.MAX_VALUE;

    private final Set<Request> requests = new HashSet<>();

    /** The keys of these requests have stopped since they were admitted. */
    private final Set<Request> stoppedRequests = new HashSet<>();

    /** Only a member with a map counts the requests for each key. */
    private final Map<String, AdmittedKey> admittedKeys = new HashMap<>();

    /** Each idle task waits for a signal that its key is served. */
    private final Map<CountDownLatch, byte[]> idleTasks = new HashMap<>();

    private final CountDownLatch tasksEnded = new CountDownLatch(1);

    // The gate collects those of the tracked positions that are used.
    private Ranges tracked = Ranges.NONE;
    private Set<Long> usedPositions = new HashSet<>();

    /** Calls wake when the request of a stopped key has finished. */
    Gate(long timeout, boolean hasMap, LongSupplier clock, Executor callbacks, Runnable wake) {
        this.clock = clock;
        this.hasMap = hasMap;
        this.timeout = timeout;
        this.callbacks = callbacks;
        this.wake = wake;
    }

    boolean isServed(byte[] key) {
        return isOpen() && served.includes(key);
    }

    private boolean isOpen() {
        return !isClosed && !awaitsStep();
    }

    /**
     * Returns whether the last step is too long ago. It reads the clock first, so that {@link
     * #keepOpenUntil} wakes every caller that has got true.
     */
    boolean awaitsStep() {
        long now = clock.getAsLong();
        return now > openUntil;
    }

    synchronized void keepOpenUntil(long deadline) {
        long previous = openUntil;
        openUntil = deadline;
        if (clock.getAsLong() > previous) {
            wakeTasksAndTimers();
        }
    }

    /** Admits no more requests. It allocates nothing, so it works with a full heap. */
    void close() {
        isClosed = true;
    }

    /** Stops all keys, because the member has left. */
    synchronized void end(long now) {
        close();
        hasEnded = true;
        endTasks();
        admit(new KeySet(placement(), Ranges.NONE), now);
    }

    boolean hasEnded() {
        return hasEnded;
    }

    /** Lets no further task start. */
    synchronized void endTasks() {
        tasksEnded.countDown();
        idleTasks.keySet().forEach(CountDownLatch::countDown);
    }

    /** Returns whether {@link #endTasks} has been called in time. */
    boolean awaitEndOfTasks(Duration timeout) throws InterruptedException {
        return tasksEnded.await(timeout.toNanos(), TimeUnit.NANOSECONDS);
    }

    Placement placement() {
        return served.placement();
    }

    /**
     * Waits until a key is served, or returns false after {@link #endTasks}. Unlike a request, it
     * does not ask for the key to be sent first.
     */
    boolean awaitServed(byte[] key) throws InterruptedException {
        CountDownLatch signal = new CountDownLatch(1);
        synchronized (this) {
            idleTasks.put(signal, key);
            wakeTask(signal, key);
        }
        try {
            signal.await();
        } finally {
            synchronized (this) {
                idleTasks.remove(signal);
            }
        }
        return tasksEnded.getCount() > 0;
    }

    /** Sets the action that wakes the map's timers. It runs under the gate's lock. */
    synchronized void onServedKeysChanged(Runnable action) {
        wakeTimers = action;
    }

    private void wakeTasksAndTimers() {
        idleTasks.forEach(this::wakeTask);
        wakeTimers.run();
    }

    private void wakeTask(CountDownLatch signal, byte[] key) {
        if (tasksEnded.getCount() == 0 || isServed(key)) {
            signal.countDown();
        }
    }

    /** Returns null if the key is not served. */
    synchronized Admission enter(byte[] key, Use use) {
        long position = served.placement().position(key);
        if (!isOpen() || !served.contains(position)) {
            return use == Use.ACCESS ? enterStopped(key) : null;
        }
        String mapKey = hasMap && use != Use.ACCESS ? new String(key, ISO_8859_1) : null;
        return add(new Request(position, use == Use.STREAM, mapKey));
    }

    private Admission enterStopped(byte[] key) {
        AdmittedKey admitted = admittedKeys.get(new String(key, ISO_8859_1));
        if (admitted == null) {
            return null;
        }
        Request access = add(new Request(admitted.position(), false, null));
        stoppedRequests.add(access);
        return access;
    }

    private Request add(Request request) {
        requests.add(request);
        countRequest(request, 1);
        return request;
    }

    private void countRequest(Request request, int change) {
        if (request.mapKey != null) {
            admittedKeys.merge(
                    request.mapKey, new AdmittedKey(change, request.position), AdmittedKey::plus);
        }
    }

    synchronized void admit(KeySet keys, long now) {
        served = keys;
        wakeTasksAndTimers();
        for (Request request : requests) {
            if (!served.contains(request.position) && !stoppedRequests.contains(request)) {
                stoppedRequests.add(request);
                request.stoppedAt = now;
            }
        }
    }

    /** Cancels the requests whose time is over. Returns when that is due again. */
    synchronized long cancelStopped(long now) {
        long nextAt = Long.MAX_VALUE;
        long tenth = timeout / 10;
        for (Request request : stoppedRequests) {
            long keyMovedAt = request.stoppedAt + request.grace();
            // A reply may acknowledge a write, so a request gets more time than a stream.
            long overdueAt = keyMovedAt + (request.isStream ? tenth : 3 * tenth);
            if (now < keyMovedAt) {
                nextAt = Math.min(nextAt, keyMovedAt);
                continue;
            }
            request.keyMoved();
            if (now < overdueAt) {
                nextAt = Math.min(nextAt, overdueAt);
                continue;
            }
            request.overdue();
        }
        return nextAt;
    }

    synchronized Ranges busy(Ranges keys) {
        return Ranges.of(
                stoppedRequests.stream()
                        .map(request -> request.position)
                        .filter(keys::contains)
                        .toList());
    }

    synchronized void track(Ranges keys) {
        tracked = keys;
    }

    /** Notes that the key of an open admission from this gate has been used. */
    synchronized void noteUse(Admission admission) {
        long position = ((Request) admission).position;
        if (usedPositions.size() <= Host.MAX_USED && tracked.contains(position)) {
            usedPositions.add(position);
        }
    }

    Ranges takeUsed() {
        Set<Long> positions;
        synchronized (this) {
            positions = usedPositions;
            usedPositions = new HashSet<>();
        }
        return positions.size() > Host.MAX_USED ? Ranges.ALL : Ranges.of(positions);
    }

    private synchronized Request addCopy(Request request) {
        if (!requests.contains(request)) {
            throw new IllegalStateException(
                    "the admission is closed; retain it before the request ends");
        }
        Request copy = add(new Request(request.position, request.isStream, request.mapKey));
        copy.isReadOnly = request.isReadOnly;
        copy.stoppedAt = request.stoppedAt;
        if (stoppedRequests.contains(request)) {
            stoppedRequests.add(copy);
        }
        return copy;
    }

    private void wakeIfStopped(Request request) {
        synchronized (this) {
            if (!stoppedRequests.contains(request)) {
                return;
            }
        }
        wake.run();
    }

    /** Returns whether the key had stopped. */
    private synchronized boolean remove(Request request) {
        // A map notes its writes itself. Without one, any request may have written.
        if (!hasMap) {
            noteUse(request);
        }
        requests.remove(request);
        countRequest(request, -1);
        return stoppedRequests.remove(request);
    }

    private final class Request extends AbstractAdmission {
        final long position;

        /** The request counts for this one of the admitted keys, unless it is null. */
        final String mapKey;

        volatile boolean isStream;
        volatile boolean isReadOnly;
        long stoppedAt;

        Request(long position, boolean isStream, String mapKey) {
            super(callbacks);
            this.position = position;
            this.isStream = isStream;
            this.mapKey = mapKey;
        }

        /** Returns how long the request may go on after its key has stopped. */
        long grace() {
            if (isStream) {
                return 0;
            }
            return isReadOnly ? timeout / 10 : timeout;
        }

        @Override
        public void markReadOnly() {
            isReadOnly = true;
            wakeIfStopped(this);
        }

        @Override
        public void markStream() {
            isStream = true;
            wakeIfStopped(this);
        }

        @Override
        public Admission retain() {
            Request copy = addCopy(this);
            wakeIfStopped(copy);
            return copy;
        }

        @Override
        protected void release() {
            boolean wasStopped = remove(this);
            if (wasStopped) {
                wake.run();
            }
        }
    }
}
