// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.concurrent.TimeUnit;
import regfast.internal.exclusive.rules.Envelope.Flag;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Listing.Version;
import regfast.internal.exclusive.rules.Outbound.SendPhase;

/**
 * Sends offers, and handles their answers. An offer is the request of every exchange: it names the
 * keys for the peer, and can also ask for the outcome of a transfer, for missing keys, or for a
 * sample.
 */
final class Offering {
    /** An offer or an answer is aborted if it has no reply after this many retry intervals. */
    static final int REPLY_INTERVALS = 5;

    private static final long FIRST_BACKOFF = TimeUnit.MILLISECONDS.toNanos(2);

    private final Machine machine;
    private final Timers timers;

    Offering(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /** Returns a delay that doubles with each failure. */
    static long backoff(int failures, long longest) {
        return Math.min(FIRST_BACKOFF << Math.min(failures, 16), longest);
    }

    /** Fills in the fields that all messages have, and starts to send one. */
    Message send(Peer peer, String address, Envelope envelope, long timeout) {
        envelope.placement = machine.placement;
        envelope.group = machine.options.group();
        envelope.sender = machine.options.self();
        envelope.receiver = peer.name;
        envelope.senderAddress = machine.ownAddress();
        envelope.nonce = peer.ownNonce;
        envelope.timestamp = machine.nextTimestamp();
        envelope.set(Flag.IS_LEAVING, machine.leaving.isLeaving);
        boolean defersLargeValues =
                peer.out.readsLargeValues && !envelope.has(Flag.ALLOWS_LARGE_VALUES);
        Message message = new Message(envelope, address, defersLargeValues, timers.now + timeout);
        timers.wakeBy(message.deadline);
        machine.host.send(message);
        return message;
    }

    /** Ends a message unless it is null. The caller must clear the field that refers to it. */
    void abort(Message message) {
        if (message != null) {
            machine.host.abort(message);
        }
    }

    void sendOffers() {
        for (Peer peer : machine.peers) {
            Outbound out = peer.out;
            if (out.offerMessage != null && timers.isDue(out.offerMessage.deadline)) {
                abort(out.offerMessage);
                out.offerMessage = null;
                handleOfferReply(peer, null);
            }
            if (!needsAnswer(peer)) {
                out.silentSince = timers.now;
                out.nextOfferAt = 0;
                out.offerRetries = 0;
                out.isAuthenticated = false;
                continue;
            }
            if (out.offerMessage != null) {
                continue;
            }
            Ranges keys = out.owedKeys.union(out.pendingKeys).union(out.sendingKeys());
            if (out.isOfferOutdated(keys) || timers.isDue(out.nextOfferAt)) {
                sendOffer(peer, keys);
            }
        }
    }

    /** Returns whether this member has any reason to send offers to a peer. */
    private boolean needsAnswer(Peer peer) {
        if (peer.version != Version.V2 || machine.ownAddress().isEmpty()) {
            return false;
        }
        Outbound out = peer.out;
        boolean hasEntries =
                out.isMovingKeys()
                        || !out.owedKeys.isEmpty()
                        || out.wantsSample
                        || out.phase() == SendPhase.SENDING_SAMPLE;
        boolean hasRequest = out.question.isOpen() || peer == machine.joining.sampleSource;
        return hasEntries || hasRequest || mustWithdraw(peer) || machine.leaving.isStandbyFor(peer);
    }

    /** Returns whether a peer may still expect keys. An offer without keys ends that. */
    boolean mustWithdraw(Peer peer) {
        return timers.now < peer.out.peerExpectsUntil && !peer.hasDeparted();
    }

    private void sendOffer(Peer peer, Ranges keys) {
        Outbound out = peer.out;
        long number = machine.nextMessageNumber();
        boolean wantsSample =
                peer == machine.joining.sampleSource && !machine.joining.hasSampleBegun;
        Envelope offer = new Envelope(Kind.OFFER, number, keys);
        offer.set(Flag.IS_FALLBACK, peer == machine.leaving.fallbackReceiver);
        offer.set(Flag.WANTS_SAMPLE, wantsSample);
        offer.set(Flag.IS_STANDBY, machine.leaving.isStandbyFor(peer));
        if (out.question.isOpen()) {
            offer.askedKeys = machine.recovery.unclaimedKeys;
        }
        if (out.transfer != null) {
            offer.transferNumber = out.transfer.number;
            offer.set(Flag.HAS_TRANSFER_ENDED, out.phase() == SendPhase.AWAITING_OUTCOME);
        }

        if (keys.isEmpty()) {
            out.hasAccepted = false;
            out.withdrawnThrough = number;
        } else {
            out.peerExpectsUntil = timers.now + timers.timeout;
        }
        out.lastOfferNumber = number;
        out.lastOfferKeys = keys;
        out.lastOfferAt = timers.now;
        out.nextOfferAt = timers.now + timers.retryInterval;
        if (out.question.isOpen() && keys.isEmpty()) {
            // After a crash many members may ask each other, so an early repetition only adds load.
            out.nextOfferAt += timers.retryInterval / 2;
        }
        out.offerMessage = send(peer, peer.address, offer, REPLY_INTERVALS * timers.retryInterval);
    }

    void replied(Message message, Reply reply) {
        Peer peer = machine.peersByName.get(message.envelope.receiver);
        if (peer == null) {
            return;
        }
        if (message == peer.in.answerMessage) {
            peer.in.answerMessage = null;
        } else if (message == peer.out.offerMessage) {
            peer.out.offerMessage = null;
            handleOfferReply(peer, reply);
        } else if (message == peer.out.entriesMessage) {
            peer.out.entriesMessage = null;
            machine.transferring.handleEntriesReply(peer, reply);
        }
    }

    private void handleOfferReply(Peer peer, Reply reply) {
        peer.out.lastOfferReply = reply;
        peer.out.lastOfferLatency = timers.now - peer.out.lastOfferAt;
        if (reply == Reply.OK) {
            return;
        }
        if (reply != Reply.RETRY) {
            machine.status.messagesFailed++;
        }
        peer.out.isAuthenticated = false;
        retryOfferSoon(peer);
    }

    /** Keeps the backoff short, because requests for the keys wait meanwhile. */
    private void retryOfferSoon(Peer peer) {
        Outbound out = peer.out;
        long delay = backoff(out.offerRetries, timers.retryInterval / 4);
        out.nextOfferAt = Math.min(out.nextOfferAt, timers.now + delay);
        out.offerRetries++;
    }

    Reply handleAnswer(Peer peer, Envelope answer) {
        Outbound out = peer.out;
        boolean isFromPeer =
                answer.echoedNonce == peer.ownNonce && answer.senderAddress.equals(peer.address);
        boolean isNew =
                answer.number > out.lastAnswerNumber && answer.number <= out.lastOfferNumber;
        if (!isFromPeer || !isNew) {
            return Reply.GONE;
        }
        machine.recovery.handleClaims(peer, answer);
        machine.transferring.handleOutcome(peer, answer);
        Message entries = out.entriesMessage;
        if (entries != null && answer.arrivingNumber == entries.envelope.number) {
            entries.deadline = timers.now + timers.timeout;
            machine.leaving.noteArrivingEntries(peer);
        }

        boolean isAccepted = answer.has(Flag.IS_ACCEPTED);
        out.lastAnswerNumber = answer.number;
        out.peerNonce = answer.nonce;
        out.silentSince = timers.now;
        out.isAuthenticated = true;
        out.hasAccepted = isAccepted && answer.number > out.withdrawnThrough;
        out.awaitedKeys = answer.awaitedKeys;
        out.readsLargeValues = answer.has(Flag.ALLOWS_LARGE_VALUES);
        if (!isAccepted) {
            // The peer takes no keys at all now, so the failed batches are no worse than the rest.
            out.failedBatches.clear();
        }
        boolean confirmsWithdrawal =
                answer.number == out.lastOfferNumber && out.lastOfferKeys.isEmpty();
        if (confirmsWithdrawal) {
            out.peerExpectsUntil = 0;
        }

        boolean isDeclined = !isAccepted && !out.pendingKeys.isEmpty();
        if (isDeclined || out.phase() == SendPhase.AWAITING_OUTCOME) {
            retryOfferSoon(peer);
        } else {
            out.offerRetries = 0;
        }
        return Reply.OK;
    }
}
