// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.Arrays;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.atomic.AtomicReferenceArray;

/**
 * Caches the points of the sectors that are busy, so that a change of the ring costs nothing until
 * its keys are looked up. It takes no lock.
 *
 * <p>Each point is in or after the slot that its offset suggests, and a free slot repeats the next
 * point. The last slots have the greatest offset, and the member of the first point beyond the
 * sector.
 */
final class SectorTables {
    /** A table costs about as much as this many searches, so it is built after them. */
    private static final int SEARCHES_PER_TABLE = 16;

    private static final int SLOTS_PER_POINT = 2;
    private static final long MAX_BYTES = 128 << 20;

    private final Points points;

    /** Is the same in all tables, so that a lookup need not wait for a table's size. */
    private final int buckets;

    private final long cachedSectors;
    private final AtomicIntegerArray searches = new AtomicIntegerArray(Points.SECTORS);
    private final AtomicReferenceArray<long[]> tables = new AtomicReferenceArray<>(Points.SECTORS);

    /** The weight of the ring is about its number of points. */
    SectorTables(Points points, long weight) {
        this.points = points;
        buckets = (int) (SLOTS_PER_POINT * weight / Points.SECTORS) + 1;
        cachedSectors = MAX_BYTES * Points.SECTORS / (weight * SLOTS_PER_POINT * Long.BYTES);
    }

    /** Is like {@link Points#search}, but allocates each table once. */
    int search(long position) {
        long[] table = tables.getAcquire(Points.sectorOf(position));
        if (table == null) {
            return searchWithoutTable(position);
        }
        long from = position & Points.OFFSET_MASK;
        int slot = Points.bucketOf(from, buckets);
        // These steps have no branch, which would often be mispredicted. Few keys need more.
        slot += (int) ((table[slot] - from) >>> 63);
        slot += (int) ((table[slot] - from) >>> 63);
        while (table[slot] < from) {
            slot++;
        }
        return Points.memberOf(table[slot]);
    }

    private int searchWithoutTable(long position) {
        int sector = Points.sectorOf(position);
        // Exactly one lookup builds the table. The others keep searching meanwhile.
        if (sector < cachedSectors && searches.incrementAndGet(sector) == SEARCHES_PER_TABLE) {
            tables.setRelease(sector, build(sector));
        }
        return points.search(position);
    }

    private long[] build(int sector) {
        long[] sorted = points.inSector(sector);
        long[] table = new long[buckets + sorted.length + 1];
        int size = 0;
        for (long point : sorted) {
            int end = Math.max(size, Points.bucketOf(point, buckets)) + 1;
            Arrays.fill(table, size, end, point);
            size = end;
        }
        int end = Math.max(size + 1, buckets);
        long beyond = Points.OFFSET_MASK | points.search(Points.startOf(sector + 1));
        Arrays.fill(table, size, end, beyond);
        return Arrays.copyOf(table, end);
    }

    void clear() {
        for (int sector = 0; sector < Points.SECTORS; sector++) {
            tables.set(sector, null);
            searches.set(sector, 0);
        }
    }
}
