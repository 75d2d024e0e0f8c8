// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

/** The time of a machine's present event, and of its next step, in nanoseconds since its start. */
final class Timers {
    /** The time limit of a handover. */
    final long limit;

    long now;
    long wake;

    Timers(long limit) {
        this.limit = limit;
    }

    /** Reports whether a time has come, and otherwise asks for a step then. */
    boolean isDue(long time) {
        if (time > now) {
            wake = Math.min(wake, time);
        }
        return time <= now;
    }
}
