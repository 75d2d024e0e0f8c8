// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayDeque;
import java.util.Deque;
import regfast.internal.Interrupter;

/**
 * Bounds the messages that have not proved the secret. It evicts the oldest, so that idle
 * connections cannot crowd out the members.
 */
final class UnauthenticatedMessages {
    /** The bound is small, because each message occupies a thread. */
    static final int MAX_MESSAGES = 16;

    private final Deque<Interrupter> messages = new ArrayDeque<>();

    synchronized void add(Interrupter message) {
        if (messages.size() == MAX_MESSAGES) {
            Interrupter oldest = messages.removeFirst();
            oldest.cancel();
        }
        messages.addLast(message);
    }

    synchronized void remove(Interrupter message) {
        messages.remove(message);
    }
}
