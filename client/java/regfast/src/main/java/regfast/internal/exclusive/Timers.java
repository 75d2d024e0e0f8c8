// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.concurrent.TimeUnit;

/** The time of a machine's present event, and of its next step, in nanoseconds since its start. */
final class Timers {
    /** The time limit of a handover. */
    final long limit;

    /** After it, an offer is repeated. */
    final long interval;

    /** Within it, a member that is not silent answers. */
    final long window;

    long now;
    long wake;

    Timers(long limit) {
        this.limit = limit;
        interval = Math.min(limit / 10, TimeUnit.SECONDS.toNanos(1));
        window = 2 * interval;
    }

    /** Reports whether a time has come, and otherwise asks for a step then. */
    boolean isDue(long time) {
        if (time > now) {
            wake = Math.min(wake, time);
        }
        return time <= now;
    }
}
