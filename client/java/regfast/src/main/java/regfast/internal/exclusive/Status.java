// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.math.BigDecimal;
import java.util.Optional;
import regfast.HandoverStats;
import regfast.internal.exclusive.Listing.Version;
import regfast.internal.exclusive.Problem.Cause;
import regfast.internal.exclusive.Ticket.Kind;
import regfast.internal.lifecycle.Transfers;

/** Tells the lifecycle, the application and the operator how the handover is doing. */
final class Status {
    private final Machine machine;
    private final Timers timers;
    private Problem installProblem = Problem.NONE;
    private long installErrorAt;
    private long failed;
    private long refused;

    long sent;
    long received;
    long resets;
    long conflicts;
    long messagesFailed;

    Problem problem = Problem.NONE; // that the last step has found
    Problem lastProblem = Problem.NONE; // since the member began to leave
    Problem trialProblem = Problem.NONE;
    Event loss; // the last one since the member has had exactly its own keys, or null
    boolean isReady;

    Status(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    HandoverStats stats() {
        return new HandoverStats(
                sent, received, failed, resets, refused, conflicts, messagesFailed);
    }

    /** Counts a message that got the reply DENIED or INVALID. */
    void refused() {
        refused++;
        messagesFailed++;
    }

    /** Reports keys that the caller drops although nobody has taken them. */
    void lose(Ranges keys, Event event, Peer peer) {
        // A member without entries fails too if its work goes on beside that of the next owner.
        boolean abandonsWork = machine.leaving.isLeaving && !machine.host.busy(keys).isEmpty();
        if (!keys.isEmpty() && (!machine.options.isStateless() || abandonsWork)) {
            loss = event;
            failed++;
            machine.host.log(event, peer, keys);
        }
    }

    void noteInstallation(Arrival arrival) {
        if (!arrival.hasInstallError) {
            return;
        }
        messagesFailed++;
        installErrorAt = timers.now;
        if (!installProblem.exists()) {
            installProblem = Problem.of(Cause.INSTALL_FAILS, arrival.sender.name.id());
        }
        if (arrival.kind == Kind.SAMPLE) {
            machine.joining.prolongTurn();
        }
    }

    /** Keeps the peer while the cause is the same, so that the metadata changes rarely. */
    void noteFailedTurn(Peer peer) {
        Cause cause = Cause.INTERRUPTED;
        if (!machine.joining.hasSample && timers.now >= peer.out.silentSince + timers.window) {
            cause = whySilent(peer.out);
        }
        if (cause != trialProblem.cause()) {
            trialProblem = Problem.of(cause, peer.name.id());
        }
    }

    private static Cause whySilent(Outbound out) {
        if (out.reply == null) {
            return Cause.UNREACHABLE;
        }
        return switch (out.reply) {
            case OK -> Cause.UNANSWERED;
            case DENIED -> Cause.WRONG_SECRET;
            case RETRY -> Cause.DECLINED;
            case GONE, INVALID -> Cause.UNREACHABLE;
        };
    }

    void diagnose() {
        for (Peer peer : machine.peers) {
            if (!peer.out.hasKeys()) {
                peer.out.obstacle = null;
                peer.out.stuckSince = timers.now;
            }
        }
        if (machine.joining.hasJoined
                && (timers.now >= installErrorAt + timers.limit || !isBusy())) {
            installProblem = Problem.NONE;
        }
        if (loss != null && !machine.owned.isEmpty() && !machine.leaving.isLeaving && isSettled()) {
            loss = null;
        }
        Listing self = machine.self();
        if (!isReady && self.isRunning() && self.isHealthy() && !self.isJoining()) {
            isReady = machine.holding.admitted.ranges().covers(machine.owned);
        }
        problem = findProblem();
        if (problem.exists() || !machine.leaving.isLeaving) {
            lastProblem = problem;
        }
    }

    private boolean isBlocked() {
        long since = timers.now - timers.limit;
        return machine.holding.cleanups.stream().anyMatch(c -> c.isStarted && c.startedAt < since)
                || machine.receiving.arrivals.stream()
                        .anyMatch(a -> !a.isReading && a.progressAt < since);
    }

    private Problem findProblem() {
        if (loss != null) {
            return Problem.ofLoss(loss);
        }
        if (isBlocked()) {
            return Problem.of(Cause.BLOCKED, "");
        }
        if (installProblem.exists()) {
            return installProblem;
        }
        if (machine.joining.isOnTrial) {
            return trialProblem;
        }
        for (Peer peer : machine.peers) {
            Cause cause = whyStuck(peer);
            if (cause != null) {
                return Problem.of(cause, peer.name.id());
            }
        }
        return Problem.NONE;
    }

    /** Returns null if nothing is stuck. */
    private Cause whyStuck(Peer peer) {
        Outbound out = peer.out;
        if (!out.hasKeys() && !out.question.isOpen()) {
            return null;
        }
        if (timers.now >= out.silentSince + timers.window) {
            return whySilent(out);
        }
        if (timers.now < out.stuckSince + timers.window) {
            return null;
        }
        if (peer.version == Version.V1) {
            return Cause.OLD_VERSION;
        }
        if (out.obstacle != null || out.transfer != null || out.isGathering) {
            return out.obstacle;
        }
        if (!out.isAccepted) {
            return Cause.DECLINED;
        }
        return out.stopped.covers(out.keys) ? Cause.KEYS_ARE_BUSY : null;
    }

    /**
     * Is empty from when the member has founded its group or has served all its keys, until it has
     * left.
     */
    Optional<String> whyNotReady() {
        if (machine.leaving.hasLeft) {
            return Optional.of("it has left its group");
        }
        if (isReady) {
            return Optional.empty();
        }
        if (problem.exists()) {
            return Optional.of(problem.text());
        }
        return Optional.of(
                machine.joining.hasJoined
                        ? "it is waiting for its keys"
                        : "it has not joined its group yet");
    }

    /** Answers the lifecycle. */
    Transfers transfers() {
        boolean hasKeys = !machine.leaving.canLeave();
        return new Transfers(
                /* hasCopies= */ false,
                machine.joining.hasJoined || machine.joining.isOnTrial,
                machine.joining.isOnTrial,
                hasKeys,
                hasKeys && (!machine.leaving.hasGivenUp() || !machine.giving.sending().isEmpty()),
                progress(),
                problem.text());
    }

    /** Reports whether keys are on their way to or from the member. */
    boolean isBusy() {
        return machine.hasPeer(this::isBusyWith);
    }

    private boolean isBusyWith(Peer peer) {
        // Without the outcome, its keys would become spares.
        boolean isNeeded = timers.now < peer.in.neededUntil && !peer.hasDeparted();
        return isNeeded
                || !peer.in.expected.isEmpty()
                || peer.in.isReceiving(Kind.TRANSFER)
                || peer.out.transfer != null;
    }

    /** Reports whether the member serves exactly the keys that it owns, and none are moving. */
    boolean isSettled() {
        return !isBusy()
                && machine.holding.kept.equals(machine.owned)
                && machine.holding.admitted.ranges().equals(machine.owned);
    }

    /** Returns the value of the metadata for a member that has taken its weight. */
    String progress() {
        if (machine.holding.kept.isEmpty() && !isBusy()) {
            return "empty";
        }
        double share =
                machine.holding.kept.minus(machine.owned).plus(machine.giving.sending()).share();
        return BigDecimal.valueOf((long) Math.ceil(share * 1e4), 4)
                .stripTrailingZeros()
                .toPlainString();
    }
}
