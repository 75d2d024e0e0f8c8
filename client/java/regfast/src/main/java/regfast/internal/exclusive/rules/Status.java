// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.math.BigDecimal;
import java.util.Optional;
import regfast.HandoverStats;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Listing.Version;
import regfast.internal.exclusive.rules.Problem.Cause;
import regfast.internal.lifecycle.Transfers;

/** Tells the lifecycle, the application and the operator how the handover is doing. */
public final class Status {
    /** This is the status of a member that neither stores nor expects keys. */
    private static final String STATUS_EMPTY = "empty";

    private final Machine machine;
    private final Timers timers;

    // HandoverStats describes these counters.
    long sent;
    long received;
    long resets;
    long conflicts;
    long messagesFailed;
    private long failed;
    private long refused;

    private Problem problem = Problem.NONE;

    /** This follows the problem, but is not cleared while the member is leaving. */
    private Problem lastProblem = Problem.NONE;

    /** This is null unless keys were lost since the member last served exactly its own keys. */
    Event lastLoss;

    private Problem installProblem = Problem.NONE;
    private long lastInstallErrorAt;
    boolean hasReceivedMessage;
    boolean isReady;

    Status(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    public HandoverStats stats() {
        return new HandoverStats(
                sent, received, failed, resets, refused, conflicts, messagesFailed);
    }

    /** Counts a message that got the reply DENIED or INVALID. */
    public void refused() {
        refused++;
        messagesFailed++;
    }

    /** Returns what the last step has found. */
    public Problem problem() {
        return problem;
    }

    /** Explains why a member has left with keys. The result may be {@link Problem#NONE}. */
    public Problem lastProblem() {
        return lastProblem;
    }

    /** Reports keys that the caller drops although nobody has taken them. The peer may be null. */
    void reportLoss(Ranges keys, Event event, Peer peer) {
        // A member without entries fails too if its work goes on beside that of the next owner.
        boolean abandonsWork = machine.leaving.isLeaving && !machine.host.busy(keys).isEmpty();
        boolean losesEntries = !keys.isEmpty() && !machine.options.isStateless();
        if (losesEntries || abandonsWork) {
            lastLoss = event;
            failed++;
            machine.host.log(event, peer, keys);
        }
    }

    void reportInstallError(Arrival arrival) {
        messagesFailed++;
        lastInstallErrorAt = timers.now;
        if (!installProblem.exists()) {
            installProblem = Problem.of(Cause.INSTALL_FAILS, arrival.sender.name.id());
        }
        if (arrival.kind == Kind.SAMPLE) {
            machine.joining.delayNextSample();
        }
    }

    /**
     * Names another peer only with another cause, so that the metadata does not change with each
     * attempt.
     */
    void reportMissingSample(Peer peer) {
        Cause cause = Cause.INTERRUPTED;
        if (!machine.joining.hasSampleBegun && isSilent(peer)) {
            cause = whySilent(peer);
        }
        if (cause != machine.joining.trialProblem.cause()) {
            machine.joining.trialProblem = Problem.of(cause, peer.name.id());
        }
    }

    boolean isSilent(Peer peer) {
        return timers.now >= peer.out.silentSince + timers.silenceTimeout;
    }

    /**
     * Returns the most likely cause. A firewall usually drops packets, and does so from the start.
     */
    private Cause whySilent(Peer peer) {
        Outbound out = peer.out;
        boolean isOfferOverdue =
                out.offerMessage != null && timers.now - out.lastOfferAt >= timers.retryInterval;
        boolean isSlow = isOfferOverdue || out.lastOfferLatency >= timers.retryInterval;
        if (out.lastOfferReply == Reply.DENIED) {
            return Cause.WRONG_SECRET;
        }
        if (isSlow && peer.hasSentMessage) {
            return Cause.UNRESPONSIVE;
        }
        if (out.lastOfferReply == Reply.RETRY) {
            return Cause.DECLINED;
        }
        if (out.lastOfferReply == Reply.OK) {
            return hasReceivedMessage ? Cause.UNANSWERED : Cause.NEVER_REACHED;
        }
        return isSlow ? Cause.UNREACHABLE : Cause.SEND_FAILS;
    }

    /** Updates the member's readiness and its problem. */
    void diagnose() {
        forgetSolvedProblems();
        Listing self = machine.self();
        boolean hasWeight = self.isRunning() && self.isHealthy() && !self.isJoining();
        if (!isReady && hasWeight) {
            isReady = machine.keys.served.ranges().covers(machine.owned);
        }
        problem = findProblem();
        if (problem.exists() || !machine.leaving.isLeaving) {
            lastProblem = problem;
        }
    }

    private void forgetSolvedProblems() {
        for (Peer peer : machine.peers) {
            if (!peer.out.isMovingKeys()) {
                peer.out.lastFailure = null;
                peer.out.stuckSince = timers.now;
            }
        }
        boolean isInstallStillFailing =
                timers.now < lastInstallErrorAt + timers.timeout && hasKeysInTransit();
        if (machine.joining.hasJoined && !isInstallStillFailing) {
            installProblem = Problem.NONE;
        }
        boolean staysInRing = !machine.owned.isEmpty() && !machine.leaving.isLeaving;
        if (lastLoss != null && staysInRing && isSettled()) {
            lastLoss = null;
        }
    }

    private boolean isSlowCleanup(Cleanup cleanup) {
        return cleanup.isStarted && timers.now > cleanup.startedAt + timers.timeout;
    }

    private boolean isSlowArrival(Arrival arrival) {
        return !arrival.isReading && timers.now > arrival.lastProgressAt + timers.timeout;
    }

    /** Returns the most serious problem. */
    private Problem findProblem() {
        if (lastLoss != null) {
            return Problem.ofLoss(lastLoss);
        }
        boolean isBlocked =
                machine.keys.cleanups.stream().anyMatch(this::isSlowCleanup)
                        || machine.receiving.arrivals.stream().anyMatch(this::isSlowArrival);
        if (isBlocked) {
            return Problem.of(Cause.BLOCKED, "");
        }
        if (installProblem.exists()) {
            return installProblem;
        }
        if (machine.joining.isOnTrial) {
            return machine.joining.trialProblem;
        }
        for (Peer peer : machine.peers) {
            Cause cause = whyStuck(peer);
            if (cause != null) {
                return Problem.of(cause, peer.name.id());
            }
        }
        return Problem.NONE;
    }

    /** Returns null unless keys or a question have waited too long for a peer. */
    private Cause whyStuck(Peer peer) {
        Outbound out = peer.out;
        if (!out.isMovingKeys() && !out.question.isOpen()) {
            return null;
        }
        if (isSilent(peer)) {
            return whySilent(peer);
        }
        if (timers.now < out.stuckSince + timers.silenceTimeout) {
            return null;
        }
        if (peer.version == Version.UNKNOWN) {
            return Cause.INCOMPATIBLE;
        }
        if (peer.version == Version.NONE) {
            return Cause.PLAIN_OWNER;
        }
        if (out.lastFailure != null) {
            return out.lastFailure;
        }
        if (out.transfer != null || out.isDraining) {
            // The batch is slow, but nothing has failed.
            return null;
        }
        if (!out.hasAccepted) {
            return Cause.DECLINED;
        }
        return out.stoppedKeys.covers(out.pendingKeys) ? Cause.KEYS_ARE_BUSY : null;
    }

    /**
     * Returns nothing from when the member has bootstrapped its group or has served all its keys,
     * until it has left.
     */
    public Optional<String> whyNotReady() {
        if (machine.leaving.hasLeft) {
            return Optional.of("it has left its group");
        }
        if (isReady) {
            return Optional.empty();
        }
        if (problem.exists()) {
            return Optional.of(problem.text());
        }
        if (machine.joining.hasJoined) {
            return Optional.of("it is waiting for its keys");
        }
        return Optional.of("it has not joined its group yet");
    }

    /** Answers the questions of the member's lifecycle. */
    public Transfers transfers() {
        boolean hasKeys = !machine.leaving.canLeave();
        boolean mayStillHandOver =
                !machine.leaving.hasGivenUp() || !machine.transferring.sendingKeys().isEmpty();
        return new Transfers(
                /* hasCopies= */ false,
                machine.joining.hasJoined || machine.joining.isOnTrial,
                machine.joining.isOnTrial,
                hasKeys,
                /* isTrying= */ hasKeys && mayStillHandOver,
                status(),
                problem.text());
    }

    /** Returns whether keys are on their way to or from the member. */
    boolean hasKeysInTransit() {
        return machine.hasPeer(this::hasKeysInTransitWith);
    }

    private boolean hasKeysInTransitWith(Peer peer) {
        // The keys of a sender that cannot learn the outcome of its transfer end up in doubt.
        boolean mayNeedOutcome = timers.now < peer.in.lingerUntil && !peer.hasDeparted();
        boolean isReceiving = peer.in.arrival != null && peer.in.arrival.kind == Kind.TRANSFER;
        return mayNeedOutcome
                || isReceiving
                || !peer.in.expectedKeys.isEmpty()
                || peer.out.transfer != null;
    }

    /** Returns whether the member serves exactly the keys that it owns, and none are moving. */
    public boolean isSettled() {
        return !hasKeysInTransit()
                && machine.keys.stored.equals(machine.owned)
                && machine.keys.served.ranges().equals(machine.owned);
    }

    /**
     * Returns whether a member's published status, which may be null, shows nothing to hand over.
     */
    public static boolean isAtRest(String status) {
        return "0".equals(status) || STATUS_EMPTY.equals(status);
    }

    /**
     * Returns the share of all keys that the member has still to hand over, rounded up to four
     * decimals.
     */
    private String status() {
        if (machine.keys.stored.isEmpty() && !hasKeysInTransit()) {
            return STATUS_EMPTY;
        }
        Ranges owed = machine.keys.stored.minus(machine.owned);
        double share = owed.union(machine.transferring.sendingKeys()).share();
        BigDecimal rounded = BigDecimal.valueOf((long) Math.ceil(share * 1e4), 4);
        return rounded.stripTrailingZeros().toPlainString();
    }
}
