// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.List;
import regfast.internal.ring.Placement;

/** All that precedes the entries of a message. It does not change once it has been sent. */
public final class Envelope {
    /** Says what a message is for. */
    public enum Kind {
        OFFER,
        TRANSFER,
        /** No member sends this kind. */
        RESERVED,
        ANSWER,
        SAMPLE;

        /** Returns whether entries follow the envelope. */
        public boolean hasEntries() {
            return this != OFFER && this != ANSWER;
        }
    }

    enum Flag {
        IS_LEAVING(1),
        /** The transfer that an offer asks about is no longer being sent. */
        HAS_TRANSFER_ENDED(2),
        /** The receiver of an offer should accept the keys even if it does not own them. */
        IS_FALLBACK(4),
        WANTS_SAMPLE(8),
        IS_ACCEPTED(16),
        /** The sender of an offer is not listed as running, but could take keys. */
        IS_STANDBY(32),
        /** An answer's sender reads large values, or a transfer may have some. */
        ALLOWS_LARGE_VALUES(64);

        private final int bit;

        Flag(int bit) {
            this.bit = bit;
        }
    }

    // The encoding numbers the kinds from 1 and the placements from 0, in these orders.
    static final List<Kind> KINDS = List.of(Kind.values());
    static final List<Placement> PLACEMENTS = List.of(Placement.V2, Placement.CRC32);

    public final Kind kind;
    public String group;
    public Name sender;
    public Name receiver;
    String senderAddress = "";
    Placement placement;
    int flags;

    /** Counts the sender's messages. An answer repeats the number of its offer instead. */
    long number;

    /** The sender has drawn this nonce for the receiver. */
    long nonce;

    /** The receiver has drawn this nonce for the sender. */
    long echoedNonce;

    /** This is the sender's logical clock. */
    long timestamp;

    /**
     * These are the offered keys in an offer, the taken keys in an answer, and otherwise the keys
     * of the entries.
     */
    Ranges ranges;

    /** Names the transfer whose outcome an offer asks for, or an answer has. It is 0 for none. */
    long transferNumber;

    /** The sender of an offer will reset these keys unless a peer claims them. */
    Ranges askedKeys = Ranges.NONE;

    // The next fields belong to an answer.

    /** Names the message that the answering member is installing. It is 0 for none. */
    long arrivingNumber;

    Ranges claimedKeys = Ranges.NONE;

    /**
     * For this long, the answering member has had none of the asked keys that it does not claim.
     */
    long coverageMillis;

    /** These keys have waiting requests, so they should be sent first. */
    Ranges awaitedKeys = Ranges.NONE;

    // The next fields belong to a transfer.

    Labels labels = Labels.NONE;

    Envelope(Kind kind, long number, Ranges ranges) {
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

    /** Returns the size of the largest value that the message may have. */
    public int valueLimit() {
        boolean isLarge = kind == Kind.TRANSFER && has(Flag.ALLOWS_LARGE_VALUES);
        return isLarge ? MessageReader.MAX_LARGE_VALUE_SIZE : MessageReader.MAX_VALUE_SIZE;
    }

    /** Returns the keys whose entries follow. */
    public KeySet keys() {
        return new KeySet(placement, ranges, kind != Kind.TRANSFER);
    }
}
