// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import regfast.Exclusive.Reason;

/**
 * Tells the application which entries it can save after leaving. No rule of the handover depends on
 * it.
 *
 * <p>An absence is a time in which the member's lease may have expired, so that others may have
 * reset its keys.
 */
final class RemainingKeys {
    private final Machine machine;
    private final Timers timers;

    /** This is set until any newer entries have had the chance to arrive. */
    private boolean hasUnresolvedAbsence;

    private long lastAbsentAt;

    RemainingKeys(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /** Samples and unfinished arrivals do not remain, because their keys are not stored. */
    Remaining remaining(long now) {
        Ranges outdated = Ranges.unionOf(machine.keys.cleanups, this::keysDroppedBy);
        Ranges keys = machine.keys.stored.minus(outdated);
        if (doubtsAllKeys(now)) {
            return new Remaining(machine.keySet(keys), keys);
        }
        Ranges possiblyTaken = Ranges.unionOf(machine.peers, RemainingKeys::possiblyTakenKeys);
        Ranges certain = machine.keys.authoritative.minus(possiblyTaken);
        return new Remaining(machine.keySet(keys), keys.minus(certain));
    }

    /** Returns the keys whose outdated entries a cleanup has yet to delete. */
    private Ranges keysDroppedBy(Cleanup cleanup) {
        if (cleanup.isBarrier || cleanup.reason == Reason.CONFLICT || hasOtherPlacement(cleanup)) {
            return Ranges.NONE;
        }
        return cleanup.ranges();
    }

    private boolean hasOtherPlacement(Cleanup cleanup) {
        return cleanup.keys.placement() != machine.placement;
    }

    private static Ranges possiblyTakenKeys(Peer peer) {
        Transferring.Transfer transfer = peer.out.transfer;
        return transfer != null && transfer.mayBeComplete ? transfer.keys : Ranges.NONE;
    }

    private boolean doubtsAllKeys(long now) {
        boolean hasUnnoticedPause = now - timers.now > machine.longPause();
        boolean mayHaveExpired = hasUnresolvedAbsence || hasUnnoticedPause || !isListedAsRunning();
        // A group that goes on resets the keys, and accepts new writes for them.
        boolean groupGoesOn = !machine.leaving.isLastMember();
        // The positions of such a cleanup no longer say which entries are outdated.
        boolean hasOldCleanup = machine.keys.cleanups.stream().anyMatch(this::hasOtherPlacement);
        return mayHaveExpired || groupGoesOn || hasOldCleanup;
    }

    private boolean isListedAsRunning() {
        return machine.view.isCurrent() && machine.self().isRunning();
    }

    void noteAbsence() {
        hasUnresolvedAbsence = true;
        lastAbsentAt = timers.now;
    }

    /** Is part of each step. */
    void trackAbsence() {
        if (machine.keys.stored.isEmpty()) {
            hasUnresolvedAbsence = false;
        } else if (!isListedAsRunning()) {
            noteAbsence();
        } else if (hasUnresolvedAbsence && hasCaughtUp()) {
            hasUnresolvedAbsence = false;
        }
    }

    /**
     * Returns whether any successors have returned the member's keys. A leaving member accepts
     * none.
     */
    private boolean hasCaughtUp() {
        if (machine.leaving.isLeaving || timers.now < lastAbsentAt + timers.timeout) {
            return false;
        }
        return machine.status.isSettled() && !machine.hasPeer(RemainingKeys::isHandingOver);
    }

    private static boolean isHandingOver(Peer peer) {
        return peer.mayHaveKeys() && peer.version == Listing.Version.V2 && !peer.isAtRest;
    }
}
