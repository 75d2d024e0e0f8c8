// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static regfast.internal.ring.TestMember.many;
import static regfast.internal.ring.TestMember.snapshot;

import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.OptionalInt;
import java.util.Queue;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class TableCacheTest {
    private final Random random = new Random(1);
    private final Queue<Runnable> timers = new ArrayDeque<>();
    private long now;

    /** Makes lookups for one idle period, and returns whether the ring then has tables. */
    private boolean lookUp(TableCache cache, int perSecond) {
        for (int tenth = 0; tenth < 100; tenth++) {
            for (int i = 0; i < perSecond / 10; i++) {
                cache.use();
            }
            now += 100_000_000;
        }
        if (!timers.isEmpty()) {
            timers.remove().run();
        }
        return cache.use() != null;
    }

    private static boolean buildsTable(SectorTables tables, Ring ring, int sector) {
        for (int i = 0; i < SectorTables.SCANS_PER_TABLE; i++) {
            tables.tableOf(ring.points(), Points.startOf(sector));
        }
        return tables.tableOf(ring.points(), Points.startOf(sector)) != null;
    }

    @ParameterizedTest
    @CsvSource({"10,50000", "1000,6000"})
    void onlyBusyRingsKeepTables(long members, int busyRate) {
        var cache = new TableCache(1000 * members, () -> now, timers::add);
        assertFalse(lookUp(cache, busyRate / 4));
        assertTrue(lookUp(cache, busyRate));
        assertTrue(lookUp(cache, busyRate / 4));
        assertFalse(lookUp(cache, busyRate / 50));
        assertTrue(lookUp(cache, busyRate));
        assertFalse(lookUp(cache, 0));
        assertTrue(timers.isEmpty());
    }

    @Test
    void tablesStayWithinTheBudget() {
        Ring ring = snapshot("v2", null, many(10, 1000)).ring();
        var first = new SectorTables(10_000);
        var second = new SectorTables(10_000);
        var third = new SectorTables(10_000);
        first.charge(SectorTables.MAX_RING_BYTES);
        assertFalse(buildsTable(first, ring, 0));
        assertTrue(buildsTable(second, ring, 0));
        second.charge(SectorTables.MAX_RING_BYTES);
        assertFalse(buildsTable(third, ring, 0));
        first.release();
        first.charge(SectorTables.MAX_RING_BYTES); // a build that ends after the release
        assertTrue(buildsTable(third, ring, 0));
        second.release();
        third.release();
    }

    @Test
    void replacedRingsLoseTheirTables() {
        TestMember[] members = many(3, 1000);
        members[0].nextWeight = OptionalInt.of(0);
        GroupSnapshot old = snapshot("v2", null, members);
        old.ring().cache().admit();
        old.nextRing().cache().admit();
        GroupSnapshot same = snapshot("v2", old, members);
        assertNotNull(same.ring().cache().use());
        assertNull(old.nextRing().cache().use());
        snapshot("v2", same, many(2, 1000));
        assertNull(same.ring().cache().use());
    }

    /** The definition of a walk in a ring without pins. */
    private static int[] sortedWalk(Ring ring, long position) {
        var members = new LinkedHashSet<Integer>();
        long from = position & Points.OFFSET_MASK;
        for (int step = Points.sectorOf(position); members.size() < ring.members().size(); step++) {
            for (long point : ring.points().inSector(step % Points.SECTORS)) {
                if (point >= from) {
                    members.add(Points.memberOf(point));
                }
            }
            from = 0;
        }
        return members.stream().mapToInt(Integer::intValue).toArray();
    }

    @ParameterizedTest
    @CsvSource({"v2,1", "v2,3", "v2,60", "crc32,1", "crc32,3", "crc32,60"})
    void walksAgreeWithAndWithoutTables(String placement, int count) {
        TestMember[] members = many(count, 1000);
        int[] weights = {20, 300, 1000, 2300};
        for (int i = 0; i < count; i++) {
            members[i].weight = weights[i % weights.length];
            members[i].disabledPoints = i % 3 == 2 ? "eff7" : "";
        }
        Ring scanned = snapshot(placement, null, members).ring();
        Ring cached = snapshot(placement, null, members).ring();
        cached.cache().admit();
        SectorTables tables = cached.cache().use();
        for (int sector = 0; sector < Points.SECTORS; sector++) {
            assertTrue(buildsTable(tables, cached, sector));
        }
        long[] lasts = scanned.table().lasts();
        var positions = LongStream.builder().add(0).add(-1).add(Points.POINT_MASK);
        for (int i = 0; i < 50; i++) {
            long point = lasts[random.nextInt(lasts.length)];
            positions.add(point).add(point + (1L << Points.OFFSET_SHIFT)).add(random.nextLong());
        }
        for (long position : positions.build().toArray()) {
            int[] expected = sortedWalk(scanned, position);
            scanned.dropCache();
            assertArrayEquals(expected, scanned.owners(position, count));
            assertArrayEquals(expected, cached.owners(position, count));
            assertEquals(expected[0], cached.owner(position));
        }
    }

    @Test
    void evictionDuringLookups() throws Exception {
        Ring ring = snapshot("v2", null, many(50, 1000)).ring();
        // The positions are in few sectors, so that those soon have tables again.
        long[] positions = random.longs(100, 0, Points.startOf(4)).toArray();
        int[][] expected =
                Arrays.stream(positions).mapToObj(p -> ring.owners(p, 3)).toArray(int[][]::new);
        Callable<Void> reader =
                () -> {
                    for (int round = 0; round < 300; round++) {
                        ring.cache().admit();
                        for (int i = 0; i < positions.length; i++) {
                            assertArrayEquals(expected[i], ring.owners(positions[i], 3));
                            assertEquals(expected[i][0], ring.owner(positions[i]));
                        }
                        ring.dropCache();
                    }
                    return null;
                };
        long before = SectorTables.totalBytes.get();
        ExecutorService threads = Executors.newCachedThreadPool();
        try {
            for (Future<Void> result : threads.invokeAll(Collections.nCopies(4, reader))) {
                result.get();
            }
        } finally {
            threads.shutdown();
        }
        // The rings of other tests may have become idle meanwhile.
        assertTrue(SectorTables.totalBytes.get() <= before);
    }
}
