// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.rules.Labels.Span;
import regfast.internal.exclusive.rules.Machine.Phase;
import regfast.internal.ring.Placement;

/** Changes the keys that a member stores and serves. {@link Machine} defines these terms. */
final class StoredKeys {
    /** Each used position splits a span, and so adds two labels. */
    private static final int MAX_LABELS_OF_RESET = 2 * Host.MAX_USED;

    /** Bounds the labels of all resets. They fill about a quarter of the largest envelope. */
    private static final int MAX_LABELS = 2 * MAX_LABELS_OF_RESET;

    private final Machine machine;
    private final Timers timers;

    // The stored and the authoritative keys follow from the labels.
    Labels labels = Labels.NONE;
    Ranges stored = Ranges.NONE;
    Ranges authoritative = Ranges.NONE;
    KeySet served = new KeySet(Placement.V2, Ranges.NONE);

    final List<Cleanup> cleanups = new ArrayList<>();
    long usesAppliedAt;

    StoredKeys(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    private void setLabels(Labels next) {
        labels = next;
        stored = next.keys();
        authoritative = next.where(Label::isAuthoritative);
        machine.host.track(next.where(Label::isUnused));
    }

    /** Adds keys whose entries are here now. */
    void store(Labels added) {
        Ranges keys = added.keys();
        setLabels(labels.with(added));
        machine.receiving.removeFromSamples(keys);
        machine.recovery.unclaimedKeys = machine.recovery.unclaimedKeys.minus(keys);
    }

    /** Gives keys one label that supersedes all earlier ones. */
    void startGeneration(Ranges keys) {
        long generation = machine.nextTimestamp();
        store(Labels.of(keys, Label.ofGeneration(generation)));
    }

    void relabel(Ranges keys, UnaryOperator<Label> change) {
        if (keys.isEmpty()) {
            return;
        }
        Labels changed = labels.within(keys).map(change);
        setLabels(labels.with(changed));
    }

    /**
     * Writes the uses that the host has collected into the labels. Afterwards the label of a key is
     * exact if the key is stopped and not busy.
     */
    void applyUses() {
        usesAppliedAt = timers.now;
        // The labels of the keys in a transfer must stay as the receiver gets them.
        Ranges sending = machine.transferring.sendingKeys();
        Ranges used = machine.host.takeUsed();
        relabel(used.minus(sending), Label::asUsed);
        if (!sending.isEmpty()) {
            return;
        }
        if (!used.isEmpty() && labels.spans().size() >= MAX_LABELS_OF_RESET) {
            forgetFullResets();
        }
        if (labels.spans().size() > MAX_LABELS) {
            compactLabels();
        }
    }

    /** Treats all keys of a reset as used, so that they beat the entries of a returning member. */
    private void forgetReset(long resetAt) {
        relabel(labels.where(label -> label.unusedSince() == resetAt), Label::asUsed);
    }

    /** Forgets each reset of which {@link Host#MAX_USED} keys have been used. */
    private void forgetFullResets() {
        List<Span> spans = labels.spans();
        Map<Long, Integer> usedCounts = new HashMap<>();
        for (int i = 1; i < spans.size(); i++) {
            // A used key has the time of its reset as its generation, and is followed by unused
            // keys of that reset.
            Label label = spans.get(i).label();
            if (label.isUnused() && spans.get(i - 1).label().generation() == label.unusedSince()) {
                usedCounts.merge(label.unusedSince(), 1, Integer::sum);
            }
        }
        for (Map.Entry<Long, Integer> reset : usedCounts.entrySet()) {
            if (reset.getValue() >= Host.MAX_USED) {
                forgetReset(reset.getKey());
            }
        }
    }

    /**
     * First merges the labels of the used keys, because that lets no empty key beat a value. If too
     * many remain, it forgets the oldest reset, because the member that had its keys is the least
     * likely to return.
     */
    private void compactLabels() {
        Ranges used = authoritative.minus(labels.where(Label::isUnused));
        // A new generation would beat the newer entries that a peer may be about to send.
        startGeneration(used.minus(machine.answering.expectedKeys()));
        if (labels.spans().size() <= MAX_LABELS) {
            return;
        }
        long oldest =
                labels.spans().stream()
                        .map(Span::label)
                        .filter(Label::isUnused)
                        .map(Label::unusedSince)
                        .min(Long::compareUnsigned)
                        .orElse(Label.IN_USE);
        forgetReset(oldest);
    }

    /**
     * Tells the host which keys are served. Call it after stopping keys and before {@link
     * Host#busy}, so that no request can begin after its key has been found idle.
     */
    void updateServedKeys() {
        Ranges stopped =
                Ranges.unionOf(
                        machine.peers, peer -> peer.out.stoppedKeys.union(peer.in.stoppedKeys));
        Ranges sending = machine.transferring.sendingKeys();
        Ranges available = authoritative.minus(stopped.union(clearingKeys()).union(sending));
        if (timers.now < machine.serveAgainAt) {
            available = Ranges.NONE;
        }
        KeySet next = machine.keySet(available);
        if (!next.equals(served)) {
            served = next;
            machine.host.admit(served);
        }
    }

    boolean awaits(long position) {
        if (machine.phase().isAfter(Phase.JOINED)) {
            return false;
        }
        Predicate<Peer> isExpectedFrom = peer -> peer.in.expectedKeys.contains(position);
        Predicate<Cleanup> isServedAfter =
                cleanup -> cleanup.reason != null && cleanup.ranges().contains(position);
        return machine.owned.contains(position)
                || machine.hasPeer(isExpectedFrom)
                || cleanups.stream().anyMatch(isServedAfter);
    }

    void removeLabels(Ranges keys) {
        if (keys.overlaps(stored)) {
            setLabels(labels.without(keys));
        }
    }

    /** Ceases to store keys, and returns the cleanup that deletes their entries. */
    Cleanup drop(Ranges keys) {
        removeLabels(keys);
        Cleanup cleanup = new Cleanup(machine.keySet(keys), null);
        addCleanup(cleanup);
        return cleanup;
    }

    /**
     * Makes keys authoritative without a transfer. Keys in doubt keep their entries, and the others
     * start empty.
     */
    void reset(Ranges keys, Reason reason) {
        Ranges inDoubt = keys.intersect(stored);
        Ranges absent = keys.minus(stored);
        relabel(inDoubt, Label::asAuthoritative);
        reportConflict(inDoubt);
        if (absent.isEmpty()) {
            return;
        }
        long resetAt = machine.nextTimestamp();
        store(Labels.of(absent, Label.ofReset(resetAt)));
        addCleanup(new Cleanup(machine.keySet(absent), reason));
        if (reason != Reason.NEW_GROUP) {
            machine.status.resets++;
        }
    }

    void reportConflict(Ranges keys) {
        if (!keys.isEmpty()) {
            machine.status.conflicts++;
            addCleanup(new Cleanup(machine.keySet(keys), Reason.CONFLICT));
        }
    }

    void addCleanup(Cleanup cleanup) {
        if (cleanup.ranges().isEmpty()) {
            cleanup.isDone = true;
            return;
        }
        cleanups.add(cleanup);
    }

    /** Updates the served keys, and starts the cleanups that have nothing left to wait for. */
    void startCleanups() {
        updateServedKeys();
        for (Cleanup cleanup : List.copyOf(cleanups)) {
            if (cleanup.isStarted || mustWait(cleanup)) {
                continue;
            }
            cleanup.isStarted = true;
            cleanup.startedAt = timers.now;
            if (cleanup.isBarrier) {
                cleared(cleanup);
            } else {
                machine.host.clear(cleanup);
            }
        }
    }

    private boolean mustWait(Cleanup cleanup) {
        List<Cleanup> earlier = cleanups.subList(0, cleanups.indexOf(cleanup));
        Predicate<Cleanup> isInTheWay = other -> other.ranges().overlaps(cleanup.ranges());
        return earlier.stream().anyMatch(isInTheWay)
                || !machine.host.busy(cleanup.ranges()).isEmpty();
    }

    void cleared(Cleanup cleanup) {
        cleanup.isDone = true;
        cleanups.remove(cleanup);
        if (cleanup.reason == Reason.NEW_GROUP) {
            machine.joining.hasJoined = true;
            machine.status.isReady = true;
        }
        if (cleanup.ranges().overlaps(authoritative)) {
            updateServedKeys();
        }
    }

    /** Returns the keys of all cleanups that have not ended. */
    Ranges clearingKeys() {
        return Ranges.unionOf(cleanups, Cleanup::ranges);
    }
}
