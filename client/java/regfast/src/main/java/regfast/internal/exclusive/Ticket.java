// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.List;
import regfast.internal.ring.Placement;

/** All that precedes the entries of a message. It does not change once it has been sent. */
final class Ticket {
    enum Kind {
        OFFER,
        TRANSFER,
        COPY, // Only members of regfast 0.3 send first copies, which this library refuses.
        ANSWER,
        SAMPLE;

        /** Reports whether the entries of the ticket's keys follow it. */
        boolean hasEntries() {
            return this != OFFER && this != ANSWER;
        }
    }

    enum Flag {
        IS_LEAVING(1),
        HAS_ENDED(2), // the transfer that an offer asks about is no longer being sent
        IS_FOR_ANYONE(4), // the offer does not depend on the receiver's ring
        WANTS_SAMPLE(8),
        IS_ACCEPTED(16),
        IS_STANDBY(32); // the sender is not listed as running, but could take keys

        private final int bit;

        Flag(int bit) {
            this.bit = bit;
        }
    }

    // These are in the order of their numbers, which start at 0, except for the kinds.
    static final List<Kind> KINDS = List.of(Kind.values());
    static final List<Placement> PLACEMENTS = List.of(Placement.V2, Placement.CRC32);

    final Kind kind;
    Placement placement;
    String group;
    Name sender;
    Name receiver;
    long number; // an answer repeats that of its offer
    Ranges ranges; // those of an answer have been taken
    long copy; // It numbers the first copy that a transfer relies on. This library sends 0.

    String address = ""; // of the sender
    long nonce; // the sender's for the receiver
    long echo; // the receiver's nonce for the sender
    long time;
    int flags;
    Labels labels = Labels.NONE; // of a transfer
    long transfer; // whose outcome an offer asks for, or an answer has; otherwise 0
    long arriving; // the number of the receiver's message that is being installed, or 0
    Ranges asked = Ranges.NONE;
    Ranges claimed = Ranges.NONE;
    Ranges awaited = Ranges.NONE;

    /** For so many milliseconds, the sender has had no asked key that it does not claim. */
    long coverage;

    Ticket(Kind kind, long number, Ranges ranges) {
        this.kind = kind;
        this.number = number;
        this.ranges = ranges;
    }

    boolean has(Flag flag) {
        return (flags & flag.bit) != 0;
    }

    void set(Flag flag, boolean isSet) {
        flags = isSet ? flags | flag.bit : flags & ~flag.bit;
    }

    /** Returns the keys whose entries follow. */
    KeySet keys() {
        return new KeySet(placement, ranges, kind != Kind.TRANSFER);
    }
}
