// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.api.Test;

class RangesTest {
    /** The first positions of six cells, which lie on both sides of the sign bit and the end. */
    private static final long[] CELLS = {0, 1, Long.MAX_VALUE, Long.MIN_VALUE, -2, -1};

    private static Ranges of(int cells) {
        Ranges.Builder ranges = new Ranges.Builder();
        for (int i = 0; i < CELLS.length; i++) {
            if ((cells >> i & 1) != 0) {
                ranges.add(CELLS[i], CELLS[(i + 1) % CELLS.length] - 1);
            }
        }
        return ranges.build();
    }

    @Test
    void agreesWithSetsOfBits() {
        for (int a = 0; a < 64; a++) {
            for (int b = 0; b < 64; b++) {
                assertEquals(of(a | b), of(a).union(of(b)));
                assertEquals(of(a | b | 4), Ranges.unionOf(List.of(a, 4, b), RangesTest::of));
                assertEquals(of(a & b), of(a).intersect(of(b)));
                assertEquals(of(a & ~b), of(a).minus(of(b)));
            }
            for (int i = 0; i < CELLS.length; i++) {
                assertEquals((a >> i & 1) != 0, of(a).contains(CELLS[i]));
            }
        }
        assertEquals(Ranges.ALL, of(63));
        assertEquals(1, Ranges.ALL.share());
        assertEquals(0.5, of(7).share());
        assertEquals(of(7), Ranges.ALL.prefix(0.5));
        assertEquals(of(1), Ranges.ALL.prefix(0));
        assertEquals(Ranges.of(0, 2), Ranges.ALL.prefix(3 / 0x1p64));
        assertEquals(of(22), of(54).prefix(0.5));
    }
}
