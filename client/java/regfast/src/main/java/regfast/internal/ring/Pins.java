// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.Arrays;
import java.util.List;
import java.util.TreeMap;
import java.util.stream.LongStream;
import regfast.Member;

/** The positions that are pinned to the members of a ring. */
final class Pins {
    static final Pins NONE = new Pins(List.of());

    private final long[] positions; // in signed order
    private final int[] members;

    Pins(List<Member> ring) {
        var pins = new TreeMap<Long, Integer>();
        for (int i = 0; i < ring.size(); i++) {
            for (long position : ring.get(i).pins()) {
                pins.putIfAbsent(position, i);
            }
        }
        positions = pins.keySet().stream().mapToLong(Long::longValue).toArray();
        members = pins.values().stream().mapToInt(Integer::intValue).toArray();
    }

    /** Returns the member that a position is pinned to, or else the other one. */
    int memberOr(long position, int other) {
        int index = positions.length == 0 ? -1 : Arrays.binarySearch(positions, position);
        return index < 0 ? other : members[index];
    }

    /** Returns the positions of both sets in unsigned order. */
    static long[] union(Pins a, Pins b) {
        return LongStream.concat(Arrays.stream(a.positions), Arrays.stream(b.positions))
                .distinct()
                .boxed()
                .sorted(Long::compareUnsigned)
                .mapToLong(Long::longValue)
                .toArray();
    }
}
