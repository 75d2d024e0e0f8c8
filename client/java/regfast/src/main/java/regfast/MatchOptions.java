// SPDX-License-Identifier: MIT
package regfast;

import static java.nio.charset.StandardCharsets.UTF_8;

/**
 * Lets several members serve one key. Use it for state that any member can rebuild, such as a
 * cache. A write must invalidate the copies, or they must expire.
 *
 * @param zone chooses among the members of this zone, or among all if it has none in the ring. It
 *     has at most 255 bytes, and is empty for any zone.
 * @param cost the work that this request causes, in any unit from 1 to 65535. With a cost, a hot
 *     key goes to one of its first owners, preferably one that has been sent little for its weight.
 *     Other keys go to their owner. With 0, no key is spread.
 */
public record MatchOptions(String zone, int cost) {
    /** Sends every key to its owner. */
    public static final MatchOptions NONE = new MatchOptions("", 0);

    /** Validates the options. */
    public MatchOptions {
        if (zone.getBytes(UTF_8).length > 255
                || zone.chars().anyMatch(c -> c < 0x20 || c == 0x7f)) {
            throw new IllegalArgumentException(
                    "zone '" + zone + "': allowed are 255 bytes without control characters");
        }
        if (cost < 0 || cost > 65535) {
            throw new IllegalArgumentException("cost " + cost + ": allowed are 0 to 65535");
        }
    }

    /** Returns options that stay in a zone, and do not spread. */
    public static MatchOptions inZone(String zone) {
        return new MatchOptions(zone, 0);
    }

    /** Returns options that spread hot keys over all zones, with the cost 1. */
    public static MatchOptions spread() {
        return new MatchOptions("", 1);
    }
}
