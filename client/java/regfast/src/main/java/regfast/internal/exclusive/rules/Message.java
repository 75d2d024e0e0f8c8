// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/** An envelope on its way to an address. Messages are compared by identity. */
public final class Message {
    public final Envelope envelope;
    public final String address;
    long deadline;

    Message(Envelope envelope, String address, long deadline) {
        this.envelope = envelope;
        this.address = address;
        this.deadline = deadline;
    }
}
