// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.WARNING;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import regfast.Exclusive;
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

    /** The remedy for DENIED. It says whether a secret is padded, so it is only for the log. */
    static String secretAdvice(Exclusive options) {
        boolean isPadded =
                options.secrets().stream()
                        .anyMatch(secret ->
                                !secret.equals(secret.trim()) || secret.startsWith("\uFEFF"));
        return isPadded
                ? "a secret of this member begins or ends with a space, a line end or a byte order"
                        + " mark, which is part of it; give all members the same bytes"
                : "give all members the same secret, and check the other member for a space or a"
                        + " byte order mark in it";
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
