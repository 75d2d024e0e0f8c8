// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.WARNING;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import regfast.internal.Deadline;
import regfast.internal.handover.MemberLog;

/** Logs the failures that repeat, each at most once in ten seconds. */
final class Warnings {
    private static final Duration INTERVAL = Duration.ofSeconds(10);

    private final Map<String, Deadline> nextLines = new HashMap<>();
    private final MemberLog log;

    Warnings(MemberLog log) {
        this.log = log;
    }

    /** The text must be a constant. The error may be null. */
    void rarely(String text, String details, Throwable error) {
        if (isDue(text)) {
            log.log(WARNING, text + " (" + details + ")", error);
        }
    }

    private synchronized boolean isDue(String text) {
        Deadline next = nextLines.get(text);
        if (next != null && !next.hasPassed()) {
            return false;
        }
        nextLines.put(text, Deadline.after(INTERVAL));
        return true;
    }
}
