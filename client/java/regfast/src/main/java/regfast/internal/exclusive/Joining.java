// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.Listing.Version;
import regfast.internal.exclusive.Problem.Cause;

/** Lets a member take its first weight after it has founded its group, or passed a trial. */
final class Joining {
    /** Lets members that start together see each other. */
    private static final long FOUNDING_DELAY = TimeUnit.SECONDS.toNanos(1);

    /** Lets running members register again. */
    private static final long RETURN_DELAY = TimeUnit.SECONDS.toNanos(3);

    /** So many show that the group has no entries to try. */
    private static final int EMPTY_SAMPLES = 3;

    private final Machine machine;
    private final Timers timers;
    private final Set<Peer> emptyOwners = new HashSet<>();
    private long foundIn = FOUNDING_DELAY;
    private boolean isFounder;
    private long turn;
    private long turnPause;
    private long turnEnd;

    boolean isHealthy; // by the application's own check
    boolean hasJoined; // the member may take its weight
    long foundAt; // 0 unless the member is listed as healthy in a current view
    boolean isOnTrial;
    Peer sampler; // that is asked for a sample, or null
    boolean hasSample; // one has begun to arrive in this turn

    Joining(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /** Reports that a registry cannot tell yet whether the group has members. */
    void expectReturns() {
        foundIn = RETURN_DELAY;
    }

    void join() {
        isOnTrial = false;
        boolean isJoining = !hasJoined && !isFounder && !machine.leaving.isLeaving;
        if (isJoining && machine.hasPeer(Peer::mayHaveKeys)) {
            foundAt = 0;
            hasJoined = continueTrial();
            isOnTrial = !hasJoined;
        } else if (isJoining) {
            found();
        }
        if (!isOnTrial) {
            sampler = null;
        }
    }

    private void found() {
        Predicate<Listing> isCandidate = listed -> listed.isRunning() && listed.isHealthy();
        if (!machine.view.isCurrent()
                || !isCandidate.test(machine.self())
                || machine.status.isBusy()) {
            foundAt = 0;
            return;
        }
        if (foundAt == 0) {
            foundAt = timers.now + foundIn;
        }
        Listing least =
                machine.view.members().values().stream()
                        .filter(isCandidate)
                        .findFirst()
                        .orElseThrow();
        if (timers.isDue(foundAt) && least.name().equals(machine.options.self())) {
            isFounder = true;
            machine.holding.reset(Ranges.ALL, Reason.NEW_GROUP);
        }
    }

    /** Returns the members of the ring that have a version, and run at other addresses. */
    List<Peer> owners(Version version) {
        List<Peer> owners = new ArrayList<>();
        for (Listing member : machine.view.ring().members()) {
            Peer peer = machine.byName.get(member.name());
            if (peer != null
                    && peer.version == version
                    && !peer.address.equals(machine.address())) {
                owners.add(peer);
            }
        }
        return owners;
    }

    /** Asks the owners for a sample in turn. It reports whether none is left to ask. */
    private boolean continueTrial() {
        // A member of version 1 cannot hand its keys over, so this member would reset them.
        for (Peer peer : machine.peers) {
            boolean isOldHolder = peer.version == Version.V1 && peer.mayHaveKeys();
            if (isOldHolder && !peer.address.equals(machine.address())) {
                sampler = null;
                machine.status.trialProblem = Problem.of(Cause.OLD_VERSION, peer.name.id());
                return false;
            }
        }
        List<Peer> owners = owners(Version.V2);
        owners.removeAll(emptyOwners);
        if (owners.isEmpty() || emptyOwners.size() >= EMPTY_SAMPLES) {
            return true;
        }
        if (!isHealthy || machine.address().isEmpty()) { // its server may not be running yet
            sampler = null;
            return false;
        }
        if (owners.contains(sampler)) {
            if (sampler.in.arrival != null || !timers.isDue(turnEnd)) {
                return false;
            }
            machine.status.noteFailedTurn(sampler);
        }
        turn++;
        // The random start keeps members that join together from all asking one owner.
        long index = Long.remainderUnsigned(machine.options.firstNonce() + turn, owners.size());
        sampler = owners.get((int) index);
        sampler.out.offerAt = 0;
        hasSample = false;
        turnEnd = timers.now + timers.window;
        return false;
    }

    /** Waits longer after each sample that fails to install, because packing one may be costly. */
    void prolongTurn() {
        turnPause = Math.min(turnPause + timers.window, Leaving.GIVE_UP_AFTER * timers.limit);
        turnEnd = timers.now + turnPause;
    }

    void takeSample(Peer peer, boolean hasEntries) {
        if (hasEntries) {
            hasJoined = true;
        } else {
            emptyOwners.add(peer);
        }
    }
}
