// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.function.Predicate;
import regfast.Exclusive.Reason;

/**
 * Decides which peers a member need not ask about the keys of a crashed member.
 *
 * <p>With consistent hashing, a key moves between two members only if the points of one of them
 * change. So if this member owns a key, and neither it nor a peer has changed for a while, then the
 * peer has not owned the key in that time. It could have the key only from earlier, which its
 * metadata would show by now, or as a fallback receiver.
 *
 * <p>That reasoning fails if a watch has been stuck for longer. Two members then serve the key,
 * until a transfer between them reports the conflict. docs/reference/failures.md names this
 * exception.
 */
final class Steadiness {
    private final Machine machine;
    private final Timers timers;

    /** At this time the member's points last changed, or it may last have missed a move of keys. */
    long steadySince;

    Steadiness(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /**
     * Returns whether a peer is at rest, and neither it nor this member has changed lately. The
     * time includes a TTL, so that a peer that cannot publish its metadata is listed as failed
     * before it counts as steady.
     */
    boolean isSteadyWith(Peer peer) {
        long unchangedFor = timers.now - Math.max(steadySince, peer.pointsChangedAt);
        return peer.isInRing()
                && peer.isAtRest
                && unchangedFor >= machine.options.ttl() + timers.timeout;
    }

    /**
     * Restarts this member's steady time while a peer may choose a fallback receiver, which would
     * move keys without any change of the ring.
     */
    void checkSteadiness() {
        if (machine.hasPeer(this::mayChooseFallback)) {
            steadySince = timers.now;
        }
    }

    private boolean mayChooseFallback(Peer peer) {
        boolean isDraining = peer.mayHaveKeys() && !peer.isInRing() && !peer.isAtRest;
        return peer.version == Listing.Version.V2
                && isDraining
                && timers.now > peer.pointsChangedAt + timers.timeout / 2;
    }

    /** Returns whether all unclaimed keys are missing because of a crash. */
    boolean isRoundAfterCrash() {
        Recovery recovery = machine.recovery;
        Predicate<Recovery.MissingKeys> hasOtherReason =
                part -> part.reason != Reason.CRASH && part.keys.overlaps(recovery.unclaimedKeys);
        return recovery.missing.stream().noneMatch(hasOtherReason);
    }
}
