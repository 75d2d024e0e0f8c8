// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.io.IOException;

/** A message that no repetition can mend. */
public final class RefusedMessageException extends IOException {
    private static final long serialVersionUID = 1;

    private final Reply reply;

    public RefusedMessageException(Reply reply, String problem) {
        super(problem);
        this.reply = reply;
    }

    static RefusedMessageException malformed() {
        return new RefusedMessageException(
                Reply.INVALID, "the message is malformed, or has another version");
    }

    static RefusedMessageException unauthenticated() {
        return new RefusedMessageException(
                Reply.DENIED, "the message has no proof of the group's secret");
    }

    public Reply reply() {
        return reply;
    }
}
