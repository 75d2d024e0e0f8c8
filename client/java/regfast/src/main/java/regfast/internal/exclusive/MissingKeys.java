// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayList;
import java.util.List;
import java.util.function.BiConsumer;
import regfast.Exclusive.Reason;

/** The keys that a member owns but does not hold, and when it will reset them. */
final class MissingKeys {
    private static final class Batch {
        final Reason reason;
        final long resetAt;
        Ranges keys;

        Batch(Ranges keys, Reason reason, long resetAt) {
            this.keys = keys;
            this.reason = reason;
            this.resetAt = resetAt;
        }
    }

    private final Timers timers;

    /** A key counts only in the first batch that has it. */
    private final List<Batch> batches = new ArrayList<>();

    MissingKeys(Timers timers) {
        this.timers = timers;
    }

    void add(Ranges keys, Reason reason, long delay) {
        batches.add(new Batch(keys, reason, timers.now + delay));
    }

    /** Adds keys that nobody will send. They share a batch, so that the list stays short. */
    void addOrphans(Ranges keys, Reason reason) {
        for (Batch batch : batches) {
            if (batch.reason == reason && batch.resetAt == 0) {
                batch.keys = batch.keys.plus(keys);
                return;
            }
        }
        batches.add(0, new Batch(keys, reason, 0));
    }

    void restartLimit() {
        batches.removeIf(batch -> batch.reason == Reason.TIMEOUT);
    }

    void clear() {
        batches.clear();
    }

    /** Takes all keys that are missing now, and resets those that are due and not blocked. */
    void update(Ranges missing, Ranges blocked, BiConsumer<Ranges, Reason> reset) {
        Ranges rest = missing;
        for (Batch batch : batches) {
            batch.keys = batch.keys.intersect(rest);
            rest = rest.minus(batch.keys);
            if (timers.isDue(batch.resetAt)) {
                reset.accept(batch.keys.minus(blocked), batch.reason);
                batch.keys = batch.keys.intersect(blocked);
            }
        }
        add(rest, Reason.TIMEOUT, timers.limit);
        batches.removeIf(batch -> batch.keys.isEmpty());
    }
}
