// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static regfast.internal.exclusive.rules.Ranges.isBelow;

import regfast.Exclusive.Reason;
import regfast.internal.exclusive.rules.Envelope.Flag;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Listing.State;

/** Handles offers, and answers them. */
final class Answering {
    /** A receiver waits this many retry intervals for a silent sender before it leaves. */
    private static final int LINGER_INTERVALS = 10;

    private final Machine machine;
    private final Timers timers;

    Answering(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    Ranges expectedKeys() {
        return Ranges.unionOf(machine.peers, peer -> peer.in.expectedKeys);
    }

    private boolean accepts(Envelope offer) {
        if (machine.leaving.isLeaving) {
            return false;
        }
        return offer.has(Flag.IS_FALLBACK) || offer.ranges.overlaps(machine.owned);
    }

    Reply handleOffer(Peer peer, Envelope offer) {
        Inbound in = peer.in;
        if (!isBelow(in.lastOfferNumber, offer.number)) {
            return Reply.RETRY;
        }
        in.lastOfferNumber = offer.number;
        in.lastOfferAt = timers.now;
        in.unansweredOffer = offer;
        in.isStandby = offer.has(Flag.IS_STANDBY);
        peer.out.wantsSample = offer.has(Flag.WANTS_SAMPLE);

        in.expectedKeys = accepts(offer) ? offer.ranges : Ranges.NONE;
        if (!in.expectedKeys.isEmpty() || offer.transferNumber != 0) {
            in.lingerUntil = timers.now + LINGER_INTERVALS * timers.retryInterval;
        } else if (offer.ranges.isEmpty()) {
            in.lingerUntil = 0;
        }
        boolean hasNeverBegun = isBelow(in.fencedThrough, offer.transferNumber);
        if (offer.has(Flag.HAS_TRANSFER_ENDED) && hasNeverBegun) {
            fenceTransfer(peer, offer.transferNumber);
        }
        // The sender keeps offering the keys of a transfer until it learns that they were taken.
        if (offer.transferNumber == in.lastOutcome.transferNumber()) {
            in.expectedKeys = in.expectedKeys.minus(in.lastOutcome.takenKeys());
        }
        // The peer may have served the keys in this member's absence, so they wait until its
        // entries have arrived. An offer that a transfer has overtaken does not show that, because
        // it still names the transferred keys.
        boolean isOvertaken = isBelow(offer.number, in.fencedThrough);
        if (timers.now < machine.mayBeOutdatedUntil && !isOvertaken) {
            Ranges duplicates = in.expectedKeys.intersect(machine.keys.authoritative);
            in.stoppedKeys = in.stoppedKeys.union(duplicates);
        }
        // The view has no current address for a peer that is not listed as running.
        if (!peer.isRunning()) {
            peer.setAddress(offer.senderAddress);
        }
        return Reply.OK;
    }

    /**
     * Decides that nothing is taken from a transfer that has not begun here, even if it arrives
     * later. Any message that is still arriving from the peer is an older one.
     */
    private void fenceTransfer(Peer peer, long number) {
        machine.receiving.cancelArrivalFrom(peer);
        peer.in.fencedThrough = number;
        peer.in.lastOutcome = new Inbound.Outcome(number, Ranges.NONE);
    }

    /** Never repeats an answer, because the peer repeats its offer. */
    void sendAnswers() {
        for (Peer peer : machine.peers) {
            Inbound in = peer.in;
            if (in.answerMessage != null && timers.isDue(in.answerMessage.deadline)) {
                machine.offering.abort(in.answerMessage);
                in.answerMessage = null;
            }
            if (in.unansweredOffer != null && in.answerMessage == null) {
                sendAnswer(peer);
            }
        }
    }

    private void sendAnswer(Peer peer) {
        Inbound in = peer.in;
        Envelope offer = in.unansweredOffer;
        Recovery.Claim claim = machine.recovery.claim(offer.askedKeys);
        Envelope answer = new Envelope(Kind.ANSWER, offer.number, Ranges.NONE);
        answer.echoedNonce = offer.nonce;
        answer.set(Flag.ALLOWS_LARGE_VALUES, true);
        answer.claimedKeys = claim.keys();
        answer.coverageMillis = claim.coverageMillis();
        if (!in.expectedKeys.isEmpty() && timers.now >= machine.receiveAgainAt) {
            answer.set(Flag.IS_ACCEPTED, true);
            answer.awaitedKeys = machine.host.awaited().intersect(in.expectedKeys);
        }
        // A transfer that is still being installed has no outcome yet, so its sender asks again.
        if (offer.transferNumber == in.lastOutcome.transferNumber()) {
            answer.transferNumber = in.lastOutcome.transferNumber();
            answer.ranges = in.lastOutcome.takenKeys();
        }
        if (in.arrival != null) {
            answer.arrivingNumber = in.arrival.number;
        }
        in.unansweredOffer = null;
        long timeout = Offering.REPLY_INTERVALS * timers.retryInterval;
        in.answerMessage = machine.offering.send(peer, offer.senderAddress, answer, timeout);
    }

    /** Ends the wait for keys whose senders no longer offer them. */
    void expireExpectedKeys() {
        for (Peer peer : machine.peers) {
            Inbound in = peer.in;
            if (!in.expectedKeys.isEmpty() && hasOfferExpired(peer)) {
                if (peer.state == State.FAILED) {
                    machine.recovery.addMissing(in.expectedKeys, Reason.CRASH, 0);
                }
                in.expectedKeys = Ranges.NONE;
            }
            in.stoppedKeys = in.stoppedKeys.intersect(in.expectedKeys);
        }
    }

    private boolean hasOfferExpired(Peer peer) {
        // Even a departed peer gets some time, because a member that returns may still be listed
        // as failed.
        if (peer.hasDeparted()) {
            return timers.isDue(peer.in.lastOfferAt + timers.silenceTimeout);
        }
        return timers.isDue(peer.in.lastOfferAt + timers.timeout);
    }
}
