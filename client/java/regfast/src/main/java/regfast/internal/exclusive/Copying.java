// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import regfast.internal.exclusive.Listing.Version;
import regfast.internal.exclusive.Ticket.Kind;

/** Sends first copies and samples, whose keys are still served. */
final class Copying {
    static final int COPY_LIFETIME = 3; // times the limit, from the end of the last announcement

    // A sample ends when it has this many entries, or bytes in their values.
    static final int SAMPLE_ENTRIES = 16;
    static final int SAMPLE_SIZE = 1 << 20;

    static final class SentCopy {
        long number;
        Ranges keys = Ranges.NONE;
        boolean isInstalled;
        long expiry;

        boolean has(Ranges wanted) {
            return isInstalled && keys.covers(wanted);
        }
    }

    private final Machine machine;
    private final Timers timers;
    private boolean isNoting;

    Copying(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /** Decides which keys need first copies, and ends the copies that are no longer needed. */
    void assignCopies() {
        Arcs next = machine.view.next();
        for (Peer peer : machine.peers) {
            Outbound out = peer.out;
            out.toCopy = Ranges.NONE;
            out.wantsSample &= timers.now < peer.in.offeredAt + timers.window;
            if (!next.isEmpty()) {
                out.copy.expiry = timers.now + COPY_LIFETIME * timers.limit;
            } else {
                peer.in.hasCopyFailed = false;
                if (timers.now >= out.copy.expiry) {
                    out.copy = new SentCopy();
                }
            }
            if (out.message != null && out.transfer == null && !out.keys.isEmpty()) {
                // The receiver may have changed the ring because it has the copy, and has replied.
                out.message.deadline =
                        Math.min(out.message.deadline, timers.now + timers.limit / 100);
                timers.isDue(out.message.deadline);
            }
        }
        if (next.isEmpty()) {
            return;
        }
        for (Arcs.Part part : next.split(machine.holding.intact().intersect(machine.owned))) {
            Peer peer = machine.byName.get(part.owner().name());
            if (peer != null && peer.version == Version.V2) {
                peer.out.toCopy = part.keys();
            }
        }
    }

    void startCopy(Peer peer) {
        Outbound out = peer.out;
        if (!timers.isDue(out.resumeAt)) {
            return;
        }
        if (out.wantsSample) {
            out.wantsSample = false;
            machine.giving.sendEntries(
                    peer, new Ticket(Kind.SAMPLE, machine.nextNumber(), machine.holding.intact()));
        } else if (out.needsCopy()) {
            note(true);
            out.copy.number = machine.nextNumber();
            out.copy.keys = out.toCopy;
            out.copy.isInstalled = false;
            machine.giving.sendEntries(peer, new Ticket(Kind.COPY, out.copy.number, out.toCopy));
        }
    }

    /** May trust the reply, because the receiver checks its copy when a transfer names it. */
    void copyReplied(Peer peer, Kind kind, Reply reply) {
        if (reply == Reply.OK) {
            peer.out.failures = 0;
        } else {
            machine.giving.resumeLater(peer);
        }
        if (kind == Kind.SAMPLE) {
            peer.out.wantsSample = false;
        } else if (reply == Reply.OK) {
            peer.out.copy.isInstalled = true;
        } else {
            peer.out.copy = new SentCopy();
        }
    }

    void note(boolean isOn) {
        if (isOn != isNoting) {
            isNoting = isOn;
            machine.host.note(isOn);
        }
    }

    /** Reports whether the copies for the announced changes are complete in both directions. */
    boolean hasCopies() {
        if (machine.hasPeer(
                peer -> !peer.out.toCopy.isEmpty() && !peer.out.copy.has(peer.out.toCopy))) {
            return false;
        }
        Ranges present = machine.owned.plus(machine.holding.kept).plus(machine.receiving.copied());
        Ranges lacking = machine.view.next().keysOf(machine.options.self()).minus(present);
        return machine.view.ring().split(lacking).stream()
                .allMatch(part -> part.owner().version() == Version.NONE);
    }

    /** Reports whether a first copy makes progress. Repetitions may never end, and do not count. */
    static boolean isCopying(Peer peer) {
        boolean isSending = peer.out.message != null && peer.out.message.ticket.kind == Kind.COPY;
        return (isSending && peer.out.failures == 0)
                || (peer.in.isReceiving(Kind.COPY) && !peer.in.hasCopyFailed);
    }
}
