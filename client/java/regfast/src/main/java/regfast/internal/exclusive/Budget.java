// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.LinkedHashMap;
import java.util.Map;
import regfast.internal.Interrupter;

/**
 * Bounds the bytes and threads of the messages that have not proved the secret. It evicts the
 * oldest, so that idle visitors cannot crowd out the members.
 */
final class Budget {
    static final int MAX_BYTES = 16 << 20;

    /** Each message has a thread. */
    static final int MAX_MESSAGES = 16;

    private final Map<Interrupter, Integer> costs = new LinkedHashMap<>();

    synchronized void add(Interrupter message) {
        costs.put(message, 0);
        charge(message, 0);
    }

    /** Sets the size of a message, unless it has been evicted. */
    synchronized void charge(Interrupter message, int bytes) {
        costs.replace(message, Math.max(bytes, MAX_BYTES / MAX_MESSAGES));
        int total = costs.values().stream().mapToInt(Integer::intValue).sum();
        while (total > MAX_BYTES) {
            Interrupter oldest = costs.keySet().iterator().next();
            total -= costs.remove(oldest);
            oldest.cancel();
        }
    }

    synchronized void remove(Interrupter message) {
        costs.remove(message);
    }
}
