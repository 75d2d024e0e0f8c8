// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayList;
import java.util.List;
import regfast.Exclusive.Reason;
import regfast.internal.ring.Placement;

/** The keys that a member serves, and the queue of cleanups for the entries of others. */
final class HeldKeys {
    private final Host host;
    private final Timers timers;
    private final List<Cleanup> cleanups = new ArrayList<>();
    private Placement placement = Placement.V2;
    private Ranges ranges = Ranges.NONE;

    HeldKeys(Host host, Timers timers) {
        this.host = host;
        this.timers = timers;
    }

    Placement placement() {
        return placement;
    }

    Ranges ranges() {
        return ranges;
    }

    KeySet keys(Ranges positions) {
        return new KeySet(placement, positions);
    }

    /** Returns the keys that are held after their cleanups. */
    Ranges resetting() {
        return Ranges.unionOf(cleanups, cleanup -> cleanup.holds);
    }

    boolean isResetting(long position) {
        return cleanups.stream().anyMatch(cleanup -> cleanup.holds.contains(position));
    }

    Ranges clearing() {
        return Ranges.unionOf(cleanups, Cleanup::ranges);
    }

    /** Returns the keys whose requests have ignored their cancellation, and still run. */
    Ranges overdue() {
        return Ranges.unionOf(
                cleanups, c -> c.isOverdue && !c.isStarted ? c.ranges() : Ranges.NONE);
    }

    void add(Ranges keys) {
        hold(ranges.plus(keys));
    }

    void remove(Ranges keys) {
        hold(ranges.minus(keys));
    }

    private void hold(Ranges keys) {
        ranges = keys;
        host.hold(keys(keys));
    }

    /** Keeps the cleanups so far from holding these keys afterwards. */
    void cancelResets(Ranges keys) {
        for (Cleanup cleanup : cleanups) {
            cleanup.holds = cleanup.holds.minus(keys);
        }
    }

    void changePlacement(Placement next) {
        placement = next;
        hold(Ranges.NONE);
    }

    /** Queues a cleanup that waits for all requests of its keys, however long they take. */
    Cleanup clear(KeySet keys, Reason reason) {
        Cleanup cleanup = new Cleanup(keys, reason);
        cleanup.isDone = keys.ranges().isEmpty();
        if (!cleanup.isDone) {
            cleanups.add(cleanup);
        }
        return cleanup;
    }

    void drop(Ranges keys) {
        clear(keys(keys), null).waitsUntil = timers.now + timers.limit / 2;
    }

    void dropOverdue(Ranges keys) {
        cleanups.addAll(separate(keys, new Cleanup(keys(keys), null)));
    }

    /** Queues the reset of keys that have been stopped. */
    void reset(Ranges keys, Reason reason) {
        cancelResets(keys);
        Cleanup cleanup = clear(keys(keys), reason);
        cleanup.holds = keys;
        cleanup.waitsUntil = timers.now + timers.limit / 2;
    }

    void startCleanups() {
        Ranges earlier = Ranges.NONE;
        for (Cleanup cleanup : List.copyOf(cleanups)) {
            if (!cleanup.isStarted && timers.isDue(cleanup.waitsUntil)) {
                earlier = earlier.plus(leaveOutBusyKeys(cleanup));
            }
            boolean mayStart = !cleanup.isStarted && !cleanup.ranges().overlaps(earlier);
            if (mayStart && host.busy(cleanup.ranges()).isEmpty()) {
                cleanup.isStarted = true;
                if (cleanup.keepsEntries || cleanup.ranges().isEmpty()) {
                    cleared(cleanup);
                    continue;
                }
                host.clear(cleanup);
            }
            earlier = earlier.plus(cleanup.ranges());
        }
    }

    /** Keeps one request that never ends from blocking a whole range. Returns the keys left out. */
    private Ranges leaveOutBusyKeys(Cleanup cleanup) {
        Ranges busy = host.busy(cleanup.ranges());
        cleanups.addAll(cleanups.indexOf(cleanup), separate(busy, cleanup));
        cleanup.keys = new KeySet(cleanup.keys.placement(), cleanup.ranges().minus(busy));
        cleanup.holds = cleanup.holds.minus(busy);
        return busy;
    }

    /** Returns a cleanup for each busy key, so that they do not wait for each other either. */
    private static List<Cleanup> separate(Ranges busy, Cleanup whole) {
        List<Cleanup> parts = new ArrayList<>();
        for (int i = 0; i < busy.size(); i++) {
            Ranges key = Ranges.of(busy.first(i), busy.last(i));
            Cleanup part = new Cleanup(new KeySet(whole.keys.placement(), key), whole.reason);
            part.holds = whole.holds.intersect(key);
            part.isOverdue = true;
            parts.add(part);
        }
        return parts;
    }

    void cleared(Cleanup cleanup) {
        cleanup.isDone = true;
        cleanups.remove(cleanup);
        if (!cleanup.holds.isEmpty()) {
            add(cleanup.holds);
        }
    }
}
