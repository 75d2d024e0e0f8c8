// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.Locale;

/**
 * The word with which a receiver ends a message. It is not authenticated, unlike an answer. Null
 * stands for a failure of the transport, after which the message may have arrived all the same.
 */
public enum Reply {
    /** The message has been processed. That does not say which keys were taken. */
    OK(200),
    /** The message has broken off, or cannot be used now. */
    RETRY(503),
    /** The receiver will never take this message. */
    GONE(410),
    /** The message does not prove the secret. */
    DENIED(403),
    /** The message is malformed, or is for another group. */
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
