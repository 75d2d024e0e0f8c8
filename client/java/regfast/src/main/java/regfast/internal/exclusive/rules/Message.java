// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/** An envelope on its way to an address. Messages are compared by identity. */
public final class Message {
    public final Envelope envelope;
    public final String address;

    /** Says that a key with a value above the limit will follow in a transfer that allows it. */
    public final boolean defersLargeValues;

    long deadline;

    Message(Envelope envelope, String address, boolean defersLargeValues, long deadline) {
        this.defersLargeValues = defersLargeValues;
        this.envelope = envelope;
        this.address = address;
        this.deadline = deadline;
    }
}
