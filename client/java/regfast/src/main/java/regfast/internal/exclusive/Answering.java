// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.Ranges.isBelow;

import regfast.Exclusive.Reason;
import regfast.internal.exclusive.Listing.State;
import regfast.internal.exclusive.Ticket.Flag;
import regfast.internal.exclusive.Ticket.Kind;

/** Takes offers, and answers them. */
final class Answering {
    /** Bounds the keys that an answer lists as awaited. */
    static final int MAX_AWAITED = 1024;

    /** The intervals for which a receiver waits for a silent sender before it leaves. */
    private static final int LINGER_TIME = 10;

    private final Machine machine;
    private final Timers timers;

    Answering(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    Ranges expected() {
        return Ranges.unionOf(machine.peers, peer -> peer.in.expected);
    }

    private boolean accepts(Ticket ticket) {
        return !machine.leaving.isLeaving
                && (ticket.has(Flag.IS_FOR_ANYONE) || ticket.ranges.overlaps(machine.owned));
    }

    Reply takeOffer(Peer peer, Ticket ticket) {
        Inbound in = peer.in;
        if (!isBelow(in.offerNumber, ticket.number)) {
            return Reply.RETRY;
        }
        in.offerNumber = ticket.number;
        in.offeredAt = timers.now;
        in.expected = accepts(ticket) ? ticket.ranges : Ranges.NONE;
        if (!in.expected.isEmpty() || ticket.transfer != 0) {
            in.neededUntil = timers.now + LINGER_TIME * timers.interval;
        } else if (ticket.ranges.isEmpty()) {
            in.neededUntil = 0;
        }
        if (ticket.has(Flag.HAS_ENDED) && isBelow(in.begun, ticket.transfer)) {
            // It must not begin late, because its outcome is final.
            machine.receiving.cancelArrival(peer);
            in.begun = ticket.transfer;
            in.ended = ticket.transfer;
            in.taken = Ranges.NONE;
        }
        if (ticket.transfer == in.ended) {
            in.expected = in.expected.minus(in.taken);
        }
        if (!peer.isRunning()) {
            peer.setAddress(ticket.address);
        }
        in.offer = ticket;
        in.isStandby = ticket.has(Flag.IS_STANDBY);
        peer.out.wantsSample = ticket.has(Flag.WANTS_SAMPLE);
        return Reply.OK;
    }

    /** Repeats nothing, because the peer repeats its offer. */
    void sendAnswers() {
        for (Peer peer : machine.peers) {
            Inbound in = peer.in;
            if (in.answer != null && timers.isDue(in.answer.deadline)) {
                machine.host.abort(in.answer);
                in.answer = null;
            }
            if (in.offer != null && in.answer == null) {
                in.answer = machine.offering.send(peer, in.offer.address, answer(in));
                in.offer = null;
            }
        }
    }

    private Ticket answer(Inbound in) {
        Ticket ticket = new Ticket(Kind.ANSWER, in.offer.number, Ranges.NONE);
        ticket.echo = in.offer.nonce;
        machine.missing.claim(in.offer.asked, ticket);
        if (!in.expected.isEmpty() && timers.now >= machine.receiving.receiveAt) {
            ticket.set(Flag.IS_ACCEPTED, true);
            ticket.awaited = machine.host.awaited().intersect(in.expected);
        }
        if (in.offer.transfer == in.ended) {
            ticket.transfer = in.ended;
            ticket.ranges = in.taken;
        }
        if (in.arrival != null) {
            ticket.arriving = in.arrival.number;
        }
        return ticket;
    }

    /** Ends what the receiver has waited for, or kept, for too long. */
    void expire() {
        machine.receiving.cancel(machine.receiving::hasExpired);
        for (Peer peer : machine.peers) {
            if (!peer.in.expected.isEmpty()) {
                expireOffer(peer);
            }
            peer.in.stopped = peer.in.stopped.intersect(peer.in.expected);
        }
    }

    private void expireOffer(Peer peer) {
        Inbound in = peer.in;
        // A returning member may still be listed as failed.
        if (peer.hasDeparted() && timers.isDue(in.offeredAt + timers.window)) {
            if (peer.state == State.FAILED) {
                machine.missing.add(in.expected, Reason.CRASH, 0);
            }
            in.expected = Ranges.NONE;
        } else if (timers.isDue(in.offeredAt + timers.limit)) {
            in.expected = Ranges.NONE;
        }
    }
}
