// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.time.Duration;

/** Computes the delays of failed tasks and timers. */
final class Backoff {
    static final Duration LONGEST_DELAY = Duration.ofMinutes(1);

    private Backoff() {}

    /** Doubles the first delay for each retry. */
    static Duration delay(Duration first, int retries) {
        Duration delay = first.multipliedBy(1L << Math.min(retries, 16));
        return delay.compareTo(LONGEST_DELAY) < 0 ? delay : LONGEST_DELAY;
    }
}
