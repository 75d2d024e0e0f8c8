// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.concurrent.TimeUnit;

/** The time of a machine's present event and of its next step, and the durations of its rules. */
final class Timers {
    /** The handover timeout limits the time without progress. */
    final long timeout;

    /** An offer is repeated after each retry interval. */
    final long retryInterval;

    /** A peer is silent if it has not answered for this time. */
    final long silenceTimeout;

    long now;

    /** The next step is due at this time. */
    long wakeAt;

    Timers(long timeout) {
        this.timeout = timeout;
        retryInterval = Math.min(timeout / 10, TimeUnit.SECONDS.toNanos(1));
        silenceTimeout = 2 * retryInterval;
    }

    /** Asks for a step at a time, unless that has come already. */
    void wakeBy(long time) {
        if (time > now) {
            wakeAt = Math.min(wakeAt, time);
        }
    }

    /**
     * Returns whether a time has come, and otherwise asks for a step then. It is the only effect
     * that a condition in these rules may have: a rule that tests a timer cannot forget to set it.
     */
    boolean isDue(long time) {
        wakeBy(time);
        return time <= now;
    }
}
