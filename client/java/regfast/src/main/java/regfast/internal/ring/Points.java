// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.BitSet;

/**
 * The points of a ring that is not empty.
 *
 * <p>The circle has 1024 sectors with 2^32 offsets each. The lowest 22 bits of a position do not
 * count, so a point is one positive number: its offset, followed by the index of its member in
 * those bits. The points of a sector therefore sort by offset, and then by id.
 */
interface Points {
    int SECTORS = 1024;
    int SECTOR_SHIFT = 54;
    int OFFSET_SHIFT = 22;
    long MEMBER_MASK = (1L << OFFSET_SHIFT) - 1;
    long OFFSET_MASK = 0xffff_ffffL << OFFSET_SHIFT;
    long POINT_MASK = OFFSET_MASK | MEMBER_MASK;

    /** Returns the member of the first point at or after a position. It does not allocate. */
    int search(long position);

    /** Returns the points of a sector in ascending order. The caller must not change them. */
    long[] inSector(int sector);

    /**
     * Returns the points from first to last, which are positions in one sector, in ascending order.
     * It may leave out the points of the members that the caller has seen.
     */
    long[] inWindow(long first, long last, BitSet seen);

    /** Returns the approximate number of bytes that the points take. */
    long bytes();

    static int sectorOf(long position) {
        return (int) (position >>> SECTOR_SHIFT);
    }

    /** Returns the first position of a sector. Sector 1024 is sector 0. */
    static long startOf(int sector) {
        return (long) sector << SECTOR_SHIFT;
    }

    static int memberOf(long point) {
        return (int) (point & MEMBER_MASK);
    }

    /** Returns the position of a point, whose lowest bits are all 1. */
    static long positionOf(int sector, long point) {
        return startOf(sector) | point | MEMBER_MASK;
    }

    /** Scales the offset of a point or position to the range from 0 to {@code buckets - 1}. */
    static int bucketOf(long point, int buckets) {
        return (int) ((((point & OFFSET_MASK) >>> OFFSET_SHIFT) * buckets) >>> 32);
    }
}
