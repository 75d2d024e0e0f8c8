// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.BitSet;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.Executor;
import regfast.Admission;
import regfast.internal.handover.AbstractAdmission;
import regfast.internal.ring.Placement;

/**
 * Admits the requests for held keys, and knows those in progress. It has its own lock, so that a
 * long step of the machine delays no request.
 */
final class Gate {
    private final long limit;
    private final Executor callbacks;
    private final Runnable wake;
    private final Set<Request> requests = new HashSet<>();

    /** The requests whose keys have stopped. */
    private final Set<Request> stopped = new HashSet<>();

    private volatile KeySet held = new KeySet(Placement.V2, Ranges.NONE);
    private volatile boolean isClosed;
    private Ranges tracked = Ranges.NONE;
    private Set<Long> used = new HashSet<>(); // the tracked positions of finished requests
    private BitSet noted; // null without a first copy

    /** Calls wake when the request of a stopped key has finished. */
    Gate(long limit, Executor callbacks, Runnable wake) {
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

    /** Returns null if the key is not held. */
    synchronized Admission enter(byte[] key, boolean isStream) {
        long position = held.placement().position(key);
        if (isClosed || !held.contains(position)) {
            return null;
        }
        Request request = new Request(position, isStream);
        requests.add(request);
        return request;
    }

    synchronized void admit(KeySet keys, long now) {
        held = keys;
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
        return Ranges.of(stopped.stream().map(request -> request.position).toList())
                .intersect(keys);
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

    synchronized void note(boolean isOn) {
        noted = isOn ? new BitSet() : null;
    }

    synchronized BitSet noted() {
        return (BitSet) noted.clone();
    }

    private synchronized Request addCopy(Request request) {
        if (!requests.contains(request)) {
            throw new IllegalStateException(
                    "the admission is closed; retain it before the request ends");
        }
        Request copy = new Request(request.position, request.isStream);
        copy.stoppedAt = request.stoppedAt;
        requests.add(copy);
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
        if (noted != null) {
            noted.set(KeySet.bitOf(request.position));
        }
        requests.remove(request);
        return !stopped.isEmpty() && stopped.remove(request);
    }

    private final class Request extends AbstractAdmission {
        final long position;
        volatile boolean isStream;
        long stoppedAt;

        Request(long position, boolean isStream) {
            super(callbacks);
            this.position = position;
            this.isStream = isStream;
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
