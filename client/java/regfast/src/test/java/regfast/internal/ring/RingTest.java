// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static regfast.ClusterState.CURRENT;
import static regfast.internal.ring.TestMember.many;
import static regfast.internal.ring.TestMember.snapshot;

import com.sun.management.ThreadMXBean;
import java.lang.management.ManagementFactory;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;
import java.util.Random;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import regfast.Choice;
import regfast.MatchOptions;
import regfast.Member;
import regfast.Owner;
import regfast.RegfastException;

class RingTest {
    private final Random random = new Random(1);

    private static byte[] key(int i) {
        return ("key-" + i).getBytes(UTF_8);
    }

    private static List<String> ids(List<Owner> owners) {
        return owners.stream().map(Owner::id).toList();
    }

    @ParameterizedTest
    @EnumSource(Placement.class)
    void aStringHasThePositionOfItsUtf8Bytes(Placement placement) {
        for (int length = 0; length < 1200; length++) {
            for (int limit : new int[] {0x80, 0x100, 0x900, 0x10000, 0x110000}) {
                String key = new String(random.ints(length, 0, limit).toArray(), 0, length);
                assertEquals(placement.position(key.getBytes(UTF_8)), placement.position(key));
            }
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"v2", "crc32"})
    void aLookupDoesNotAllocate(String placement) {
        GroupSnapshot snapshot = snapshot(placement, null, many(10, 1000));
        String[] keys = {"alice", "café", "ü".repeat(500), "k".repeat(500)};
        byte[] bytes = key(1);
        snapshot.ring().cache().admit();
        var threads = (ThreadMXBean) ManagementFactory.getThreadMXBean();
        long least = Long.MAX_VALUE;
        for (int round = 0; round < 5; round++) {
            long before = threads.getCurrentThreadAllocatedBytes();
            for (int i = 0; i < 1000; i++) {
                snapshot.owner(keys[i % keys.length], CURRENT);
                snapshot.owner(bytes, CURRENT);
            }
            least = Math.min(least, threads.getCurrentThreadAllocatedBytes() - before);
        }
        assertTrue(least < 1000, least + " bytes");
    }

    @ParameterizedTest
    @CsvSource({"v2,1,1", "v2,3,100", "v2,20,1300", "crc32,1,1", "crc32,20,1000"})
    void theTablesAndTheArcsAgreeWithTheSearch(String placement, int count, int weight) {
        Ring ring = snapshot(placement, null, many(count, weight)).ring();
        ring.cache().admit();
        for (int i = 0; i < 60_000; i++) {
            long position = random.nextLong();
            assertEquals(ring.points().search(position), ring.owner(position));
        }
        Ring.Table table = ring.table();
        int arcs = table.lasts().length;
        assertEquals(-1, table.lasts()[arcs - 1]);
        for (int i = 0; i < arcs; i++) {
            assertEquals(table.owners()[i], ring.owner(table.lasts()[i]));
            if (i > 0) {
                long first = table.lasts()[i - 1] + (placement.equals("v2") ? 1 : 1L << 32);
                assertEquals(table.owners()[i], ring.owner(first));
                assertNotEquals(table.owners()[i - 1], table.owners()[i]);
            }
        }
    }

    @Test
    void aPinIsAnArcOfItsOwn() {
        TestMember[] members = many(2, 1);
        members[0].pins = List.of(0L, 5L, -1L);
        members[1].pins = List.of(1L, 4L, 5L, 6L, -2L);
        Ring.Table table = snapshot("v2_exceptions", null, members).ring().table();
        Map<Long, Integer> owners = new HashMap<>();
        for (int i = 0; i < table.lasts().length; i++) {
            owners.put(table.lasts()[i], table.owners()[i]);
        }
        assertEquals(
                List.of(0, 1, 0, 1, 0),
                List.of(0L, 4L, 5L, -2L, -1L).stream().map(owners::get).toList());
    }

    @Test
    void aRingOfCrc32DoesNotDependOnItsPredecessor() {
        TestMember[] members = many(12, 300);
        GroupSnapshot old = snapshot("crc32", null, Arrays.copyOf(members, 9));
        members[2].inRing = false;
        members[5].weight = 500;
        Ring.Table reused = snapshot("crc32", old, members).ring().table();
        Ring.Table fresh = snapshot("crc32", null, members).ring().table();
        assertArrayEquals(fresh.lasts(), reused.lasts());
        assertArrayEquals(fresh.owners(), reused.owners());
    }

    @Test
    void aSnapshotSharesTheRingButReturnsItsOwnMembers() {
        TestMember[] members = many(1, 1000);
        GroupSnapshot old = snapshot("v2", null, members);
        members[0].load = 5;
        GroupSnapshot next = snapshot("v2_exceptions", old, members);
        assertSame(old.ring(), next.ring());
        assertSame(next.ring(), next.nextRing());
        assertEquals(5, next.match("a").load());
        List<Member> listed = TestMember.listed(members);
        GroupSnapshot fenced = GroupSnapshot.of("web", "v2", listed, 0, 8, 1, next, 1 << 20);
        assertEquals(8, fenced.owner("a", CURRENT).fencingToken());
    }

    @Test
    void theArcsOfPointsCoverTheirOwnersKeys() {
        TestMember[] members = many(3, 1300);
        members[1].disabledPoints = "0c1";
        Ring ring = snapshot("v2_exceptions", null, members).ring();
        List<Ring.Point> points = ring.pointsOf(1);
        assertEquals(1331, points.size());
        for (int number = 0; number < points.size(); number++) {
            Ring.Point point = points.get(number);
            assertEquals(number >= 6 && number <= 8, point.arc() == 0);
            assertEquals(ring.owner(point.position() + 1), point.next());
        }
        for (int i = 0; i < 3000; i++) {
            long position = random.nextLong();
            long count = points.stream().filter(point -> point.owns(position)).count();
            assertEquals(ring.owner(position) == 1 ? 1 : 0, count);
        }
    }

    @Test
    void setsOfPointsHaveOneForm() {
        assertEquals("0c1", PointSets.toggle(PointSets.toggle("04", 8), 7));
        assertEquals("", PointSets.toggle("001", 8));
        for (String invalid : List.of("1", "20", "2F", "2g", "2".repeat(1025))) {
            assertFalse(PointSets.isValid(invalid), invalid);
        }
    }

    @Test
    void theNextRingHasTheAnnouncedWeights() {
        TestMember[] members = many(4, 1000);
        members[0].nextWeight = OptionalInt.of(0);
        members[1].weight = 0;
        members[1].state = Member.State.DRAINING;
        members[1].inRing = false;
        members[1].nextWeight = OptionalInt.of(1000);
        members[1].markedWeight = 300;
        members[2].healthy = false;
        members[2].inRing = false;
        GroupSnapshot now = snapshot("v2", null, members);
        GroupSnapshot later = snapshot("v2", null, new TestMember("m1", 300), members[3]);
        for (int i = 0; i < 1000; i++) {
            assertEquals(later.match(key(i)).id(), now.nextOwner(key(i)).id());
        }
    }

    @Test
    void theLastHealthyMemberLeavesItsKeysToOneThatWasHealthy() {
        TestMember[] members = many(2, 1000);
        members[0].nextWeight = OptionalInt.of(0);
        members[1].healthy = false;
        members[1].inRing = false;
        assertTrue(snapshot("v2", null, members).nextRing().isEmpty());
        members[1].reason = "check_failed";
        assertEquals("m1", snapshot("v2", null, members).nextOwner("a").id());
    }

    @Test
    void aRingAboveTheBudgetIsRefused() {
        List<Member> members = TestMember.listed(many(10, 1000));
        var error =
                assertThrows(
                        RegfastException.class,
                        () -> GroupSnapshot.of("web", "crc32", members, 0, 0, 1, null, 100_000));
        assertEquals(RegfastException.Code.LIMIT, error.code());
        assertTrue(error.getMessage().contains("130000 bytes"), error.getMessage());
    }

    @Test
    void aForeignPlacementHasRandomMembersByWeight() {
        GroupSnapshot snapshot =
                snapshot("nginx", null, new TestMember("a", 1), new TestMember("b", 3));
        assertNull(snapshot.owner("a", CURRENT));
        assertThrows(UnsupportedOperationException.class, () -> snapshot.match("a"));
        int[] counts = new int[2];
        for (int i = 0; i < 4000; i++) {
            counts[snapshot.ring().randomMember(random)]++;
        }
        assertEquals(1000, counts[0], 100);
        assertThrows(RegfastException.class, snapshot("v2", null)::randomMember);
    }

    @ParameterizedTest
    @ValueSource(strings = {"v2", "crc32"})
    void zonesFollowTheOrderOfTheOwners(String placement) {
        TestMember[] members = many(9, 500);
        String[] zones = {"a", "a", "a", "a", "b", "b", "c"};
        for (int i = 0; i < zones.length; i++) {
            members[i].metadata = Map.of("zone", zones[i]);
        }
        GroupSnapshot snapshot = snapshot(placement, null, members);
        var chooser = new Chooser();
        for (int i = 0; i < 300; i++) {
            var rest = new ArrayList<>(ids(snapshot.owners(key(i), 9, false, CURRENT)));
            String inB = rest.stream().filter(id -> id.matches("m[45]")).findFirst().orElseThrow();
            Choice choice = chooser.choose(snapshot, key(i), MatchOptions.inZone("b"), CURRENT);
            assertEquals(new Choice(new Owner(inB, inB + ":80", 0, CURRENT), "b", true), choice);
            choice = chooser.choose(snapshot, key(i), MatchOptions.inZone("none"), CURRENT);
            assertEquals(rest.get(0), choice.owner().id());

            var expected = new ArrayList<String>();
            while (!rest.isEmpty()) {
                var taken = new HashSet<String>();
                for (String id : rest) {
                    if (taken.add(snapshot.member(id).orElseThrow().zone())) {
                        expected.add(id);
                    }
                }
                rest.removeAll(expected);
            }
            int count = 1 + i % 10;
            assertEquals(
                    expected.subList(0, Math.min(count, 9)),
                    ids(snapshot.owners(key(i), count, true, CURRENT)));
        }
    }

    @Test
    void aHotKeyIsSpreadAndOthersAreNot() {
        TestMember[] members = many(10, 1000);
        GroupSnapshot snapshot = snapshot("v2", null, members);
        var chooser = new Chooser();
        Map<String, Integer> counts = new HashMap<>();
        for (int i = 0; i < 100_000; i++) {
            if (i == 50_000) {
                members[3].instance++;
                snapshot = snapshot("v2", snapshot, members);
            }
            boolean isHot = i % 2 == 0;
            Choice choice =
                    chooser.choose(snapshot, key(isHot ? -1 : i), MatchOptions.spread(), CURRENT);
            assertTrue(isHot || choice.isOwner());
            counts.merge(choice.owner().id(), 1, Integer::sum);
        }
        counts.values().forEach(count -> assertEquals(10_000, count, 1500));
    }
}
