// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import regfast.Member;
import regfast.internal.Names;

/** The points of the placement v2, which are computed when they are needed. */
final class V2Points implements Points {
    private static final int BYTES_PER_LAYER = 36;
    private static final int INITIAL_CAPACITY = 16;

    private final Layer[] layers;

    /**
     * Has at most one point of a member in each sector.
     *
     * @param words the words a and b of the definition, as the low and the high half
     * @param count of its points, 1 to 1024
     * @param disabled the member's disabled points from this layer's first point on
     */
    record Layer(long words, int member, int count, String disabled) {
        /** Returns the number, within the layer, of its point in a sector. */
        int rank(int sector) {
            int a = (int) words;
            int b = (int) (words >>> 32);
            int x = ((sector ^ a) * ((a >>> 10) | 1)) & (SECTORS - 1);
            x = ((x ^ (x >>> 5) ^ b) * ((b >>> 10) | 1)) & (SECTORS - 1);
            return ((x ^ (x >>> 5)) + (a >>> 20)) & (SECTORS - 1);
        }

        boolean covers(int sector) {
            if (count == SECTORS && disabled.isEmpty()) {
                return true;
            }
            int rank = rank(sector);
            return rank < count && !PointSets.contains(disabled, rank);
        }

        long point(long sectorWords) {
            int low = (int) words + (int) sectorWords;
            int high = (int) (words >>> 32) + (int) (sectorWords >>> 32);
            return (Integer.toUnsignedLong(low * high) << OFFSET_SHIFT) | member;
        }
    }

    V2Points(List<Member> members, int[] weights) {
        var all = new ArrayList<Layer>();
        for (int i = 0; i < members.size(); i++) {
            all.addAll(layersOf(members.get(i), i, weights[i]));
        }
        layers = all.toArray(new Layer[0]);
    }

    static int countPoints(int weight) {
        return (weight * SECTORS + 500) / 1000;
    }

    static List<Layer> layersOf(Member member, int index, int weight) {
        var layers = new ArrayList<Layer>();
        long seed = Placement.V2.position(Names.bytes(member.id()));
        int count = countPoints(weight);
        String set = member.disabledPoints();
        for (int first = 0; first < count; first += SECTORS) {
            long words = splitMix(seed, first / SECTORS);
            String disabled = set.substring(Math.min(first / 4, set.length()));
            layers.add(new Layer(words, index, Math.min(count - first, SECTORS), disabled));
        }
        return layers;
    }

    static long wordsOf(int sector) {
        return splitMix(0, sector);
    }

    /** Returns output n of SplitMix64 (Steele, Lea and Flood, 2014). */
    private static long splitMix(long seed, int n) {
        long x = seed + (n + 1L) * 0x9e3779b97f4a7c15L;
        x = (x ^ (x >>> 30)) * 0xbf58476d1ce4e5b9L;
        x = (x ^ (x >>> 27)) * 0x94d049bb133111ebL;
        return x ^ (x >>> 31);
    }

    @Override
    public int search(long position) {
        long from = position & OFFSET_MASK;
        for (int sector = Points.sectorOf(position); ; sector = (sector + 1) % SECTORS) {
            long words = wordsOf(sector);
            long nearest = Long.MAX_VALUE;
            for (Layer layer : layers) {
                // The distance to an earlier point wraps around, and so exceeds a sector.
                long distance = (layer.point(words) - from) & Long.MAX_VALUE;
                if (distance < nearest && layer.covers(sector)) {
                    nearest = distance;
                }
            }
            if (nearest < Points.startOf(1)) {
                return Points.memberOf(nearest);
            }
            from = 0;
        }
    }

    @Override
    public long[] inSector(int sector) {
        long start = Points.startOf(sector);
        return inWindow(start, start | POINT_MASK, new BitSet());
    }

    @Override
    public long[] inWindow(long first, long last, BitSet seen) {
        int sector = Points.sectorOf(first);
        long words = wordsOf(sector);
        long from = first & POINT_MASK;
        long width = last - first;
        long[] points = new long[INITIAL_CAPACITY];
        int count = 0;
        for (Layer layer : layers) {
            long distance = (layer.point(words) - from) & Long.MAX_VALUE;
            if (distance > width || seen.get(layer.member) || !layer.covers(sector)) {
                continue;
            }
            if (count == points.length) {
                points = Arrays.copyOf(points, Math.min(4 * count, layers.length));
            }
            points[count++] = from + distance;
        }
        points = Arrays.copyOf(points, count);
        Arrays.sort(points);
        return points;
    }

    @Override
    public long bytes() {
        return (long) BYTES_PER_LAYER * layers.length;
    }
}
