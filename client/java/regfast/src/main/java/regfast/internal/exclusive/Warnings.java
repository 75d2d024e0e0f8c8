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
        boolean mayLog = tryAcquire(text);
        if (mayLog) {
            log.log(WARNING, text + " (" + details + ")", error);
        }
    }

    /** Returns whether a text may be logged now, and if so starts its next interval. */
    private synchronized boolean tryAcquire(String text) {
        Deadline next = nextLines.get(text);
        if (next != null && !next.hasPassed()) {
            return false;
        }
        nextLines.put(text, Deadline.after(INTERVAL));
        return true;
    }
}
