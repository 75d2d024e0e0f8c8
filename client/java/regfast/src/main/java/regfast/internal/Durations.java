// SPDX-License-Identifier: MIT
package regfast.internal;

import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;

/** Arithmetic for timeouts and pauses. */
public final class Durations {
    private Durations() {}

    public static Duration min(Duration a, Duration b) {
        return a.compareTo(b) < 0 ? a : b;
    }

    public static Duration max(Duration a, Duration b) {
        return a.compareTo(b) > 0 ? a : b;
    }

    /** Doubles a pause for each failure, up to a limit. Jitter shortens it by up to half. */
    public static Duration backoff(int failures, Duration first, Duration limit) {
        long nanos = min(first.multipliedBy(1L << Math.min(failures, 16)), limit).toNanos();
        return Duration.ofNanos(nanos - ThreadLocalRandom.current().nextLong(nanos / 2 + 1));
    }

    public static void sleep(Duration duration) throws InterruptedException {
        TimeUnit.NANOSECONDS.sleep(Math.max(duration.toNanos(), 1));
    }
}
