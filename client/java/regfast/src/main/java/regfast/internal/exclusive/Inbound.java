// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import regfast.internal.exclusive.Ticket.Kind;

/** What a peer asks of this member, and sends to it. */
final class Inbound {
    long offerNumber; // of its last offer
    Ticket offer; // until it is answered, or null
    boolean isStandby; // by its last offer
    long offeredAt;
    Outgoing answer; // that is being sent, or null
    long neededUntil; // it may still send a transfer, or ask for the outcome of one
    Ranges expected = Ranges.NONE;

    /** The expected keys that are held here too, and were busy when they arrived. */
    Ranges stopped = Ranges.NONE;

    long begun; // no message with entries may begin under this number or a lower one
    Arrival arrival; // that is incomplete, or null
    long ended; // the number of its last transfer that has an outcome
    Ranges taken = Ranges.NONE; // from that transfer

    boolean isReceiving(Kind kind) {
        return arrival != null && arrival.kind == kind;
    }
}
