// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.Arrays;
import java.util.List;
import java.util.stream.IntStream;
import regfast.Keys;
import regfast.internal.ring.Placement;

/** The keys that have these positions in a placement. */
public record KeySet(Placement placement, Ranges ranges, boolean isCopy) implements Keys {
    public KeySet(Placement placement, Ranges ranges) {
        this(placement, ranges, false);
    }

    public static Keys of(String... keys) {
        List<Long> positions = Arrays.stream(keys).map(Placement.V2::position).toList();
        return new KeySet(Placement.V2, Ranges.of(positions));
    }

    public static Placement placementOf(String name) {
        return name.equals("crc32") ? Placement.CRC32 : Placement.V2;
    }

    @Override
    public List<Range> ranges(String name) {
        if (!ranges.isEmpty() && placementOf(name) != placement) {
            return Keys.super.ranges(name);
        }
        return IntStream.range(0, ranges.size())
                .mapToObj(i -> new Range(ranges.first(i), ranges.last(i)))
                .toList();
    }

    public boolean contains(long position) {
        return ranges.contains(position);
    }

    @Override
    public boolean includes(byte[] key) {
        return contains(placement.position(key));
    }
}
