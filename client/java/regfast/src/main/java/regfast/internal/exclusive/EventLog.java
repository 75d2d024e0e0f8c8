// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.WARNING;

import java.util.LinkedHashMap;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.function.BiConsumer;
import regfast.internal.exclusive.rules.Event;
import regfast.internal.exclusive.rules.Peer;
import regfast.internal.exclusive.rules.Ranges;

/** Logs what happens to keys. The batches for one peer share a line each second. */
final class EventLog {
    private static final long FLUSH_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1);

    private record Line(Event event, String suffix) {
        String text(double share) {
            return event.text + ": " + describe(share) + suffix;
        }
    }

    private final BiConsumer<System.Logger.Level, String> log;
    private final Map<Line, Double> shares = new LinkedHashMap<>();
    private final String remainingHint;
    private long flushAt = Long.MAX_VALUE;

    /** The hint is appended to the lines about keys that remain after leaving. */
    EventLog(BiConsumer<System.Logger.Level, String> log, String remainingHint) {
        this.remainingHint = remainingHint;
        this.log = log;
    }

    static String describe(double share) {
        return String.format(Locale.ROOT, "%.2f%% of the keys", 100 * share);
    }

    /** The peer may be null. */
    void add(long now, Event event, Peer peer, Ranges keys) {
        String suffix = peer == null ? "" : ", peer " + peer;
        if (event == Event.GROUP_ENDED || event == Event.LOST_BY_LEAVING) {
            suffix += remainingHint;
        }
        Line line = new Line(event, suffix);
        boolean isMove = event == Event.SENT || event == Event.RECEIVED;
        if (!isMove) {
            // The earlier moves come first, so that the lines stay in order.
            flush();
            log.accept(WARNING, line.text(keys.share()));
            return;
        }
        shares.merge(line, keys.share(), Double::sum);
        flushAt = Math.min(flushAt, now + FLUSH_INTERVAL_NANOS);
    }

    void flushIfDue(long now) {
        if (now >= flushAt) {
            flush();
        }
    }

    void flush() {
        shares.forEach((line, share) -> log.accept(System.Logger.Level.INFO, line.text(share)));
        shares.clear();
        flushAt = Long.MAX_VALUE;
    }
}
