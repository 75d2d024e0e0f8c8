// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.rules.Listing.Version;
import regfast.internal.exclusive.rules.Machine.Phase;
import regfast.internal.exclusive.rules.Problem.Cause;

/**
 * Decides when a member may take its first weight. The first member bootstraps the group, by
 * resetting all keys. Each later one must pass a trial, in which it installs a sample of another
 * member's entries.
 */
final class Joining {
    /** This delay lets members that start together see each other. */
    private static final long USUAL_BOOTSTRAP_DELAY = TimeUnit.SECONDS.toNanos(1);

    /** This delay lets running members register again with a registry that has just started. */
    private static final long LONG_BOOTSTRAP_DELAY = TimeUnit.SECONDS.toNanos(3);

    /** This many empty samples show that the group has no entries to try. */
    private static final int ENOUGH_EMPTY_SAMPLES = 3;

    private final Machine machine;
    private final Timers timers;

    /** This is the result of the application's own check. */
    boolean isHealthy;

    /** Says that the member may take its weight. */
    boolean hasJoined;

    /** The time is 0 unless the member is listed as healthy in a current view. */
    long bootstrapAt;

    private long bootstrapDelay = USUAL_BOOTSTRAP_DELAY;
    boolean isFirstMember;

    boolean isOnTrial;
    Problem trialProblem = Problem.NONE;

    /** This is the peer that is asked for a sample in the present attempt, or null. */
    Peer sampleSource;

    boolean hasSampleBegun;
    private long sampleAttempts;
    private long sampleDeadline;
    private long sampleBackoff;

    /** These peers have sent a sample without entries. */
    private final Set<Peer> emptySources = new HashSet<>();

    Joining(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    void expectReturns() {
        bootstrapDelay = LONG_BOOTSTRAP_DELAY;
    }

    void join() {
        if (machine.phase().isAfter(Phase.ON_TRIAL)) {
            endTrial();
            return;
        }
        boolean groupExists = machine.hasPeer(Peer::mayHaveKeys);
        if (!groupExists) {
            endTrial();
            bootstrapGroup();
            return;
        }
        bootstrapAt = 0;
        isOnTrial = true;
        continueTrial();
    }

    private void endTrial() {
        isOnTrial = false;
        sampleSource = null;
    }

    /** Resets all keys after the delay, if this member is the healthy one with the least id. */
    private void bootstrapGroup() {
        Predicate<Listing> isCandidate = listed -> listed.isRunning() && listed.isHealthy();
        boolean isListedAsHealthy = machine.view.isCurrent() && isCandidate.test(machine.self());
        if (!isListedAsHealthy || machine.status.hasKeysInTransit()) {
            bootstrapAt = 0;
            return;
        }
        if (bootstrapAt == 0) {
            bootstrapAt = timers.now + bootstrapDelay;
        }
        Collection<Listing> members = machine.view.members().values();
        Listing firstCandidate = members.stream().filter(isCandidate).findFirst().orElseThrow();
        if (timers.isDue(bootstrapAt) && firstCandidate.name().equals(machine.options.self())) {
            isFirstMember = true;
            machine.keys.reset(Ranges.ALL, Reason.NEW_GROUP);
        }
    }

    /**
     * Returns the members of the ring that have a version, and run at other addresses than this
     * member.
     */
    List<Peer> otherOwners(Version version) {
        List<Peer> owners = new ArrayList<>();
        for (Listing member : machine.view.ring().members()) {
            Peer peer = machine.peersByName.get(member.name());
            if (peer != null && peer.version == version && hasOtherAddress(peer)) {
                owners.add(peer);
            }
        }
        return owners;
    }

    private boolean hasOtherAddress(Peer peer) {
        return !peer.address.equals(machine.ownAddress());
    }

    /** Asks the owners for a sample in turn. The member also passes if they have no entries. */
    private void continueTrial() {
        // A member with an unknown version cannot hand its keys over, so this one would reset them.
        for (Peer peer : machine.peers) {
            if (peer.version == Version.UNKNOWN && peer.mayHaveKeys() && hasOtherAddress(peer)) {
                sampleSource = null;
                trialProblem = Problem.of(Cause.INCOMPATIBLE, peer.name.id());
                return;
            }
        }
        List<Peer> sources = otherOwners(Version.V2);
        sources.removeAll(emptySources);
        if (sources.isEmpty() || emptySources.size() >= ENOUGH_EMPTY_SAMPLES) {
            hasJoined = true;
            endTrial();
            return;
        }
        // The server that would receive the sample may not be running yet.
        if (!isHealthy || machine.ownAddress().isEmpty()) {
            sampleSource = null;
            return;
        }
        if (sources.contains(sampleSource)) {
            if (sampleSource.in.arrival != null || !timers.isDue(sampleDeadline)) {
                return;
            }
            machine.status.reportMissingSample(sampleSource);
        }
        askForSample(sources);
    }

    private void askForSample(List<Peer> sources) {
        sampleAttempts++;
        // The random start keeps members that join together from all asking one owner.
        long turn = machine.options.firstNonce() + sampleAttempts;
        sampleSource = sources.get((int) Long.remainderUnsigned(turn, sources.size()));
        sampleSource.out.nextOfferAt = 0;
        hasSampleBegun = false;
        sampleDeadline = timers.now + timers.silenceTimeout;
    }

    /** Waits longer after each sample that fails to install, because packing one may be costly. */
    void delayNextSample() {
        long longest = Machine.GIVE_UP_TIMEOUTS * timers.timeout;
        sampleBackoff = Math.min(sampleBackoff + timers.silenceTimeout, longest);
        sampleDeadline = timers.now + sampleBackoff;
    }

    /** Follows a sample that was installed without an error. */
    void handleSample(Peer peer, boolean hasEntries) {
        if (hasEntries) {
            hasJoined = true;
        } else {
            emptySources.add(peer);
        }
    }
}
