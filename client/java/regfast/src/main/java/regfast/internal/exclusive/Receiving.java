// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import regfast.Exclusive.Reason;

/** The receiver's rules: the sections "Receiving keys" and "First copies". */
final class Receiving {
    private static final int SENDER_LIFETIME = 10; // times the limit

    /** The last offer of a sender. */
    private static final class Offer {
        Name sender;
        long number;
        boolean isInstalled; // its transfer
        Ranges expected;
        long deadline; // of the expectation
        long heardAt;
    }

    private final Timers timers;
    private final HeldKeys held;
    private final Giving giving;
    private final Map<Name, Offer> offers = new LinkedHashMap<>();
    private final List<Arrival> arrivals = new ArrayList<>(); // including the complete copies

    Receiving(Timers timers, HeldKeys held, Giving giving) {
        this.timers = timers;
        this.held = held;
        this.giving = giving;
    }

    Ranges expected() {
        return Ranges.unionOf(offers.values(), offer -> offer.expected);
    }

    boolean isExpected(long position) {
        return offers.values().stream().anyMatch(offer -> offer.expected.contains(position));
    }

    Ranges arriving() {
        return keysOf(arrival -> !arrival.isComplete);
    }

    Ranges arrivingInTransfers() {
        return keysOf(arrival -> !arrival.isCopy());
    }

    Ranges copied() {
        return keysOf(arrival -> arrival.isComplete);
    }

    private Ranges keysOf(Predicate<Arrival> matches) {
        return Ranges.unionOf(arrivals, a -> matches.test(a) ? a.keys : Ranges.NONE);
    }

    /** Takes a ticket for this member and its placement. */
    Arrival begin(Ticket ticket, Ranges owned) {
        Offer last = offers.get(ticket.sender());
        if (last != null) {
            last.heardAt = timers.now;
        }
        boolean isNew = last == null || Long.compareUnsigned(ticket.number(), last.number) > 0;
        return switch (ticket.kind()) {
            case OFFER -> new Arrival(ticket, isNew ? accept(ticket, owned) : Reply.RETRY);
            case COPY -> isNew ? beginCopy(ticket) : new Arrival(ticket, Reply.RETRY);
            case TRANSFER -> {
                if (last == null || ticket.number() != last.number) {
                    yield new Arrival(ticket, Reply.GONE);
                }
                yield last.isInstalled ? new Arrival(ticket, Reply.OK) : beginTransfer(ticket);
            }
        };
    }

    private Reply accept(Ticket ticket, Ranges owned) {
        if (!ticket.ranges().overlaps(owned)) {
            return Reply.RETRY;
        }
        Offer offer = new Offer();
        offer.sender = ticket.sender();
        offer.number = ticket.number();
        offer.expected = ticket.ranges();
        offer.deadline = timers.now + timers.limit;
        offer.heardAt = timers.now;
        offers.put(offer.sender, offer);
        return Reply.OK;
    }

    private Arrival beginTransfer(Ticket ticket) {
        Name sender = ticket.sender();
        Ranges all = ticket.ranges();
        Ranges wanted = all.minus(held.overdue()); // to wait for those could cost all others
        if (keysOf(a -> !a.isCopy() && !a.isFrom(sender)).overlaps(all)
                || held.clearing().minus(held.resetting()).overlaps(wanted)
                || (ticket.copy() != 0 && arrivals.stream().noneMatch(a -> isBase(a, ticket)))) {
            return new Arrival(ticket, Reply.RETRY);
        }
        cancel(a -> !a.isComplete && (a.isFrom(sender) || a.keys.overlaps(all)));
        Ranges heldTwice = held.ranges().plus(held.resetting()).intersect(all);
        reset(heldTwice, Reason.CONFLICT);
        Ranges keys = wanted.minus(heldTwice);
        giving.keep(keys);
        return arrive(ticket, keys);
    }

    private static boolean isBase(Arrival copy, Ticket transfer) {
        return copy.isComplete
                && copy.isFrom(transfer.sender())
                && copy.ticket.number() == transfer.copy()
                && copy.keys.covers(transfer.ranges());
    }

    private Arrival beginCopy(Ticket ticket) {
        Predicate<Arrival> isOtherCopy = a -> a.isCopy() && a.isFrom(ticket.sender());
        if (arrivals.stream()
                .filter(isOtherCopy)
                .anyMatch(a -> Long.compareUnsigned(a.ticket.number(), ticket.number()) >= 0)) {
            return new Arrival(ticket, Reply.RETRY);
        }
        Ranges inUse = held.ranges().plus(held.clearing()).plus(giving.sending());
        Ranges keys = ticket.ranges().minus(inUse).minus(arrivingInTransfers());
        cancel(isOtherCopy);
        return arrive(ticket, keys);
    }

    private Arrival arrive(Ticket ticket, Ranges keys) {
        takeFromCopies(keys);
        Arrival arrival = new Arrival(ticket, null);
        arrival.keys = keys;
        arrival.deadline = timers.now + timers.limit;
        arrival.cleanup =
                held.clear(new KeySet(held.placement(), keys, ticket.keys().changed()), null);
        arrivals.add(arrival);
        return arrival;
    }

    /** Stops keys, and holds them again without their entries. */
    void reset(Ranges keys, Reason reason) {
        if (!keys.isEmpty()) {
            giving.stop(keys);
            takeFromCopies(keys);
            held.reset(keys, reason);
        }
    }

    private void takeFromCopies(Ranges keys) {
        for (Arrival arrival : arrivals) {
            if (arrival.isCopy()) {
                arrival.keys = arrival.keys.minus(keys);
            }
        }
    }

    /** Ends the matching arrivals and copies, and drops their entries. */
    private void cancel(Predicate<Arrival> matches) {
        for (Arrival arrival : arrivals.stream().filter(matches).toList()) {
            arrival.isCanceled = true;
            arrivals.remove(arrival);
            held.drop(arrival.keys);
        }
    }

    Reply end(Arrival arrival, boolean isComplete) {
        if (!isComplete || arrival.isCanceled) {
            cancel(arrival::equals);
            return Reply.RETRY;
        }
        if (arrival.isCopy()) {
            arrival.isComplete = true;
            arrival.deadline = timers.now + Giving.COPY_LIFETIME * timers.limit;
            return Reply.OK;
        }
        arrivals.remove(arrival);
        held.add(arrival.keys);
        Offer offer = offers.get(arrival.ticket.sender());
        if (offer != null && offer.number == arrival.ticket.number()) {
            offer.isInstalled = true;
            offer.expected = Ranges.NONE;
        }
        return Reply.OK;
    }

    void abandon() {
        cancel(arrival -> true);
        offers.values().forEach(offer -> offer.expected = Ranges.NONE);
    }

    /** Ends what has taken too long. Returns the keys that were expected from failed senders. */
    Ranges expire(View view) {
        cancel(a -> timers.isDue(a.deadline) || (a.isComplete && a.keys.isEmpty()));
        Ranges orphans = Ranges.NONE;
        for (Offer offer : List.copyOf(offers.values())) {
            Peer sender = view.find(offer.sender);
            if (!offer.expected.isEmpty() && sender.hasFailed()) {
                orphans = orphans.plus(offer.expected);
                cancel(arrival -> arrival.isFrom(offer.sender));
            }
            if (sender.hasDeparted() || timers.isDue(offer.deadline)) {
                offer.expected = Ranges.NONE;
            }
            if (!sender.isRunning()
                    && timers.now - offer.heardAt > SENDER_LIFETIME * timers.limit) {
                offers.remove(offer.sender);
            }
        }
        return orphans;
    }
}
