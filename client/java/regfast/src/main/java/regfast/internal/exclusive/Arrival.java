// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.HashSet;
import java.util.Set;
import regfast.internal.exclusive.Ticket.Kind;

/** A message whose entries are being installed. */
final class Arrival {
    /**
     * Bounds the keys that a transfer leaves out for their entries. With more, nothing is taken,
     * because each such key splits a range.
     */
    static final int MAX_FAILURES = 1024;

    final Kind kind;
    final Peer sender;
    final long number;
    final Cleanup cleanup; // drops the old entries
    Ranges keys; // whose entries are wanted
    Labels labels = Labels.NONE; // of a transfer
    Ranges beaten = Ranges.NONE; // the keys for which this member has the greater label
    Ranges conflicts = Ranges.NONE; // the keys whose winner may lack writes of the loser

    final Set<Long> failed = new HashSet<>(); // positions
    boolean hasEntries; // some have been installed
    boolean hasInstallError;

    boolean isReading; // the host waits for the network, and not for the application
    long progressAt;
    boolean isCanceled;

    Arrival(Peer sender, Ticket ticket, Cleanup cleanup, long now) {
        this.sender = sender;
        this.cleanup = cleanup;
        kind = ticket.kind;
        number = ticket.number;
        keys = cleanup.ranges();
        progressAt = now;
    }

    /** Reports whether the old entries are gone. No entry may be installed before that. */
    boolean isReady() {
        return cleanup.isDone || isCanceled;
    }

    /** Reports whether an entry should be installed. No cleanup may run between the two. */
    boolean wants(long position) {
        return !isCanceled
                && failed.size() <= MAX_FAILURES
                && !failed.contains(position)
                && keys.contains(position);
    }

    /** Reports the result for a wanted entry. */
    void installed(long now, long position, boolean isStored) {
        progressAt = now;
        if (isStored) {
            hasEntries = true;
        } else {
            failed.add(position);
            hasInstallError = true;
        }
    }

    /** Reports the mark of an oversized entry. */
    void skip(long position) {
        if (kind != Kind.SAMPLE && wants(position)) {
            failed.add(position);
        }
    }

    /** Reports that the host begins or ceases to wait for the next bytes. */
    void reading(long now, boolean isReading) {
        this.isReading = isReading;
        progressAt = now;
    }
}
