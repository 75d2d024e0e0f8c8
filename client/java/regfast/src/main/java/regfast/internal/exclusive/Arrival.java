// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

/** A transfer or a copy whose entries are being installed, or else the reply to a message. */
final class Arrival {
    final Ticket ticket;

    /** Is set if no entries are wanted, and the machine need not hear of the message again. */
    final Reply reply;

    /** The keys whose entries are wanted. */
    Ranges keys = Ranges.NONE;

    /** Drops their old entries. */
    Cleanup cleanup;

    long deadline;
    boolean isComplete;
    boolean isCanceled;

    Arrival(Ticket ticket, Reply reply) {
        this.ticket = ticket;
        this.reply = reply;
    }

    boolean isCopy() {
        return ticket.kind() == Ticket.Kind.COPY;
    }

    boolean isFrom(Name sender) {
        return ticket.sender().equals(sender);
    }

    /** Reports whether the old entries are gone. No entry may be installed before that. */
    boolean isReady() {
        return cleanup.isDone || isCanceled;
    }

    /** Reports whether an entry should be installed. No cleanup may run between the two. */
    boolean wants(long position) {
        return !isCanceled && keys.contains(position);
    }
}
