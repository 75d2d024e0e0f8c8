// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.Locale;

/** The word with which a receiver ends a message. */
public enum Reply {
    OK(200),
    RETRY(503),
    GONE(410),
    DENIED(403),
    INVALID(400);

    private final int httpStatus;

    Reply(int httpStatus) {
        this.httpStatus = httpStatus;
    }

    /** Returns the reply for a word, and null for anything else. */
    public static Reply of(String word) {
        for (Reply reply : values()) {
            if (reply.word().equals(word)) {
                return reply;
            }
        }
        return null;
    }

    public String word() {
        return name().toLowerCase(Locale.ROOT);
    }

    public int httpStatus() {
        return httpStatus;
    }
}
