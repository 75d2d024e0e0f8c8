// SPDX-License-Identifier: MIT
package regfast.internal;

import java.time.Duration;

/** A point in time on the clock of {@link System#nanoTime}. */
public record Deadline(long nanos) {
    public static Deadline now() {
        return new Deadline(System.nanoTime());
    }

    public static Deadline after(Duration duration) {
        return now().plus(duration);
    }

    /** Is far enough away for any process, and near enough for the arithmetic. */
    public static Deadline never() {
        return after(Duration.ofDays(36500));
    }

    public Deadline plus(Duration duration) {
        return new Deadline(nanos + duration.toNanos());
    }

    public Deadline orEarlier(Deadline other) {
        return nanos - other.nanos < 0 ? this : other;
    }

    /** Is negative once the deadline has passed. */
    public long remainingNanos() {
        return nanos - System.nanoTime();
    }

    public Duration remaining() {
        return Duration.ofNanos(remainingNanos());
    }

    public boolean hasPassed() {
        return remainingNanos() <= 0;
    }
}
