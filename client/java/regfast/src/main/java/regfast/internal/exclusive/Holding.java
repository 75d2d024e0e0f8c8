// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayList;
import java.util.List;
import java.util.function.UnaryOperator;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.Labels.Span;
import regfast.internal.ring.Placement;

/** Changes the keys that a member keeps and serves. */
final class Holding {
    /** Bounds the positions whose use a member remembers. Each takes two spans. */
    static final int MAX_USED = 65536;

    private final Machine machine;
    private final Timers timers;

    final List<Cleanup> cleanups = new ArrayList<>();
    Labels labels = Labels.NONE;
    Ranges kept = Ranges.NONE; // the keys that have a label
    Ranges held = Ranges.NONE; // those of them that are not spares
    KeySet admitted = new KeySet(Placement.V2, Ranges.NONE);
    long usesNotedAt;

    Holding(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    private void setLabels(Labels next) {
        labels = next;
        kept = next.keys();
        held = next.where(Label::isHeld);
        machine.host.track(next.where(Label::isUnused));
    }

    /** Adds keys whose entries are here now. */
    void keep(Labels added) {
        Ranges keys = added.keys();
        setLabels(labels.with(added));
        machine.receiving.takeFromSamples(keys);
        machine.missing.found(keys);
    }

    void relabel(Ranges keys, UnaryOperator<Label> change) {
        if (!keys.isEmpty()) {
            setLabels(labels.with(labels.within(keys).map(change)));
        }
    }

    /** Brings the labels up to date for all keys that are stopped, and have been found idle. */
    void noteUses() {
        usesNotedAt = timers.now;
        Ranges sending = machine.giving.sending(); // their labels must stay as they were sent
        relabel(machine.host.used().minus(sending), Label::asUsed);
        if (labels.spans().size() <= 2 * MAX_USED || !sending.isEmpty()) {
            return;
        }
        // The member whose keys were reset first is the least likely to return.
        long oldest =
                labels.spans().stream()
                        .map(Span::label)
                        .filter(Label::isUnused)
                        .map(Label::cut)
                        .min(Long::compareUnsigned)
                        .orElse(Label.INFINITE);
        if (oldest != Label.INFINITE) {
            relabel(labels.where(label -> label.cut() == oldest), Label::asUsed);
        } else {
            keep(Labels.of(held, Label.bornAt(machine.tick())));
        }
    }

    /** Returns the held keys whose entries only requests can change. */
    Ranges intact() {
        return held.minus(machine.giving.sending()).minus(clearing());
    }

    /** Tells the host which keys are served. It must precede {@link Host#busy}. */
    void admit() {
        Ranges stopped =
                Ranges.unionOf(machine.peers, peer -> peer.out.stopped.plus(peer.in.stopped));
        KeySet served = machine.keys(intact().minus(stopped));
        if (!served.equals(admitted)) {
            admitted = served;
            machine.host.admit(served);
        }
    }

    /** Reports whether a request for a key that is not served should wait. */
    boolean awaits(long position) {
        if (machine.leaving.hasLeft || machine.leaving.isLeaving) {
            return false;
        }
        return machine.owned.contains(position)
                || machine.hasPeer(peer -> peer.in.expected.contains(position))
                || cleanups.stream()
                        .anyMatch(c -> c.reason != null && c.ranges().contains(position));
    }

    Cleanup clear(KeySet keys, Reason reason) {
        Cleanup cleanup = new Cleanup(keys, reason);
        if (keys.ranges().isEmpty()) {
            cleanup.isDone = true;
            return cleanup;
        }
        cleanups.add(cleanup);
        return cleanup;
    }

    void forget(Ranges keys) {
        if (keys.overlaps(kept)) {
            setLabels(labels.without(keys));
        }
    }

    void drop(Ranges keys) {
        forget(keys);
        clear(machine.keys(keys), null);
    }

    /** Holds keys that are not held. Spares keep their entries. */
    void reset(Ranges keys, Reason reason) {
        Ranges spares = keys.intersect(kept);
        Ranges empty = keys.minus(kept);
        relabel(spares, Label::asHeld);
        reportConflict(spares);
        if (empty.isEmpty()) {
            return;
        }
        keep(Labels.of(empty, new Label(0, machine.tick(), true)));
        clear(machine.keys(empty), reason);
        if (reason != Reason.NEW_GROUP) {
            machine.status.resets++;
        }
    }

    void reportConflict(Ranges keys) {
        if (!keys.isEmpty()) {
            machine.status.conflicts++;
            clear(machine.keys(keys), Reason.CONFLICT);
        }
    }

    void startCleanups() {
        admit();
        for (Cleanup cleanup : List.copyOf(cleanups)) {
            if (cleanup.isStarted
                    || overlapsEarlier(cleanup)
                    || !machine.host.busy(cleanup.ranges()).isEmpty()) {
                continue;
            }
            cleanup.isStarted = true;
            cleanup.startedAt = timers.now;
            if (cleanup.onlyWaits) {
                cleared(cleanup);
            } else {
                machine.host.clear(cleanup);
            }
        }
    }

    private boolean overlapsEarlier(Cleanup cleanup) {
        return cleanups.subList(0, cleanups.indexOf(cleanup)).stream()
                .anyMatch(earlier -> earlier.ranges().overlaps(cleanup.ranges()));
    }

    /** Reports the end of a cleanup. */
    void cleared(Cleanup cleanup) {
        cleanup.isDone = true;
        cleanups.remove(cleanup);
        if (cleanup.reason == Reason.NEW_GROUP) {
            machine.joining.hasJoined = true;
            machine.status.isReady = true;
        }
        if (cleanup.ranges().overlaps(held)) {
            admit();
        }
    }

    Ranges clearing() {
        return Ranges.unionOf(cleanups, Cleanup::ranges);
    }
}
