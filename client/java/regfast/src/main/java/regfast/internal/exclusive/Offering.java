// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.concurrent.TimeUnit;
import regfast.internal.exclusive.Listing.Version;
import regfast.internal.exclusive.Ticket.Flag;
import regfast.internal.exclusive.Ticket.Kind;

/** Sends offers, and takes their answers. An offer also has a question, or asks for a sample. */
final class Offering {
    private static final long FIRST_PAUSE = TimeUnit.MILLISECONDS.toNanos(2);
    private static final int REPLY_TIME = 5; // intervals, for an offer or an answer

    private final Machine machine;
    private final Timers timers;

    Offering(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /** Doubles with each failure. */
    static long pause(int failures, long longest) {
        return Math.min(FIRST_PAUSE << Math.min(failures, 16), longest);
    }

    /** Completes the header of a ticket of any kind, and sends it. */
    Outgoing send(Peer peer, String address, Ticket ticket) {
        ticket.placement = machine.placement;
        ticket.group = machine.options.group();
        ticket.sender = machine.options.self();
        ticket.receiver = peer.name;
        ticket.address = machine.address();
        ticket.nonce = peer.ownNonce;
        ticket.time = machine.tick();
        ticket.set(Flag.IS_LEAVING, machine.leaving.isLeaving);
        long timeout = ticket.kind.hasEntries() ? timers.limit : REPLY_TIME * timers.interval;
        Outgoing message = new Outgoing(ticket, address, timers.now + timeout);
        timers.isDue(message.deadline);
        machine.host.send(message);
        return message;
    }

    void sendOffers() {
        for (Peer peer : machine.peers) {
            Outbound out = peer.out;
            if (out.offer != null && timers.isDue(out.offer.deadline)) {
                machine.host.abort(out.offer);
                offerReplied(peer, null);
            }
            if (!needsAnswer(peer)) {
                out.silentSince = timers.now;
                out.offerAt = 0;
                out.refusals = 0;
                out.isProven = false;
                continue;
            }
            Ranges keys = out.keys.plus(out.owed).plus(out.sending());
            if (out.offer == null && (out.mustAnnounce(keys) || timers.isDue(out.offerAt))) {
                sendOffer(peer, keys);
            }
        }
    }

    private boolean needsAnswer(Peer peer) {
        Outbound out = peer.out;
        if (peer.version != Version.V2) {
            return false;
        }
        boolean hasEntries =
                out.hasKeys() || !out.owed.isEmpty() || out.message != null || out.wantsSample;

        boolean asks = out.question.isOpen() || peer == machine.joining.sampler;
        return (hasEntries || asks || mustWithdraw(peer) || machine.leaving.standsBy(peer))
                && !machine.address().isEmpty();
    }

    /** Reports whether a peer may still wait for an offer without keys, which ends the exchange. */
    boolean mustWithdraw(Peer peer) {
        return timers.now < peer.out.expectsUntil && !peer.hasDeparted();
    }

    private void sendOffer(Peer peer, Ranges keys) {
        Outbound out = peer.out;
        Ticket ticket = new Ticket(Kind.OFFER, machine.nextNumber(), keys);
        ticket.set(Flag.IS_FOR_ANYONE, peer == machine.leaving.heir);
        ticket.set(
                Flag.WANTS_SAMPLE, peer == machine.joining.sampler && !machine.joining.hasSample);
        ticket.set(Flag.IS_STANDBY, machine.leaving.standsBy(peer));
        if (out.question.isOpen()) {
            ticket.asked = machine.missing.asked;
        }
        if (out.transfer != null) {
            ticket.transfer = out.transfer.number;
            ticket.set(Flag.HAS_ENDED, out.message == null);
        }
        if (!keys.isEmpty()) {
            out.expectsUntil = timers.now + timers.limit;
        } else {
            out.isAccepted = false;
            out.withdrawn = ticket.number;
        }
        out.offerNumber = ticket.number;
        out.offered = keys;
        out.offerAt = timers.now + timers.interval;
        if (out.question.isOpen() && keys.isEmpty()) {
            // After a crash all members ask each other, so an early repetition only adds load.
            out.offerAt += timers.interval / 2;
        }
        out.offer = send(peer, peer.address, ticket);
    }

    /** Reports the end of a message, with null for no reply. It ignores an aborted message. */
    void replied(long now, Outgoing message, Reply reply) {
        machine.advance(now);
        Peer peer = machine.byName.get(message.ticket.receiver);
        if (peer == null) {
            return;
        }
        if (message == peer.in.answer) {
            peer.in.answer = null;
        } else if (message == peer.out.offer) {
            offerReplied(peer, reply);
        } else if (message == peer.out.message) {
            machine.giving.entriesReplied(peer, reply);
        }
    }

    private void offerReplied(Peer peer, Reply reply) {
        Outbound out = peer.out;
        out.offer = null;
        out.reply = reply;
        if (reply != Reply.OK && reply != Reply.RETRY) {
            machine.status.messagesFailed++;
        }
        if (reply != Reply.OK) {
            out.isProven = false;
            offerSoon(out);
        }
    }

    /** Keeps the pause short, because requests for the keys wait meanwhile. */
    private void offerSoon(Outbound out) {
        out.offerAt = Math.min(out.offerAt, timers.now + pause(out.refusals, timers.interval / 4));
        out.refusals++;
    }

    Reply takeAnswer(Peer peer, Ticket ticket) {
        Outbound out = peer.out;
        boolean isNew = ticket.number > out.answered && ticket.number <= out.offerNumber;
        if (ticket.echo != peer.ownNonce || !ticket.address.equals(peer.address) || !isNew) {
            return Reply.GONE;
        }
        machine.missing.takeClaims(peer, ticket);
        if (out.transfer != null && ticket.nonce != out.nonce) {
            machine.giving.giveUpTransfer(peer); // it has forgotten this member, and so the outcome
        } else if (out.transfer != null && ticket.transfer == out.transfer.number) {
            machine.giving.conclude(peer, ticket.ranges);
        }
        if (out.message != null && ticket.arriving == out.message.ticket.number) {
            out.message.deadline = timers.now + timers.limit;
        }
        out.answered = ticket.number;
        out.nonce = ticket.nonce;
        out.silentSince = timers.now;
        out.isProven = true;
        out.isAccepted = ticket.has(Flag.IS_ACCEPTED) && ticket.number > out.withdrawn;
        out.awaited = ticket.awaited;
        if (!ticket.has(Flag.IS_ACCEPTED)) {
            out.retries.clear(); // it takes no keys now, so the failed ones need not go last
        }
        if (ticket.number == out.offerNumber && out.offered.isEmpty()) {
            out.expectsUntil = 0;
        }
        boolean isDeclined = !ticket.has(Flag.IS_ACCEPTED) && !out.keys.isEmpty();
        if (isDeclined || (out.transfer != null && out.message == null)) {
            offerSoon(out);
        } else {
            out.refusals = 0;
        }
        return Reply.OK;
    }
}
