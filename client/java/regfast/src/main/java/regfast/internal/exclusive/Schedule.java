// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.time.Duration;
import java.time.Instant;

/**
 * Says when a value of the map needs attention, by the wall clock.
 *
 * @param due the time that the application has computed from the value, or {@link Instant#MAX} if
 *     there is none or that has failed
 * @param fireAt when the timer fires, which differs from the due time after a firing that has not
 *     succeeded
 * @param retries the number of those firings
 */
record Schedule(Instant due, Instant fireAt, int retries) {
    static final Schedule NEVER = at(Instant.MAX);
    private static final Duration FIRST_RETRY_DELAY = Duration.ofMillis(100);

    static Schedule at(Instant due) {
        return new Schedule(due, due, 0);
    }

    static Schedule retry(Instant due, int earlierRetries) {
        Instant fireAt = Instant.now().plus(Backoff.delay(FIRST_RETRY_DELAY, earlierRetries));
        return new Schedule(due, fireAt, earlierRetries + 1);
    }

    boolean isDue() {
        return !due.isAfter(Instant.now());
    }
}
