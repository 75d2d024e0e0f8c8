// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import regfast.Exclusive.Reason;

/**
 * Drops the entries of keys, and then resets them if it has a reason. It starts when their requests
 * have finished, and so have all earlier cleanups of these keys.
 */
final class Cleanup {
    static final long NEVER = Long.MAX_VALUE;

    /** Is null unless the keys are reset. */
    final Reason reason;

    KeySet keys;

    /** The keys that are held afterwards. */
    Ranges holds = Ranges.NONE;

    /** When it goes on without the keys whose requests still run. */
    long waitsUntil = NEVER;

    /** It only waits for the requests. */
    boolean keepsEntries;

    /** It has one key, whose request has ignored its cancellation. */
    boolean isOverdue;

    boolean isStarted;
    boolean isDone;

    Cleanup(KeySet keys, Reason reason) {
        this.keys = keys;
        this.reason = reason;
    }

    Ranges ranges() {
        return keys.ranges();
    }
}
