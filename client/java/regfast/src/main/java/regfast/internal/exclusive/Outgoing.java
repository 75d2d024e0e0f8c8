// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

/**
 * A ticket on its way to an address. Unless it is an offer, the entries of its keys follow. The
 * attempts of one transfer have equal tickets, so messages are compared by identity.
 */
final class Outgoing {
    final Ticket ticket;
    final String address;

    /** The number of failed messages for this receiver since the last success. */
    final int failures;

    long deadline;

    Outgoing(Ticket ticket, String address, int failures, long deadline) {
        this.ticket = ticket;
        this.address = address;
        this.failures = failures;
        this.deadline = deadline;
    }
}
