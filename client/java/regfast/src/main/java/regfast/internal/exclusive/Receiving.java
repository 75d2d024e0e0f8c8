// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.Ranges.isBelow;

import java.util.ArrayList;
import java.util.List;
import java.util.function.Predicate;
import regfast.internal.exclusive.Listing.Version;
import regfast.internal.exclusive.Ticket.Flag;
import regfast.internal.exclusive.Ticket.Kind;

/** Takes the messages that have entries. */
final class Receiving {
    /** An arrival, for which {@link #end} must follow, or else null and the reply. */
    record Start(Arrival arrival, Reply reply) {
        Start(Arrival arrival) {
            this(arrival, Reply.OK);
        }

        Start(Reply reply) {
            this(null, reply);
        }
    }

    /** The arriving keys that lose, and those whose winner may lack writes. */
    private record Comparison(Ranges beaten, Ranges conflicts) {}

    private final Machine machine;
    private final Timers timers;

    final List<Arrival> arrivals = new ArrayList<>();
    long receiveAt; // no transfer begins before

    Receiving(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    Ranges arriving() {
        return Ranges.unionOf(arrivals, a -> a.kind == Kind.TRANSFER ? a.keys : Ranges.NONE);
    }

    /** Takes an authentic ticket; that of an offer or an answer only after its end mark. */
    Start begin(long now, Ticket ticket) {
        machine.advance(now);
        Name self = machine.options.self();
        if (!ticket.group.equals(machine.options.group()) || ticket.sender.equals(self)) {
            return new Start(Reply.INVALID);
        }
        if (!ticket.receiver.equals(self) || machine.leaving.hasLeft) {
            return new Start(Reply.GONE);
        }
        if (ticket.placement != machine.placement) {
            return new Start(Reply.RETRY);
        }
        Peer peer = machine.peer(ticket.sender);
        peer.version = Version.V2;
        peer.seenAt = now;
        peer.isLeaving |= ticket.has(Flag.IS_LEAVING);
        machine.clock = Math.max(machine.clock, ticket.time);
        if (ticket.kind == Kind.OFFER) {
            return new Start(machine.answering.takeOffer(peer, ticket));
        }
        if (ticket.kind == Kind.ANSWER) {
            return new Start(machine.offering.takeAnswer(peer, ticket));
        }
        return beginEntries(peer, ticket);
    }

    private Start beginEntries(Peer peer, Ticket ticket) {
        if (ticket.kind == Kind.COPY || ticket.copy != 0) {
            // A member of regfast 0.3 trusts the reply OK to a first copy, and then sends only the
            // entries that have changed.
            return new Start(Reply.GONE);
        }
        boolean takesTransfer = !peer.in.expected.isEmpty() && timers.now >= receiveAt;
        if (ticket.echo != peer.ownNonce
                || !isBelow(peer.in.begun, ticket.number)
                || (ticket.kind == Kind.TRANSFER && !takesTransfer)
                || (ticket.kind == Kind.SAMPLE && !machine.joining.isOnTrial)) {
            return new Start(Reply.GONE);
        }
        return ticket.kind == Kind.TRANSFER
                ? beginTransfer(peer, ticket)
                : beginSample(peer, ticket);
    }

    private Start beginTransfer(Peer peer, Ticket ticket) {
        cancelArrival(peer);

        // The member's own labels can be compared only while no request changes them.
        peer.in.stopped = peer.in.stopped.plus(ticket.ranges.intersect(machine.holding.held));
        machine.holding.admit();
        Ranges unavailable =
                machine.host.busy(ticket.ranges).plus(machine.giving.sending()).plus(arriving());
        machine.holding.noteUses();
        Labels labels = ticket.labels.without(unavailable);
        peer.in.stopped = peer.in.stopped.minus(labels.keys());

        Comparison result = compare(labels);
        Arrival arrival = arrive(peer, ticket, labels.keys().minus(result.beaten));
        arrival.labels = labels;
        arrival.beaten = result.beaten;
        arrival.conflicts = result.conflicts;
        return new Start(arrival);
    }

    private Comparison compare(Labels labels) {
        Ranges.Builder beaten = new Ranges.Builder();
        Ranges.Builder conflicts = new Ranges.Builder();
        machine.holding.labels.eachOverlap(
                labels,
                (first, last, own, arriving) -> {
                    boolean isBeaten = !arriving.beats(own);
                    if (isBeaten) {
                        beaten.add(first, last);
                    }
                    if (isBeaten ? !arriving.isPartOf(own) : !own.isPartOf(arriving)) {
                        conflicts.add(first, last);
                    }
                });
        return new Comparison(beaten.build(), conflicts.build());
    }

    private Start beginSample(Peer peer, Ticket ticket) {
        cancelArrival(peer);
        if (peer == machine.joining.sampler) {
            machine.joining.hasSample = true;
        }
        Ranges inUse = machine.holding.kept.plus(arriving()).plus(machine.host.busy(ticket.ranges));
        return new Start(arrive(peer, ticket, ticket.ranges.minus(inUse)));
    }

    private Arrival arrive(Peer peer, Ticket ticket, Ranges keys) {
        machine.holding.forget(keys);
        takeFromSamples(keys);
        Cleanup cleanup = machine.holding.clear(machine.keys(keys), null);
        Arrival arrival = new Arrival(peer, ticket, cleanup, timers.now);
        arrivals.add(arrival);
        peer.in.arrival = arrival;
        peer.in.begun = ticket.number;
        return arrival;
    }

    void takeFromSamples(Ranges keys) {
        for (Arrival arrival : arrivals) {
            if (arrival.kind != Kind.TRANSFER) {
                arrival.keys = arrival.keys.minus(keys);
            }
        }
    }

    boolean hasExpired(Arrival arrival) {
        if (arrival.isReading) {
            return timers.isDue(arrival.progressAt + timers.limit);
        }
        // The sender gets its keys back from an application that hangs.
        return timers.isDue(arrival.progressAt + Leaving.GIVE_UP_AFTER * timers.limit);
    }

    /** Ends the matching arrivals, and drops their entries. */
    void cancel(Predicate<Arrival> matches) {
        for (Arrival arrival : List.copyOf(arrivals)) {
            if (matches.test(arrival)) {
                arrival.isCanceled = true;
                finish(arrival, Ranges.NONE);
            }
        }
    }

    void cancelArrival(Peer peer) {
        cancel(arrival -> arrival == peer.in.arrival);
    }

    /** Removes an arrival, and drops the entries of the keys that are not taken. */
    private void finish(Arrival arrival, Ranges taken) {
        arrivals.remove(arrival);
        // Beaten entries are lost only if they are taken. Otherwise the ticket may be outdated.
        machine.holding.reportConflict(arrival.conflicts.minus(arrival.beaten.minus(taken)));
        machine.holding.drop(arrival.keys.minus(taken));
        Inbound in = arrival.sender.in;
        in.arrival = null;
        if (arrival.kind == Kind.TRANSFER) {
            in.ended = arrival.number;
            in.taken = taken;
            in.expected = in.expected.minus(taken);
        }
    }

    /** Reports whether an arrival has had its end mark, and returns the reply. */
    Reply end(long now, Arrival arrival, boolean hasEndMark) {
        machine.advance(now);
        if (arrival.isCanceled) {
            return Reply.RETRY;
        }
        machine.status.noteInstallation(arrival);
        Peer peer = arrival.sender;
        boolean isDivisible = arrival.kind == Kind.TRANSFER;
        if (!hasEndMark || (!arrival.failed.isEmpty() && !isDivisible)) {
            cancelArrival(peer);
            return Reply.RETRY;
        }
        if (arrival.kind == Kind.TRANSFER) {
            take(arrival);
        } else {
            finish(arrival, Ranges.NONE);
            machine.joining.takeSample(peer, arrival.hasEntries);
        }
        return Reply.OK;
    }

    private void take(Arrival arrival) {
        if (arrival.failed.size() > Arrival.MAX_FAILURES
                || (arrival.hasInstallError && !machine.joining.hasJoined)) {
            finish(arrival, Ranges.NONE);
            return;
        }
        Peer peer = arrival.sender;
        Ranges installed = arrival.keys.minus(Ranges.of(arrival.failed));
        machine.holding.keep(arrival.labels.within(installed));
        // A conflict cannot be reported for keys that have moved on, so those stay with the sender.
        Ranges present = machine.holding.kept.minus(machine.giving.sending());
        Ranges moved = arrival.conflicts.minus(present);
        finish(arrival, installed.plus(arrival.beaten.minus(moved)));
        if (!peer.in.taken.isEmpty()) {
            machine.joining.hasJoined = true;
            machine.status.received++;
            machine.host.log(Event.RECEIVED, peer, peer.in.taken);
        }
        machine.holding.admit();
    }
}
