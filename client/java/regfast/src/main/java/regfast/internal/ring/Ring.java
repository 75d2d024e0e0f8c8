// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.nio.IntBuffer;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.function.IntPredicate;
import java.util.function.Predicate;
import java.util.function.ToIntFunction;
import java.util.random.RandomGenerator;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import regfast.Member;

/**
 * The members that own keys, and their points. It never changes, and is safe for concurrent use.
 *
 * <p>Snapshots share a ring while no key changes its owner, so its records of the members may be
 * older than theirs. Positions are unsigned, and members are given by their index in {@link
 * #members}. The methods that deal with positions need {@link #isComputed}.
 */
public final class Ring {
    /** A ring without members. */
    public static final Ring EMPTY = new Ring(null, List.of(), new int[0], null);

    private static final int BYTES_PER_MEMBER = 64;

    /** The expected number of points in the first window of a walk. */
    private static final int WINDOW_POINTS = 6;

    private final Placement placement;
    private final List<Member> members;
    private final int[] weights;
    private final long[] weightSums; // up to and including each member
    private final Points points;
    private final TableCache cache;
    private final Pins pins;
    private volatile Zones zones;

    /**
     * The longest arcs that have one owner.
     *
     * @param lasts the last position of each arc, ascending up to the greatest position
     * @param owners the member of each arc
     */
    @SuppressWarnings("ArrayRecordComponent")
    public record Table(long[] lasts, int[] owners) {}

    /**
     * A point of a member in v2, whether or not it is disabled. Pins play no part in it.
     *
     * @param arc how many positions it owns, up to its own; unsigned, and 0 if it is disabled
     * @param next the member of the next point on the ring
     */
    public record Point(long position, long arc, int next) {
        /** Returns whether a position is in the point's arc. */
        public boolean owns(long other) {
            return Long.compareUnsigned(position - other, arc) < 0;
        }
    }

    private Ring(Placement placement, List<Member> members, int[] weights, Points previous) {
        this.placement = placement;
        this.members = members;
        this.weights = weights;
        weightSums = new long[weights.length];
        long total = 0;
        for (int i = 0; i < weights.length; i++) {
            total += weights[i];
            weightSums[i] = total;
        }
        pins = placement == Placement.V2 ? new Pins(members) : Pins.NONE;
        if (placement == null || members.isEmpty()) {
            points = null;
        } else if (placement == Placement.V2) {
            points = new V2Points(members, weights);
        } else {
            points =
                    new Crc32Points(
                            members, weights, previous instanceof Crc32Points old ? old : null);
        }
        cache = points == null ? null : new TableCache(total);
    }

    /**
     * Returns the ring of some members, which is the previous one if that is equivalent.
     *
     * @param placement null if only a registry can compute it
     * @param members sorted by id
     * @param weightOf gives each a weight from 1 to 65535
     */
    static Ring of(
            Placement placement,
            List<Member> members,
            ToIntFunction<Member> weightOf,
            Ring previous) {
        int[] weights = members.stream().mapToInt(weightOf).toArray();
        boolean isSame =
                previous.placement == placement && Arrays.equals(previous.weights, weights);
        for (int i = 0; isSame && i < members.size(); i++) {
            isSame = differOnlyInWeight(members.get(i), previous.members.get(i));
        }
        return isSame
                ? previous
                : new Ring(placement, List.copyOf(members), weights, previous.points);
    }

    /** Returns whether two records are of the same process, with the same keys. */
    public static boolean isSameOwner(Member a, Member b) {
        return a.weight() == b.weight() && differOnlyInWeight(a, b);
    }

    private static boolean differOnlyInWeight(Member a, Member b) {
        return a.id().equals(b.id())
                && a.address().equals(b.address())
                && a.instance() == b.instance()
                && a.hashKey().equals(b.hashKey())
                && a.zone().equals(b.zone())
                && a.disabledPoints().equals(b.disabledPoints())
                && a.pins().equals(b.pins());
    }

    /** Returns the placement, or null if only a registry can compute it. */
    public Placement placement() {
        return placement;
    }

    /** Returns the members, sorted by id. In a next ring, they still show their present weights. */
    public List<Member> members() {
        return members;
    }

    public boolean isEmpty() {
        return members.isEmpty();
    }

    /** Returns whether the ring has members, and a placement that this library computes. */
    public boolean isComputed() {
        return points != null;
    }

    /** Returns the first member that matches, or -1. */
    public int indexOf(Predicate<Member> matches) {
        for (int i = 0; i < members.size(); i++) {
            if (matches.test(members.get(i))) {
                return i;
            }
        }
        return -1;
    }

    /** Returns the member that owns a position. */
    public int owner(long position) {
        SectorTables tables = cache.use();
        int member = tables == null ? points.search(position) : tables.search(points, position);
        return pins.memberOr(position, member);
    }

    /** Returns the first n owners of a position, or all members if there are fewer. */
    int[] owners(long position, int n) {
        int[] owners = new int[Math.min(n, members.size())];
        IntBuffer buffer = IntBuffer.wrap(owners);
        walk(
                position,
                member -> {
                    buffer.put(member);
                    return buffer.hasRemaining();
                });
        return owners;
    }

    /**
     * Visits each member once, in the order of the owners, while the visitor returns true.
     *
     * <p>It reads a sector's table if there is one. Otherwise it scans for the points in a window
     * after the position, and sorts only those. Each window is twice as wide as the last, so a long
     * walk needs few scans.
     */
    void walk(long position, IntPredicate visitor) {
        var walk = new Walk(members.size(), visitor);
        int pinned = pins.memberOr(position, -1);
        if (pinned >= 0) {
            walk.visit(pinned);
        }
        long weight = weightSums[weightSums.length - 1];
        long width = Points.POINT_MASK / (weight / Points.SECTORS + 1) * WINDOW_POINTS;
        long first = position & ~Points.MEMBER_MASK;
        while (walk.left > 0) {
            long last = first | Points.POINT_MASK;
            SectorTables tables = cache.use();
            long[] table = tables == null ? null : tables.tableOf(points, first);
            if (table != null) {
                walk.visitPoints(table, tables.slotOf(table, first));
            } else {
                last = (first + Math.min(width, last - first)) | Points.MEMBER_MASK;
                width = Math.min(2 * width, Points.POINT_MASK);
                walk.visitPoints(points.inWindow(first, last, walk.seen), 0);
            }
            first = last + 1;
        }
    }

    /** Passes each member to a visitor at most once. */
    private static final class Walk {
        final IntPredicate visitor;
        final BitSet seen;

        /** The number of members yet to visit, or 0 once the visitor has returned false. */
        int left;

        Walk(int members, IntPredicate visitor) {
            this.visitor = visitor;
            seen = new BitSet(members);
            left = members;
        }

        void visitPoints(long[] points, int start) {
            for (int i = start; i < points.length && left > 0; i++) {
                visit(Points.memberOf(points[i]));
            }
        }

        void visit(int member) {
            if (seen.get(member)) {
                return;
            }
            seen.set(member);
            boolean wantsMore = visitor.test(member);
            left = wantsMore ? left - 1 : 0;
        }
    }

    /** Lists the owners of all positions. */
    public Table table() {
        var lasts = LongStream.builder();
        var owners = IntStream.builder();
        // A point of crc32 has only the upper 32 bits, and the handover protocol shows that.
        long mask = placement == Placement.CRC32 ? ~Points.MEMBER_MASK : -1;
        Arcs.visit(
                this,
                this,
                (first, last, from, to) -> {
                    lasts.add(last == -1 ? last : last & mask);
                    owners.add(to);
                });
        return new Table(lasts.build().toArray(), owners.build().toArray());
    }

    /** Returns the points of a member in v2 that a set of disabled points can describe. */
    public List<Point> pointsOf(int index) {
        Member member = members.get(index);
        var result = new Point[Math.min(V2Points.countPoints(weights[index]), PointSets.CAPACITY)];
        List<V2Points.Layer> layers = V2Points.layersOf(member, index, weights[index]);
        long before = lastPosition();
        for (int sector = 0; sector < Points.SECTORS; sector++) {
            long[] sorted = points.inSector(sector);
            for (int layer = 0; layer < layers.size(); layer++) {
                int number = layer * Points.SECTORS + layers.get(layer).rank(sector);
                if (number < result.length) {
                    long point = layers.get(layer).point(V2Points.wordsOf(sector));
                    result[number] = describe(sector, point, sorted, before);
                }
            }
            if (sorted.length > 0) {
                before = Points.positionOf(sector, sorted[sorted.length - 1]);
            }
        }
        return List.of(result);
    }

    /** The position before is that of the last point in an earlier sector. */
    private Point describe(int sector, long point, long[] sorted, long before) {
        long position = Points.positionOf(sector, point);
        int found = Arrays.binarySearch(sorted, point);
        int after = found < 0 ? -found - 1 : found + 1;
        int next =
                after < sorted.length
                        ? Points.memberOf(sorted[after])
                        : points.search(Points.startOf(sector + 1));
        if (found < 0) {
            return new Point(position, 0, next);
        }
        if (found > 0) {
            return new Point(
                    position, position - Points.positionOf(sector, sorted[found - 1]), next);
        }
        return new Point(position, position == before ? -1 : position - before, next);
    }

    private long lastPosition() {
        for (int sector = Points.SECTORS - 1; ; sector--) {
            long[] sorted = points.inSector(sector);
            if (sorted.length > 0) {
                return Points.positionOf(sector, sorted[sorted.length - 1]);
            }
        }
    }

    /** Returns a member by weight. This needs no points, so it works in every placement. */
    int randomMember(RandomGenerator random) {
        long sum = 1 + random.nextLong(weightSums[weightSums.length - 1]);
        int found = Arrays.binarySearch(weightSums, sum);
        return found < 0 ? -found - 1 : found;
    }

    Zones zones() {
        if (zones == null) {
            zones = new Zones(this);
        }
        return zones;
    }

    Points points() {
        return points;
    }

    TableCache cache() {
        return cache;
    }

    Pins pins() {
        return pins;
    }

    /** Returns the approximate number of bytes that the ring takes without its cache. */
    long bytes() {
        return (long) BYTES_PER_MEMBER * members.size() + (points == null ? 0 : points.bytes());
    }

    /** Releases the cache of a ring that is no longer busy, but that a tracker may keep. */
    void dropCache() {
        if (cache != null) {
            cache.drop();
        }
    }
}
