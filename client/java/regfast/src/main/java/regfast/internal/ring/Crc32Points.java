// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.Arrays;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import regfast.Member;
import regfast.internal.Names;

/** The points of the placement crc32, which have to be stored. */
final class Crc32Points implements Points {
    private final List<Member> members;
    private final int[] weights;
    private final long[][] sectors = new long[SECTORS][];
    private long count;

    /** Takes the points of unchanged members from a previous version, which may be null. */
    Crc32Points(List<Member> members, int[] weights, Crc32Points previous) {
        this.members = members;
        this.weights = weights;
        Arrays.fill(sectors, new long[0]);
        int[] sizes = new int[SECTORS];
        boolean[] isKept = new boolean[members.size()];
        if (previous != null) {
            keep(previous, sizes, isKept);
        }
        for (int i = 0; i < members.size(); i++) {
            String id = members.get(i).id();
            for (int n = 0; !isKept[i] && n < weights[i]; n++) {
                long position = Placement.CRC32.position(Names.bytes(n + id));
                append(Points.sectorOf(position), (position & OFFSET_MASK) | i, sizes);
            }
        }
        for (int sector = 0; sector < SECTORS; sector++) {
            sectors[sector] = Arrays.copyOf(sectors[sector], sizes[sector]);
            Arrays.sort(sectors[sector]);
            count += sizes[sector];
        }
    }

    private void keep(Crc32Points previous, int[] sizes, boolean[] isKept) {
        var indexes = new HashMap<String, Integer>();
        for (int i = 0; i < members.size(); i++) {
            indexes.put(members.get(i).id(), i);
        }
        int[] newIndexes = new int[previous.members.size()];
        for (int i = 0; i < newIndexes.length; i++) {
            Integer index = indexes.get(previous.members.get(i).id());
            newIndexes[i] = -1;
            if (index != null && weights[index] == previous.weights[i]) {
                newIndexes[i] = index;
                isKept[index] = true;
            }
        }
        for (int sector = 0; sector < SECTORS; sector++) {
            sectors[sector] = new long[previous.sectors[sector].length];
            for (long point : previous.sectors[sector]) {
                int index = newIndexes[Points.memberOf(point)];
                if (index >= 0) {
                    append(sector, (point & OFFSET_MASK) | index, sizes);
                }
            }
        }
    }

    private void append(int sector, long point, int[] sizes) {
        int size = sizes[sector]++;
        if (size == sectors[sector].length) {
            sectors[sector] = Arrays.copyOf(sectors[sector], size + size / 4 + 8);
        }
        sectors[sector][size] = point;
    }

    @Override
    public int search(long position) {
        long from = position & OFFSET_MASK;
        for (int sector = Points.sectorOf(position); ; sector = (sector + 1) % SECTORS) {
            int index = indexOf(sectors[sector], from);
            if (index < sectors[sector].length) {
                return Points.memberOf(sectors[sector][index]);
            }
            from = 0;
        }
    }

    @Override
    public long[] inSector(int sector) {
        return sectors[sector];
    }

    @Override
    public long[] inWindow(long first, long last, BitSet seen) {
        long[] sorted = sectors[Points.sectorOf(first)];
        return Arrays.copyOfRange(sorted, indexOf(sorted, first), indexOf(sorted, last));
    }

    /** Returns the index of the first point at or after a position in the points' sector. */
    private static int indexOf(long[] sorted, long position) {
        int found = Arrays.binarySearch(sorted, position & POINT_MASK);
        return found < 0 ? -found - 1 : found;
    }

    @Override
    public long bytes() {
        return Long.BYTES * count;
    }
}
