// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import regfast.internal.exclusive.rules.Envelope.Flag;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Listing.Version;
import regfast.internal.exclusive.rules.Outbound.SendPhase;
import regfast.internal.exclusive.rules.Problem.Cause;

/**
 * Sends transfers, and ends them. The sender is in one of these phases for each peer:
 *
 * <pre>{@code
 *                         the peer accepts keys           their requests have finished
 * SENDING_SAMPLE <-> IDLE ---------------> DRAINING_REQUESTS ---------------> SENDING_ENTRIES
 *                    ^  ^                                                           |    |
 *                    |  +---- the message has ended without an end mark, so --------+    |
 *                    |        nothing was taken                                          |
 *                    |                                                                   |
 *                    +--------------------------- AWAITING_OUTCOME <---------------------+
 *                      an answer has the outcome,            the message has ended after its
 *                      or none will come                     end mark, with any reply or none
 * }</pre>
 *
 * <p>An answer with the outcome can also overtake the reply, and then ends the phase
 * SENDING_ENTRIES.
 */
final class Transferring {
    /** A member sends entries to at most this many peers at one time. */
    private static final int MAX_RECEIVERS = 16;

    /** The keys of a transfer stay stored, but are not served, until its outcome is known. */
    static final class Transfer {
        final long number;
        final Ranges keys;
        final long timestamp;

        /**
         * Says that the host was allowed to complete the message, so the receiver may be serving
         * the keys.
         */
        boolean mayBeComplete;

        long entryCount;

        /**
         * These keys were left out because of their size. A transfer that allows large values may
         * carry them.
         */
        Ranges largeKeys = Ranges.NONE;

        /**
         * The failure is null unless this member has seen a reason why keys may not be taken. It
         * never decides the outcome.
         */
        Cause failure;

        Transfer(Envelope envelope) {
            number = envelope.number;
            keys = envelope.ranges;
            timestamp = envelope.timestamp;
        }

        /** Returns whether the receiver may have rejected sound keys together with failed ones. */
        boolean mayHaveTooManyFailedKeys() {
            boolean wasProbablyRejected =
                    whyNotTaken() == Cause.REJECTED || whyNotTaken() == Cause.OVERSIZED;
            return wasProbablyRejected
                    && entryCount > Arrival.MAX_FAILED_KEYS
                    && keys.share() > Batches.MIN_HALVED_SHARE;
        }

        Cause whyNotTaken() {
            if (failure != null) {
                return failure;
            }
            return mayBeComplete ? Cause.REJECTED : Cause.INTERRUPTED;
        }
    }

    private final Machine machine;
    private final Timers timers;

    Transferring(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /** Returns the keys of all transfers that have no outcome yet. */
    Ranges sendingKeys() {
        return Ranges.unionOf(machine.peers, peer -> peer.out.sendingKeys());
    }

    /** Decides which keys go where, and starts the transfers and samples that are due. */
    void handOver() {
        machine.peers.forEach(this::superviseTransfer);
        machine.leaving.chooseFallbackReceiver();
        assignKeys();
        if (machine.leaving.isLeaving) {
            keepKeysStopped();
        }
        for (Peer peer : machine.peers) {
            Batches.trimBatches(peer.out);
            machine.sampling.superviseSample(peer);
        }
        startMessages();
    }

    /**
     * Lets the stopped keys stay so when they get another receiver. New requests could otherwise
     * keep a key busy until the leaving member gives up.
     */
    private void keepKeysStopped() {
        Ranges stopped = Ranges.unionOf(machine.peers, peer -> peer.out.stoppedKeys);
        for (Peer peer : machine.peers) {
            peer.out.stoppedKeys = stopped.intersect(peer.out.pendingKeys);
        }
    }

    /**
     * Aborts a message without progress, and ends a transfer whose outcome is not worth waiting
     * for.
     */
    private void superviseTransfer(Peer peer) {
        Outbound out = peer.out;
        if (out.entriesMessage != null && timers.isDue(out.entriesMessage.deadline)) {
            abortEntries(out);
            handleEntriesReply(peer, null);
        }
        if (out.transfer != null && mustAbandonTransfer(peer)) {
            abandonTransfer(peer);
        }
    }

    private void abortEntries(Outbound out) {
        machine.offering.abort(out.entriesMessage);
        out.entriesMessage = null;
    }

    private boolean mustAbandonTransfer(Peer peer) {
        if (peer.hasDeparted()) {
            return true;
        }
        Outbound out = peer.out;
        boolean isLeaving = machine.leaving.isLeaving;
        boolean isMoveUndone = !isLeaving && !out.transfer.keys.overlaps(out.owedKeys);
        if (isMoveUndone && !out.transfer.mayBeComplete) {
            return true;
        }
        // A member that stays in the group waits for as long as the receiver is listed as running.
        if (peer.isRunning() && !isLeaving) {
            return false;
        }
        return timers.isDue(out.silentSince + timers.timeout);
    }

    /** Computes the owed and the pending keys of each peer. */
    private void assignKeys() {
        for (Peer peer : machine.peers) {
            peer.out.owedKeys = Ranges.NONE;
            peer.out.pendingKeys = Ranges.NONE;
        }
        if (machine.leaving.hasGivenUp()) {
            return;
        }
        Ranges sending = sendingKeys();
        Ranges ownedByOthers = machine.keys.stored.minus(machine.owned);
        Peer fallbackReceiver = machine.leaving.fallbackReceiver;
        for (Arcs.OwnedKeys owed : machine.view.ring().splitByOwner(ownedByOthers)) {
            Peer peer = machine.ensurePeer(owed.owner().name());
            peer.out.owedKeys = owed.keys();
            if (fallbackReceiver == null) {
                assignToOwner(peer, owed.keys().minus(sending));
            }
        }
        if (fallbackReceiver != null) {
            fallbackReceiver.out.pendingKeys = machine.keys.stored.minus(sending);
        }
    }

    /**
     * Leaves the keys for a plain member pending, like those for one with an unknown version,
     * because neither gets offers. A plain member serves its keys without their entries, so a cache
     * must drop them.
     */
    private void assignToOwner(Peer peer, Ranges keys) {
        boolean isPlain = peer.version == Version.NONE;
        if (isPlain && machine.options.isStateless()) {
            machine.status.reportLoss(keys, Event.LOST_TO_PLAIN_MEMBER, peer);
            machine.keys.drop(keys);
            return;
        }
        peer.out.pendingKeys = keys;
        if (isPlain) {
            yieldToPlainMember(peer, keys.intersect(machine.keys.authoritative));
        }
    }

    /**
     * Puts keys in doubt. An unused key with a request is only stopped, because a key in doubt
     * cannot record the use.
     */
    private void yieldToPlainMember(Peer peer, Ranges keys) {
        if (keys.isEmpty()) {
            return;
        }
        peer.out.stoppedKeys = keys;
        machine.keys.updateServedKeys();
        Ranges busy = machine.host.busy(keys);
        machine.keys.applyUses();
        peer.out.stoppedKeys = busy.intersect(machine.keys.labels.where(Label::isUnused));
        Ranges yielded = keys.minus(peer.out.stoppedKeys);
        if (!yielded.isEmpty()) {
            long timestamp = machine.nextTimestamp();
            machine.keys.relabel(yielded, label -> label.asInDoubt(timestamp));
            machine.host.log(Event.KEPT_FROM_PLAIN_MEMBER, peer, yielded);
        }
    }

    private void startMessages() {
        long activeCount =
                machine.peers.stream().filter(peer -> peer.out.isActiveReceiver()).count();
        // The receivers take turns, so that none waits for all batches of the others.
        List<Peer> byTurn = new ArrayList<>(machine.peers);
        byTurn.sort(Comparator.comparingLong(peer -> peer.out.lastTransferNumber));
        for (Peer peer : byTurn) {
            Outbound out = peer.out;
            boolean mayStart = out.phase() == SendPhase.IDLE && activeCount < MAX_RECEIVERS;
            boolean mayProceed = mayStart || out.phase() == SendPhase.DRAINING_REQUESTS;
            if (!mayProceed || !out.isAuthenticated) {
                continue;
            }
            if (out.hasAccepted) {
                drainBatch(peer);
            }
            if (out.phase() == SendPhase.IDLE) {
                machine.sampling.startSample(peer);
            }
            if (mayStart && out.isActiveReceiver()) {
                activeCount++;
            }
        }
    }

    /**
     * Stops a batch, and sends it when its requests have finished. Keys that are still busy at the
     * deadline stay stopped, and follow in a later transfer.
     */
    private void drainBatch(Peer peer) {
        Outbound out = peer.out;
        if (out.phase() == SendPhase.IDLE) {
            stopNextBatch(peer);
        }
        Ranges clearing = out.stoppedKeys.intersect(machine.keys.clearingKeys());
        Ranges busy = machine.host.busy(out.stoppedKeys).union(clearing);
        if (!busy.isEmpty() && !timers.isDue(out.drainDeadline)) {
            return;
        }
        Ranges drained = out.stoppedKeys.minus(busy);
        // A host may need memory for the whole of a large value.
        if (out.areLarge(drained)
                && machine.peers.stream().anyMatch(other -> other.out.isSendingLargeValues())) {
            return;
        }
        out.stoppedKeys = busy;
        out.isDraining = false;
        if (!drained.isEmpty()) {
            sendTransfer(peer, drained);
        }
    }

    private void stopNextBatch(Peer peer) {
        Outbound out = peer.out;
        Ranges batch = machine.batches.takeNextBatch(out);
        if (batch.isEmpty()) {
            return;
        }
        out.stoppedKeys = out.stoppedKeys.union(batch);
        out.isDraining = true;
        out.drainDeadline = timers.now + timers.retryInterval / 10;
        machine.keys.updateServedKeys();
    }

    private void sendTransfer(Peer peer, Ranges keys) {
        Outbound out = peer.out;
        machine.keys.applyUses();
        long number = machine.nextMessageNumber();
        Envelope envelope = new Envelope(Kind.TRANSFER, number, keys);
        envelope.labels = machine.keys.labels.within(keys);
        envelope.set(Flag.ALLOWS_LARGE_VALUES, out.areLarge(keys));
        sendEntries(peer, envelope);
        out.largeKeys = out.largeKeys.minus(keys);
        out.pendingKeys = out.pendingKeys.minus(keys);
        out.lastTransferNumber = number;
        out.transfer = new Transfer(envelope);
    }

    /** Starts a transfer or a sample. */
    void sendEntries(Peer peer, Envelope envelope) {
        Outbound out = peer.out;
        envelope.echoedNonce = out.peerNonce;
        out.entriesMessage = machine.offering.send(peer, peer.address, envelope, timers.timeout);
        out.isAuthenticated = false;
    }

    boolean packed(Message message, PackResult result) {
        Peer peer = machine.peersByName.get(message.envelope.receiver);
        boolean isAborted = peer == null || peer.out.entriesMessage != message;
        if (isAborted) {
            return false;
        }
        if (peer.out.phase() == SendPhase.SENDING_SAMPLE) {
            return !result.hasFailed();
        }
        Transfer transfer = peer.out.transfer;
        if (result.hasFailed()) {
            transfer.failure = Cause.PACK_FAILS;
            return false;
        }
        if (result.hasUnreadableKeys()) {
            transfer.failure = Cause.PACK_FAILS;
        } else if (!result.oversized().isEmpty()) {
            transfer.failure = Cause.OVERSIZED;
        }
        if (message.defersLargeValues) {
            transfer.largeKeys = result.oversized();
        }
        transfer.mayBeComplete = true;
        transfer.entryCount = result.size().entries();
        // A large key predicts nothing about the others.
        if (!message.envelope.has(Flag.ALLOWS_LARGE_VALUES)) {
            peer.out.batchShare =
                    machine.batches.nextBatchShare(peer.out, transfer.keys, result.size());
        }
        return true;
    }

    /**
     * Follows the end of a transfer's or a sample's message. Whatever the reply is, a transfer with
     * an end mark now awaits its outcome, for which the next offer asks.
     */
    void handleEntriesReply(Peer peer, Reply reply) {
        peer.out.nextOfferAt = 0;
        peer.out.isAuthenticated = false;
        if (reply != Reply.OK) {
            machine.status.messagesFailed++;
        }
        Transfer transfer = peer.out.transfer;
        if (transfer == null) {
            machine.sampling.handleSampleReply(peer, reply);
            return;
        }
        if (reply != Reply.OK && transfer.failure == null) {
            transfer.failure = reply == Reply.GONE ? Cause.DECLINED : Cause.INTERRUPTED;
        }
        if (!transfer.mayBeComplete) {
            finishTransfer(peer, Ranges.NONE);
        }
    }

    /** Ends the peer's transfer if an answer decides it. */
    void handleOutcome(Peer peer, Envelope answer) {
        if (peer.out.transfer == null) {
            return;
        }
        // A peer draws a new nonce after it has forgotten this member, and with it the outcome.
        if (answer.nonce != peer.out.peerNonce) {
            abandonTransfer(peer);
        } else if (answer.transferNumber == peer.out.transfer.number) {
            finishTransfer(peer, answer.ranges);
        }
    }

    /**
     * Drops the keys that the peer has taken. The step then serves the others again, until their
     * retry.
     */
    void finishTransfer(Peer peer, Ranges outcome) {
        Outbound out = peer.out;
        Transfer transfer = out.transfer;
        abortEntries(out);
        out.transfer = null;

        Ranges taken = outcome.intersect(transfer.keys);
        if (!taken.isEmpty()) {
            machine.recovery.dropSentKeys(taken);
            out.failureCount = 0;
            out.lastFailure = null;
            out.stuckSince = timers.now;
            machine.leaving.lastProgressAt = timers.now;
            if (transfer.entryCount > 0 || machine.options.isStateless()) {
                machine.leaving.failingSince = 0;
            }
            machine.status.sent++;
            machine.host.log(Event.SENT, peer, taken);
        }
        Ranges rest = transfer.keys.minus(taken);
        out.largeKeys = out.largeKeys.union(rest.intersect(transfer.largeKeys));
        rest = rest.minus(transfer.largeKeys);
        if (rest.isEmpty()) {
            return;
        }
        out.lastFailure = transfer.whyNotTaken();
        machine.leaving.noteFailedTransfer(out.lastFailure);
        if (taken.isEmpty() && transfer.mayHaveTooManyFailedKeys()) {
            // The keys count as untried, so that the sound ones follow at once in smaller batches.
            out.limitsEntries = true;
            out.batchShare = rest.share() / 2;
            return;
        }
        backOff(peer);
        Batches.addFailedBatch(out, rest);
    }

    void backOff(Peer peer) {
        Outbound out = peer.out;
        out.backoffUntil = timers.now + Offering.backoff(out.failureCount, timers.silenceTimeout);
        out.failureCount++;
    }

    /**
     * Ends a transfer without its outcome. If the receiver may have taken the keys, they are in
     * doubt from now on: this member neither serves them nor deletes their entries. It drops only
     * keys without any state.
     */
    void abandonTransfer(Peer peer) {
        Transfer transfer = peer.out.transfer;
        if (!transfer.mayBeComplete) {
            finishTransfer(peer, Ranges.NONE);
            return;
        }
        abortEntries(peer.out);
        peer.out.transfer = null;
        if (!hasState(transfer)) {
            // Nothing can be lost, and the drop clears any cache that the application has.
            machine.recovery.dropSentKeys(transfer.keys);
            return;
        }
        machine.keys.relabel(transfer.keys, label -> label.asInDoubt(transfer.timestamp));
        machine.host.log(Event.KEPT_IN_DOUBT, peer, transfer.keys);
    }

    /**
     * Returns whether a transfer has entries, or a used key. The label of such a key is the only
     * record that its entries were deleted, without which older ones could return.
     */
    private boolean hasState(Transfer transfer) {
        if (transfer.entryCount > 0
                || transfer.failure == Cause.OVERSIZED
                || transfer.failure == Cause.PACK_FAILS) {
            return true;
        }
        Ranges used = machine.keys.labels.where(label -> label.generation() != 0);
        return !machine.options.isStateless() && transfer.keys.overlaps(used);
    }
}
