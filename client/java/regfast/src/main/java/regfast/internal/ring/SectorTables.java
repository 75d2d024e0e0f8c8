// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.Arrays;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReferenceArray;

/**
 * The tables of one busy ring. Each table caches the points of a sector, and is built by a lookup.
 * No method takes a lock.
 *
 * <p>Each point is in or after the slot that its offset suggests, and a free slot repeats the next
 * point. The last slots have the greatest offset, and the member of the first point beyond the
 * sector.
 */
final class SectorTables {
    /** A table costs about as much as this many scans of its sector, so it is built after them. */
    static final int SCANS_PER_TABLE = 16;

    static final long MAX_TOTAL_BYTES = Math.min(256 << 20, Runtime.getRuntime().maxMemory() / 2);

    /** One ring gets only half of the budget, so that a very large ring leaves room for others. */
    static final long MAX_RING_BYTES = MAX_TOTAL_BYTES / 2;

    /** The size of all tables in this process. */
    static final AtomicLong totalBytes = new AtomicLong();

    private static final int SLOTS_PER_POINT = 2;

    /** Is the same in all tables, so that a lookup need not wait for a table's size. */
    private final int buckets;

    private final AtomicIntegerArray scans = new AtomicIntegerArray(Points.SECTORS);
    private final AtomicReferenceArray<long[]> tables = new AtomicReferenceArray<>(Points.SECTORS);

    /**
     * The part of {@link #totalBytes} that these tables take. It is negative after their release.
     */
    private final AtomicLong bytes = new AtomicLong();

    /** The weight of the ring is about its number of points. */
    SectorTables(long weight) {
        buckets = (int) (SLOTS_PER_POINT * weight / Points.SECTORS) + 1;
    }

    /** Is like {@link Points#search}, but reads the sector's table if there is one. */
    int search(Points points, long position) {
        long[] table = tableOf(points, position);
        if (table == null) {
            return points.search(position);
        }
        return Points.memberOf(table[slotOf(table, position)]);
    }

    /** Returns the table of a position's sector, or null if the caller has to scan the points. */
    long[] tableOf(Points points, long position) {
        int sector = Points.sectorOf(position);
        long[] table = tables.getAcquire(sector);
        if (table == null) {
            countScan(points, sector);
        }
        return table;
    }

    /** Returns the slot of the first point at or after a position, in the table of its sector. */
    int slotOf(long[] table, long position) {
        long from = position & Points.OFFSET_MASK;
        int slot = Points.bucketOf(from, buckets);
        // These steps have no branch, which would often be mispredicted. Few keys need more.
        slot += (int) ((table[slot] - from) >>> 63);
        slot += (int) ((table[slot] - from) >>> 63);
        while (table[slot] < from) {
            slot++;
        }
        return slot;
    }

    private void countScan(Points points, int sector) {
        if (!hasRoom()) {
            return;
        }
        // Exactly one lookup builds the table. The others keep scanning meanwhile.
        int count = scans.incrementAndGet(sector);
        if (count == SCANS_PER_TABLE) {
            long[] table = build(points, sector);
            tables.setRelease(sector, table);
            charge((long) Long.BYTES * table.length);
        }
    }

    private long[] build(Points points, int sector) {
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

    /**
     * Returns whether another table may be built. Each builder can exceed the budget by one table.
     */
    private boolean hasRoom() {
        return bytes.get() < MAX_RING_BYTES && totalBytes.get() < MAX_TOTAL_BYTES;
    }

    /** Counts a new table against the budget, unless the tables were released during its build. */
    void charge(long size) {
        long sum = bytes.addAndGet(size);
        if (sum > 0) {
            totalBytes.addAndGet(size);
        }
    }

    /** Returns the size of the tables to the budget. It must be called only once. */
    void release() {
        long size = bytes.getAndSet(Long.MIN_VALUE);
        totalBytes.addAndGet(-size);
    }
}
