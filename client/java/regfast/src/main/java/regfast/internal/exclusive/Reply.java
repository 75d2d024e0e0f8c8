// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.Locale;

/** The receiver's answer to a message. */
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

    /** Returns the reply for a word, and RETRY for anything else, including null. */
    public static Reply of(String word) {
        for (Reply reply : values()) {
            if (reply.word().equals(word)) {
                return reply;
            }
        }
        return RETRY;
    }

    public String word() {
        return name().toLowerCase(Locale.ROOT);
    }

    public int httpStatus() {
        return httpStatus;
    }
}
