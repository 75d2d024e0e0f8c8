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
import regfast.Admission;
import regfast.internal.handover.AbstractAdmission;
import regfast.internal.ring.Placement;

/**
 * Admits the requests for held keys, and knows those in progress. It has its own lock, so that a
 * long step of the machine delays no request.
 */
final class Gate {
    enum Use {
        REQUEST,
        STREAM,
        /** An access to the map. */
        ACCESS
    }

    /**
     * Counts the admitted requests for one key, and admits the map's accesses after the key has
     * stopped. Those do not count, so they cannot keep the key from moving by overlapping each
     * other.
     */
    private record Hold(int requests, long position) {
        /** Returns null if no request remains. */
        Hold plus(Hold other) {
            int sum = requests + other.requests;
            return sum == 0 ? null : new Hold(sum, position);
        }
    }

    private final boolean hasMap;
    private final Map<String, Hold> holds = new HashMap<>(); // is empty without a map
    private final Map<CountDownLatch, byte[]> idleTasks = new HashMap<>();
    private final CountDownLatch tasksEnded = new CountDownLatch(1);
    private final long limit;
    private final Executor callbacks;
    private final Runnable wake;
    private final Set<Request> requests = new HashSet<>();

    /** The requests whose keys have stopped. */
    private final Set<Request> stopped = new HashSet<>();

    private volatile KeySet held = new KeySet(Placement.V2, Ranges.NONE);
    private volatile boolean isClosed;
    private volatile boolean hasEnded;
    private Ranges tracked = Ranges.NONE;
    private Set<Long> used = new HashSet<>(); // the tracked positions of finished requests

    /** Calls wake when the request of a stopped key has finished. */
    Gate(long limit, boolean hasMap, Executor callbacks, Runnable wake) {
        this.hasMap = hasMap;
        this.limit = limit;
        this.callbacks = callbacks;
        this.wake = wake;
    }

    boolean holds(byte[] key) {
        return !isClosed && held.includes(key);
    }

    /** Admits no more requests. It needs no memory. */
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
        return held.placement();
    }

    /**
     * Waits until a key is served, or returns false after {@link #endTasks}. Unlike a request, it
     * does not ask for the key to be sent first.
     */
    boolean awaitServed(byte[] key) throws InterruptedException {
        CountDownLatch served = new CountDownLatch(1);
        synchronized (this) {
            idleTasks.put(served, key);
            wakeTask(served, key);
        }
        try {
            served.await();
        } finally {
            synchronized (this) {
                idleTasks.remove(served);
            }
        }
        return tasksEnded.getCount() > 0;
    }

    private void wakeTask(CountDownLatch served, byte[] key) {
        if (tasksEnded.getCount() == 0 || holds(key)) {
            served.countDown();
        }
    }

    /** Returns null if the key is not held. */
    synchronized Admission enter(byte[] key, Use use) {
        long position = held.placement().position(key);
        if (isClosed || !held.contains(position)) {
            return use == Use.ACCESS ? enterStopped(key) : null;
        }
        String hold = hasMap && use != Use.ACCESS ? new String(key, ISO_8859_1) : null;
        return add(new Request(position, use == Use.STREAM, hold));
    }

    private Admission enterStopped(byte[] key) {
        Hold hold = holds.get(new String(key, ISO_8859_1));
        if (hold == null) {
            return null;
        }
        Request access = add(new Request(hold.position(), false, null));
        stopped.add(access);
        return access;
    }

    private Request add(Request request) {
        requests.add(request);
        countHold(request, 1);
        return request;
    }

    private void countHold(Request request, int change) {
        if (request.hold != null) {
            holds.merge(request.hold, new Hold(change, request.position), Hold::plus);
        }
    }

    synchronized void admit(KeySet keys, long now) {
        held = keys;
        idleTasks.forEach(this::wakeTask);
        for (Request request : requests) {
            if (!keys.contains(request.position) && stopped.add(request)) {
                request.stoppedAt = now;
            }
        }
    }

    /** Cancels the requests whose time is over. Returns when that is due again. */
    synchronized long cancelStopped(long now) {
        Timers timers = new Timers(limit);
        timers.now = now;
        timers.wake = Long.MAX_VALUE;
        long tenth = limit / 10;
        for (Request request : stopped) {
            if (timers.isDue(request.stoppedAt + (request.isStream ? 0 : tenth))) {
                request.keyMoved();
            }
            // A reply may acknowledge a write, so it gets more time.
            if (timers.isDue(request.stoppedAt + (request.isStream ? tenth : 4 * tenth))) {
                request.overdue();
            }
        }
        return timers.wake;
    }

    synchronized Ranges busy(Ranges keys) {
        return Ranges.of(
                stopped.stream().map(request -> request.position).filter(keys::contains).toList());
    }

    synchronized void track(Ranges keys) {
        tracked = keys;
    }

    Ranges used() {
        Set<Long> positions;
        synchronized (this) {
            positions = used;
            used = new HashSet<>();
        }
        return positions.size() > Holding.MAX_USED ? Ranges.ALL : Ranges.of(positions);
    }

    private synchronized Request addCopy(Request request) {
        if (!requests.contains(request)) {
            throw new IllegalStateException(
                    "the admission is closed; retain it before the request ends");
        }
        Request copy = add(new Request(request.position, request.isStream, request.hold));
        copy.stoppedAt = request.stoppedAt;
        if (stopped.contains(request)) {
            stopped.add(copy);
        }
        return copy;
    }

    private void wakeIfStopped(Request request) {
        synchronized (this) {
            if (!stopped.contains(request)) {
                return;
            }
        }
        wake.run();
    }

    /** Returns whether the key had stopped. */
    private synchronized boolean remove(Request request) {
        if (used.size() <= Holding.MAX_USED && tracked.contains(request.position)) {
            used.add(request.position);
        }
        requests.remove(request);
        countHold(request, -1);
        return !stopped.isEmpty() && stopped.remove(request);
    }

    private final class Request extends AbstractAdmission {
        final long position;
        final String hold; // its key in holds, or null
        volatile boolean isStream;
        long stoppedAt;

        Request(long position, boolean isStream, String hold) {
            super(callbacks);
            this.position = position;
            this.isStream = isStream;
            this.hold = hold;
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
            if (remove(this)) {
                wake.run();
            }
        }
    }
}
