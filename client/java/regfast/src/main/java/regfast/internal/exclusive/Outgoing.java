// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

/** A ticket on its way to an address. Messages are compared by identity. */
final class Outgoing {
    final Ticket ticket;
    final String address;
    long deadline;

    Outgoing(Ticket ticket, String address, long deadline) {
        this.ticket = ticket;
        this.address = address;
        this.deadline = deadline;
    }
}
