// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import regfast.Exclusive.Reason;

/**
 * Drops the entries of keys, and then resets them if it has a reason. With the reason CONFLICT it
 * keeps the entries, and only reports them. It starts when their requests have finished, and so
 * have all earlier cleanups of these keys. The keys are neither served nor sent until it has ended.
 */
public final class Cleanup {
    public final KeySet keys;

    /** The reason is null if the entries are only dropped. */
    public final Reason reason;

    /** A barrier only waits for the requests, and never reaches the host. */
    boolean isBarrier;

    boolean isStarted;
    boolean isDone;
    long startedAt;

    public Cleanup(KeySet keys, Reason reason) {
        this.keys = keys;
        this.reason = reason;
    }

    static Cleanup barrier(KeySet keys) {
        Cleanup cleanup = new Cleanup(keys, null);
        cleanup.isBarrier = true;
        return cleanup;
    }

    public Ranges ranges() {
        return keys.ranges();
    }
}
