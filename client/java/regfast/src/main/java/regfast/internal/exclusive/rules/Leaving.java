// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import regfast.internal.exclusive.rules.Listing.State;
import regfast.internal.exclusive.rules.Listing.Version;
import regfast.internal.exclusive.rules.Problem.Cause;

/**
 * Decides when a member may leave. If the owners do not take its keys, it gives them all to a
 * fallback receiver, which passes them on later.
 */
final class Leaving {
    /** Bounds the attempts whose time counts as progress, so that leaving ends if they all fail. */
    private static final int MAX_LARGE_FAILURES = 3;

    private final Machine machine;
    private final Timers timers;

    boolean isLeaving;
    boolean hasLeft;
    long ringEmptySince;

    /** A peer last took a key or a part of a large value, or leaving began, at this time. */
    long lastProgressAt;

    /**
     * This is the time of the last progress before transfers began to fail. It is 0 again when a
     * peer takes an entry.
     */
    long failingSince;

    private long lastFailureAt;

    /**
     * This peer gets all keys, whatever the ring says. It is null while they go to their owners.
     */
    Peer fallbackReceiver;

    private long fallbackChosenAt;

    Leaving(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    boolean follow(long now, boolean isHealthy, boolean isLeavingNow) {
        if (isHealthy == machine.joining.isHealthy && isLeavingNow == isLeaving) {
            return false;
        }
        if (isLeavingNow && !isLeaving) {
            lastProgressAt = now;
            for (Peer peer : machine.peers) {
                peer.out.nextOfferAt = 0;
            }
        }
        machine.joining.isHealthy = isHealthy;
        isLeaving = isLeavingNow;
        return true;
    }

    /**
     * Returns whether a peer may need this member as its fallback receiver, but cannot see it in
     * the list of members. This member then makes itself known by offers.
     */
    boolean isStandbyFor(Peer peer) {
        boolean hasSameId = peer.name.id().equals(machine.options.self().id());
        boolean peerMayBeLast = hasSameId || !machine.view.hasRing() || !machine.view.isCurrent();
        if (!peerMayBeLast || !peer.isRunning() || peer.address.equals(machine.ownAddress())) {
            return false;
        }
        return machine.joining.hasJoined && !machine.self().isRunning();
    }

    /**
     * Returns the peers that could store this member's keys. Joiners come last, because they may be
     * broken.
     */
    private List<Peer> fallbackCandidates() {
        List<Peer> candidates = new ArrayList<>();
        for (Peer peer : machine.peers) {
            if (peer.version == Version.V2 && !peer.isLeaving && mayBeAlive(peer)) {
                candidates.add(peer);
            }
        }
        candidates.sort(Comparator.comparing(peer -> peer.isJoining));
        return candidates;
    }

    private boolean mayBeAlive(Peer peer) {
        boolean hasOfferedLately = timers.now < peer.in.lastOfferAt + timers.timeout;
        boolean isStandby = peer.in.isStandby && peer.state != State.LEFT && hasOfferedLately;
        // A registry that has restarted may not list the peer yet.
        boolean hasVanished =
                peer.wasRunning && !machine.view.members().containsKey(peer.name.id());
        return peer.isRunning() || isStandby || hasVanished;
    }

    /** Tries each candidate in turn, and then the owners again. */
    void chooseFallbackReceiver() {
        if (!isLeaving) {
            return;
        }
        boolean isSendingToOwners = fallbackReceiver == null && machine.view.hasRing();
        if (isSendingToOwners && !timers.isDue(lastProgressAt + timers.timeout)) {
            return;
        }
        // Among the choices, null stands for the owners.
        List<Peer> choices = fallbackCandidates();
        if (machine.view.hasRing() || choices.isEmpty()) {
            choices.add(null);
        }
        int current = choices.indexOf(fallbackReceiver);
        long nextChoiceAt = Math.max(lastProgressAt, fallbackChosenAt) + timers.silenceTimeout;
        if (current >= 0 && !timers.isDue(nextChoiceAt)) {
            return;
        }
        fallbackReceiver = choices.get((current + 1) % choices.size());
        fallbackChosenAt = timers.now;
        if (fallbackReceiver != null) {
            fallbackReceiver.out.nextOfferAt = 0;
        }
    }

    /** Counts the time of a large transfer as progress, because no smaller one could replace it. */
    void noteArrivingEntries(Peer peer) {
        if (peer.out.isSendingLargeValues() && peer.out.failureCount < MAX_LARGE_FAILURES) {
            lastProgressAt = timers.now;
        }
    }

    /** Ignores a failure that a fallback receiver may avoid, until one has been tried. */
    void noteFailedTransfer(Cause cause) {
        boolean mayFallbackHelp = cause != Cause.PACK_FAILS && fallbackChosenAt == 0;
        if (!isLeaving || mayFallbackHelp) {
            return;
        }
        if (failingSince == 0) {
            failingSince = lastProgressAt;
        }
        lastFailureAt = timers.now;
    }

    /**
     * Also bounds the time of failures, because the halving of failed batches keeps yielding ranges
     * without entries, which a peer takes.
     */
    boolean hasGivenUp() {
        long limit = Machine.GIVE_UP_TIMEOUTS * timers.timeout;
        boolean keepsFailing = failingSince != 0 && lastFailureAt >= failingSince + limit;
        return isLeaving && (keepsFailing || timers.isDue(lastProgressAt + limit));
    }

    /** Returns whether the group ends with this member, because all others are leaving too. */
    boolean isLastMember() {
        // Plain and incompatible members cannot take the keys, but the group goes on.
        boolean hasIncompatibleMember =
                machine.hasPeer(peer -> peer.version == Version.UNKNOWN && peer.isRunning());
        boolean hasPlainOwner = !machine.joining.otherOwners(Version.NONE).isEmpty();
        return fallbackCandidates().isEmpty() && !hasPlainOwner && !hasIncompatibleMember;
    }

    /**
     * Returns whether a standby may still make itself known. The list hides one behind each member
     * with its id, even if that member is leaving too.
     */
    private boolean awaitsStandbys() {
        return isLeaving
                && machine.hasPeer(Peer::mayHaveKeys)
                && timers.now < ringEmptySince + timers.silenceTimeout;
    }

    private boolean isWithdrawing(Peer peer) {
        return machine.offering.mustWithdraw(peer) && !machine.status.isSilent(peer);
    }

    /** Returns whether the member could leave now without harm to any key. */
    boolean canLeave() {
        if (hasLeft) {
            return true;
        }
        if (machine.status.hasKeysInTransit()) {
            return false;
        }
        if (isLeaving && machine.hasPeer(this::isWithdrawing)) {
            return false;
        }
        boolean endsGroup = !machine.view.hasRing() && isLastMember() && !awaitsStandbys();
        return machine.keys.stored.isEmpty() || endsGroup;
    }

    boolean leave() {
        machine.abandonExchanges();
        Ranges stored = machine.keys.stored;
        // A stale ring may lack members that have joined since.
        boolean hasStaleRing = !machine.view.isCurrent() && machine.view.hasRing();
        boolean endsGroup = isLastMember() && !hasStaleRing;
        if (!endsGroup) {
            machine.status.reportLoss(stored, Event.LOST_BY_LEAVING, null);
        } else if (!stored.isEmpty() && !machine.options.isStateless()) {
            machine.host.log(Event.GROUP_ENDED, null, stored);
        }
        machine.keys.removeLabels(Ranges.ALL);
        machine.keys.updateServedKeys();
        hasLeft = true;
        return machine.status.lastLoss != null;
    }
}
