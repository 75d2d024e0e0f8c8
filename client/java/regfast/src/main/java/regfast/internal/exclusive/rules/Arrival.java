// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.HashSet;
import java.util.Set;
import regfast.internal.exclusive.rules.Envelope.Kind;

/** A transfer or a sample whose entries are being installed. */
public final class Arrival {
    /**
     * A transfer leaves out at most this many keys because of their entries. With more, nothing is
     * taken, because each such key splits a range.
     */
    public static final int MAX_FAILED_KEYS = 1024;

    final Kind kind;
    final Peer sender;
    final long number;

    /** Only the entries of these keys are installed. */
    Ranges wantedKeys;

    /** The cleanup drops the old entries of the wanted keys. */
    private final Cleanup cleanup;

    /** Only a transfer has labels. */
    Labels labels = Labels.NONE;

    /** For these keys, this member's own entries win, and the arriving ones are ignored. */
    Ranges supersededKeys = Ranges.NONE;

    /** For these keys, the winner may lack writes that the loser has. */
    Ranges conflictingKeys = Ranges.NONE;

    final Set<Long> failedPositions = new HashSet<>();
    boolean hasInstalledEntries;
    boolean hasInstallError;

    /** Says that the host waits for the network, and not for the application. */
    boolean isReading;

    long lastProgressAt;
    boolean isCanceled;

    Arrival(Peer sender, Envelope envelope, Cleanup cleanup, long now) {
        this.sender = sender;
        this.cleanup = cleanup;
        kind = envelope.kind;
        number = envelope.number;
        wantedKeys = cleanup.ranges();
        lastProgressAt = now;
    }

    /** Returns whether the old entries are gone. No entry may be installed before that. */
    public boolean isReady() {
        return cleanup.isDone || isCanceled;
    }

    /**
     * Returns whether an entry should be installed. No cleanup may run between this call and the
     * installation.
     */
    public boolean wants(long position) {
        if (isCanceled || failedPositions.size() > MAX_FAILED_KEYS) {
            return false;
        }
        return !failedPositions.contains(position) && wantedKeys.contains(position);
    }

    /** Reports the result for a wanted entry. */
    public void installed(long now, long position, boolean isStored) {
        lastProgressAt = now;
        if (isStored) {
            hasInstalledEntries = true;
            return;
        }
        failedPositions.add(position);
        hasInstallError = true;
    }

    /** Reports the mark of an oversized entry, whose key then stays with the sender. */
    public void skip(long position) {
        if (kind == Kind.TRANSFER && wants(position)) {
            failedPositions.add(position);
        }
    }

    /** Reports that the host begins or ceases to wait for the next bytes. */
    public void reading(long now, boolean isReading) {
        lastProgressAt = now;
        this.isReading = isReading;
    }
}
