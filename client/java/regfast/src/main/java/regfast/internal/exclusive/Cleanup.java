// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import regfast.Exclusive.Reason;

/**
 * Drops the entries of keys, and then resets them if it has a reason. With the reason CONFLICT it
 * keeps the entries, and only reports them. It starts when their requests have finished, and so
 * have all earlier cleanups of these keys. The keys are neither served nor sent until it has ended.
 */
final class Cleanup {
    final KeySet keys;
    final Reason reason; // may be null
    boolean onlyWaits; // for the requests
    boolean isStarted;
    boolean isDone;
    long startedAt;

    Cleanup(KeySet keys, Reason reason) {
        this.keys = keys;
        this.reason = reason;
    }

    Ranges ranges() {
        return keys.ranges();
    }
}
