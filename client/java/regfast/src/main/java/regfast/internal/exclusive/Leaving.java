// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import regfast.internal.exclusive.Listing.State;
import regfast.internal.exclusive.Listing.Version;

/** Finds a receiver for the keys of a member that leaves. */
final class Leaving {
    static final int GIVE_UP_AFTER = 3; // times the limit, without a taken key

    private final Machine machine;
    private final Timers timers;

    boolean isLeaving;
    boolean hasLeft;
    long takenAt; // when a key was last taken, or leaving began
    long emptySince; // of the ring
    Peer heir; // gets all keys, whatever the ring says; null while their owners do
    private long heirAt; // when it was chosen

    Leaving(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /**
     * Reports whether the application is healthy, and whether the member has given up its weight to
     * leave. It returns true if that is news, for which a step is due.
     */
    boolean follow(long now, boolean isHealthy, boolean isHandingOver) {
        if (isHealthy == machine.joining.isHealthy && isHandingOver == isLeaving) {
            return false;
        }
        if (isHandingOver && !isLeaving) {
            takenAt = now;
            for (Peer peer : machine.peers) {
                peer.out.offerAt = 0;
            }
        }
        machine.joining.isHealthy = isHealthy;
        isLeaving = isHandingOver;
        return true;
    }

    /** Reports whether a peer may need this member as its heir, and knows it only by its offers. */
    boolean standsBy(Peer peer) {
        boolean mayBeLast =
                peer.name.id().equals(machine.options.self().id())
                        || !hasRing()
                        || !machine.view.isCurrent();
        return mayBeLast
                && machine.joining.hasJoined
                && peer.isRunning()
                && !peer.address.equals(machine.address())
                && !machine.self().isRunning();
    }

    private boolean hasRing() {
        return !machine.view.ring().isEmpty();
    }

    private boolean mayInherit(Peer peer) {
        boolean isStandby =
                peer.in.isStandby
                        && peer.state != State.LEFT
                        && timers.now < peer.in.offeredAt + timers.limit;
        // A registry that has restarted may not list it yet.
        boolean hasVanished =
                peer.wasRunning && !machine.view.members().containsKey(peer.name.id());
        return peer.version == Version.V2
                && !peer.isLeaving
                && (peer.isRunning() || isStandby || hasVanished);
    }

    /** Tries each candidate in turn, and then the owners again. */
    void chooseHeir() {
        if (!isLeaving || (heir == null && hasRing() && !timers.isDue(takenAt + timers.limit))) {
            return;
        }
        List<Peer> heirs = new ArrayList<>(machine.peers);
        heirs.removeIf(peer -> !mayInherit(peer));
        heirs.sort(Comparator.comparing(peer -> peer.isJoining)); // a joiner may be broken
        if (hasRing() || heirs.isEmpty()) {
            heirs.add(null);
        }
        int index = heirs.indexOf(heir);
        if (index >= 0 && !timers.isDue(Math.max(takenAt, heirAt) + timers.window)) {
            return;
        }
        heir = heirs.get((index + 1) % heirs.size());
        heirAt = timers.now;
        if (heir != null) {
            heir.out.offerAt = 0;
        }
    }

    boolean hasGivenUp() {
        return isLeaving && timers.isDue(takenAt + GIVE_UP_AFTER * timers.limit);
    }

    /** Reports whether the group ends with this member, because all others are leaving too. */
    boolean isLast() {
        // Members of version 1 and plain members cannot take the keys, but the group goes on.
        boolean hasOldMember =
                machine.hasPeer(peer -> peer.version == Version.V1 && peer.isRunning());
        boolean hasPlainOwner = !machine.joining.owners(Version.NONE).isEmpty();
        return !machine.hasPeer(this::mayInherit) && !hasOldMember && !hasPlainOwner;
    }

    /** Members that leave too may hide standbys, whose offers are still on their way. */
    private boolean awaitsStandbys() {
        return isLeaving
                && machine.hasPeer(Peer::mayHaveKeys)
                && timers.now < emptySince + timers.window;
    }

    private boolean isWithdrawing(Peer peer) {
        return machine.offering.mustWithdraw(peer)
                && timers.now < peer.out.silentSince + timers.window;
    }

    /** Reports whether no keys count any more. */
    boolean canLeave() {
        if (hasLeft) {
            return true;
        }
        if (machine.status.isBusy() || (isLeaving && machine.hasPeer(this::isWithdrawing))) {
            return false;
        }
        return machine.holding.kept.isEmpty() || (!hasRing() && isLast() && !awaitsStandbys());
    }

    /**
     * Ends the member. It admits no request, and takes no message from now on. It reports whether
     * state was lost, other than by the end of the group.
     */
    boolean leave() {
        machine.abandon();
        Ranges kept = machine.holding.kept;
        // A stale view may lack members that have joined since.
        boolean hasEnded = isLast() && (machine.view.isCurrent() || !hasRing());
        if (!hasEnded) {
            machine.status.lose(kept, Event.LOST_BY_LEAVING, null);
        } else if (!kept.isEmpty() && !machine.options.isStateless()) {
            machine.host.log(Event.GROUP_ENDED, null, kept);
        }
        machine.holding.forget(Ranges.ALL);
        machine.holding.admit();
        hasLeft = true;
        return machine.status.loss != null;
    }
}
