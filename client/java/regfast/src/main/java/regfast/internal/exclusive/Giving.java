// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.BitSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import regfast.internal.exclusive.Arcs.Part;
import regfast.internal.exclusive.Ticket.Kind;

/** The sender's rules: the sections "Giving keys" and "First copies". */
final class Giving {
    /** How many times the limit a first copy is kept. */
    static final int COPY_LIFETIME = 3;

    private static final int MAX_RECEIVERS = 16;
    private static final long FIRST_PAUSE = TimeUnit.MILLISECONDS.toNanos(2);
    private static final long MAX_PAUSE = TimeUnit.MILLISECONDS.toNanos(250);

    /** A member that gets keys or copies from this one. */
    private static final class Receiver {
        Peer peer;
        Outgoing message; // that is being sent, or null
        Transfer transfer; // from the reply to an offer until the keys are dropped, or null
        Copy copy = new Copy();
        int failures;
        long resumeAt;
        boolean isWanted; // in this step

        boolean isActive() {
            return message != null || transfer != null;
        }
    }

    private static final class Transfer {
        long number;
        long copy; // that the first attempt may build on
        Ranges keys;
        Ranges away; // those of the keys that have not come back
        boolean isIdle; // their requests have finished
        long idleBy;
        long deadline;
    }

    private static final class Copy {
        long number;
        Ranges keys = Ranges.NONE;
        boolean isInstalled;
        long expiry;

        boolean has(Ranges wanted) {
            return isInstalled && keys.covers(wanted);
        }
    }

    private final Host host;
    private final Timers timers;
    private final HeldKeys held;
    private final String group;
    private final Name self;
    private final Map<Name, Receiver> receivers = new LinkedHashMap<>();
    private long lastNumber;
    private boolean isNoting;

    Giving(Host host, Timers timers, HeldKeys held, String group, Name self) {
        this.host = host;
        this.timers = timers;
        this.held = held;
        this.group = group;
        this.self = self;
    }

    /** Returns the keys of the transfers that have not ended. */
    Ranges sending() {
        return Ranges.unionOf(
                receivers.values(), r -> r.transfer == null ? Ranges.NONE : r.transfer.away);
    }

    boolean hasTransfers() {
        return receivers.values().stream().anyMatch(receiver -> receiver.transfer != null);
    }

    /** Ceases to hold keys, whose first copies are then worthless. */
    void stop(Ranges keys) {
        held.remove(keys);
        for (Receiver receiver : receivers.values()) {
            receiver.copy.keys = receiver.copy.keys.minus(keys);
        }
    }

    /** Notes keys that are coming back, so that the end of their transfer does not drop them. */
    void keep(Ranges keys) {
        for (Receiver receiver : receivers.values()) {
            if (receiver.transfer != null) {
                receiver.transfer.away = receiver.transfer.away.minus(keys);
            }
        }
    }

    /** Gives more time to requests that were paused along with the process. */
    void extendWaits() {
        for (Receiver receiver : receivers.values()) {
            Transfer transfer = receiver.transfer;
            if (transfer != null) {
                transfer.idleBy = Math.max(transfer.idleBy, timers.now + timers.limit / 5);
            }
        }
    }

    void abandon(String problem) {
        for (Receiver receiver : receivers.values()) {
            abort(receiver);
            if (receiver.transfer != null) {
                endTransfer(receiver, problem);
            }
        }
    }

    /** Sends the messages that are due. */
    void step(View view, Ranges owned) {
        for (Receiver receiver : receivers.values()) {
            receiver.isWanted = false;
            if (receiver.transfer != null) {
                continueTransfer(receiver, view);
            } else if (receiver.message != null && timers.isDue(receiver.message.deadline)) {
                abort(receiver);
                pause(receiver);
            }
            if (!receiver.copy.keys.isEmpty() && timers.isDue(receiver.copy.expiry)) {
                receiver.copy = new Copy();
            }
        }
        view.ring().split(held.ranges().minus(owned)).forEach(this::offer);
        announced(view, owned).forEach(this::copy);
        receivers.values().removeIf(r -> !r.isWanted && !r.isActive() && r.copy.keys.isEmpty());
        note(receivers.values().stream().anyMatch(Giving::needsBitmap));
    }

    private static boolean needsBitmap(Receiver receiver) {
        return !receiver.copy.keys.isEmpty()
                || (receiver.transfer != null && receiver.transfer.copy != 0);
    }

    private void offer(Part part) {
        if (!part.owner().isExclusive()) {
            stop(part.keys());
            held.drop(part.keys());
            host.gave(part.owner(), part.keys(), "it has no exclusive handover");
            return;
        }
        Receiver receiver = receiver(part.owner());
        Outgoing message = receiver.message;
        if (message != null && message.ticket.kind() == Kind.COPY) {
            // The receiver may have changed the ring because it has the copy, and has replied.
            message.deadline = Math.min(message.deadline, timers.now + timers.limit / 100);
            timers.isDue(message.deadline);
        }
        if (isFree(receiver)) {
            long deadline = timers.now + timers.limit / 5;
            send(receiver, Kind.OFFER, ++lastNumber, 0, part.keys(), deadline);
        }
    }

    private void copy(Part part) {
        Receiver receiver = receiver(part.owner());
        if (receiver.copy.keys.covers(part.keys()) || !isFree(receiver)) {
            return;
        }
        note(true);
        receiver.copy = new Copy();
        receiver.copy.number = ++lastNumber;
        receiver.copy.keys = part.keys();
        receiver.copy.expiry = timers.now + COPY_LIFETIME * timers.limit;
        send(receiver, Kind.COPY, lastNumber, 0, part.keys(), timers.now + timers.limit);
    }

    /** Returns the keys that need first copies. */
    private List<Part> announced(View view, Ranges owned) {
        if (view.next().isEmpty()) {
            return List.of();
        }
        return view.next().split(held.ranges().intersect(owned)).stream()
                .filter(part -> part.owner().isExclusive() && !part.owner().name().equals(self))
                .toList();
    }

    boolean hasSentCopies(View view, Ranges owned) {
        for (Part part : announced(view, owned)) {
            Receiver receiver = receivers.get(part.owner().name());
            if (receiver == null || !receiver.copy.has(part.keys())) {
                return false;
            }
        }
        return true;
    }

    private void note(boolean isOn) {
        if (isOn != isNoting) {
            isNoting = isOn;
            host.note(isOn);
        }
    }

    private Receiver receiver(Peer peer) {
        Receiver receiver = receivers.computeIfAbsent(peer.name(), name -> new Receiver());
        receiver.peer = peer;
        receiver.isWanted = true;
        return receiver;
    }

    /** Reports whether an offer or a copy may be sent to a receiver now. */
    private boolean isFree(Receiver receiver) {
        return !receiver.isActive()
                && receivers.values().stream().filter(Receiver::isActive).count() < MAX_RECEIVERS
                && timers.isDue(receiver.resumeAt);
    }

    private void send(Receiver to, Kind kind, long number, long copy, Ranges keys, long deadline) {
        BitSet changed = copy == 0 ? null : host.noted();
        KeySet selected = new KeySet(held.placement(), keys, changed);
        Ticket ticket = new Ticket(kind, group, self, to.peer.name(), number, copy, selected);
        to.message = new Outgoing(ticket, to.peer.address(), to.failures, deadline);
        timers.isDue(deadline);
        host.send(to.message);
    }

    private void abort(Receiver receiver) {
        if (receiver.message == null) {
            return;
        }
        if (receiver.message.ticket.kind() == Kind.COPY) {
            receiver.copy = new Copy();
        }
        host.abort(receiver.message);
        receiver.message = null;
    }

    private void pause(Receiver receiver) {
        long pause = Math.min(FIRST_PAUSE << Math.min(receiver.failures, 16), MAX_PAUSE);
        receiver.resumeAt = timers.now + pause;
        receiver.failures++;
    }

    void replied(Outgoing message, Reply reply) {
        Receiver receiver = receivers.get(message.ticket.receiver());
        if (receiver == null || receiver.message != message) {
            return; // it has been aborted
        }
        receiver.message = null;
        Kind kind = message.ticket.kind();
        if (reply != Reply.OK) {
            pause(receiver);
            if (kind == Kind.COPY) {
                receiver.copy = new Copy();
            } else if (kind == Kind.TRANSFER && reply == Reply.GONE) {
                endTransfer(receiver, "it no longer takes the transfer");
            }
            return;
        }
        receiver.failures = 0;
        switch (kind) {
            case OFFER -> beginTransfer(receiver, message.ticket);
            case TRANSFER -> endTransfer(receiver, null);
            case COPY -> receiver.copy.isInstalled = true;
        }
    }

    private void beginTransfer(Receiver receiver, Ticket offer) {
        Transfer transfer = new Transfer();
        transfer.number = offer.number();
        transfer.keys = offer.ranges().intersect(held.ranges());
        transfer.away = transfer.keys;
        transfer.idleBy = timers.now + timers.limit / 2;
        transfer.deadline = timers.now + timers.limit;
        if (!transfer.keys.isEmpty() && receiver.copy.has(transfer.keys)) {
            transfer.copy = receiver.copy.number;
        }
        receiver.transfer = transfer;
        stop(transfer.keys);
    }

    private void continueTransfer(Receiver receiver, View view) {
        Transfer t = receiver.transfer;
        if (view.find(receiver.peer.name()).hasDeparted()) {
            endTransfer(receiver, "it has left or failed");
        } else if (timers.isDue(t.deadline)) {
            endTransfer(receiver, "the time limit has passed");
        } else if (receiver.message == null
                && isIdle(receiver)
                && timers.isDue(receiver.resumeAt)) {
            send(receiver, Kind.TRANSFER, t.number, t.copy, t.keys, t.deadline);
            t.copy = 0; // a repetition is complete
        }
    }

    /**
     * Reports whether the entries of a transfer can be packed. After half the limit it leaves out
     * the keys whose requests still run, so that they do not cost the state of all others.
     */
    private boolean isIdle(Receiver receiver) {
        Transfer transfer = receiver.transfer;
        Ranges busy = transfer.isIdle ? Ranges.NONE : host.busy(transfer.away);
        if (!busy.isEmpty()) {
            if (!timers.isDue(transfer.idleBy)) {
                return false;
            }
            transfer.keys = transfer.keys.minus(busy);
            transfer.away = transfer.away.minus(busy);
            held.dropOverdue(busy);
            host.gave(receiver.peer, busy, "their requests have not finished");
        }
        transfer.isIdle = true;
        return true;
    }

    /** Never takes the keys back, because the receiver may be serving them. */
    private void endTransfer(Receiver receiver, String problem) {
        abort(receiver);
        held.drop(receiver.transfer.away);
        host.gave(receiver.peer, receiver.transfer.keys, problem);
        receiver.transfer = null;
    }
}
