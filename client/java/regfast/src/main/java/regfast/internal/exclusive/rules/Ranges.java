// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.function.Function;

/** An immutable set of key positions, which are unsigned, as ascending ranges with gaps between. */
public final class Ranges {
    public static final Ranges NONE = new Ranges(new long[0]);
    public static final Ranges ALL = of(0, -1);

    /** The first and the last position of each range, both included. */
    private final long[] bounds;

    private Ranges(long[] bounds) {
        this.bounds = bounds;
    }

    public static Ranges of(long first, long last) {
        return new Ranges(new long[] {first, last});
    }

    public static Ranges of(Collection<Long> positions) {
        List<Long> sorted = new ArrayList<>(positions);
        sorted.sort(Long::compareUnsigned);
        Builder ranges = new Builder();
        for (long position : sorted) {
            ranges.add(position, position);
        }
        return ranges.build();
    }

    static <T> Ranges unionOf(Collection<T> items, Function<T, Ranges> keysOf) {
        List<Ranges> sets = new ArrayList<>();
        for (T item : items) {
            Ranges keys = keysOf.apply(item);
            if (!keys.isEmpty()) {
                sets.add(keys);
            }
        }
        return sets.isEmpty() ? NONE : unite(sets);
    }

    /** Merges halves, so that each range is copied only a few times. */
    private static Ranges unite(List<Ranges> sets) {
        if (sets.size() == 1) {
            return sets.getFirst();
        }
        int half = sets.size() / 2;
        return unite(sets.subList(0, half)).union(unite(sets.subList(half, sets.size())));
    }

    public static boolean isBelow(long position, long other) {
        return Long.compareUnsigned(position, other) < 0;
    }

    /** Returns the number of ranges. */
    public int size() {
        return bounds.length / 2;
    }

    public long first(int index) {
        return bounds[2 * index];
    }

    public long last(int index) {
        return bounds[2 * index + 1];
    }

    public boolean isEmpty() {
        return bounds.length == 0;
    }

    public boolean contains(long position) {
        int index = search(position);
        return index < size() && !isBelow(position, first(index));
    }

    /** Returns the index of the first range that ends at or after a position, or the size. */
    private int search(long position) {
        int low = 0;
        int high = size();
        while (low < high) {
            int middle = (low + high) >>> 1;
            if (isBelow(last(middle), position)) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        return low;
    }

    /** Returns the fraction of all positions. It sums integers, so all libraries round alike. */
    public double share() {
        if (equals(ALL)) {
            return 1;
        }
        long count = 0;
        for (int i = 0; i < size(); i++) {
            count += last(i) - first(i) + 1;
        }
        return unsignedToDouble(count) / 0x1p64;
    }

    /** Both halves are exact as doubles, so the result is rounded only once. */
    private static double unsignedToDouble(long number) {
        return (number >>> 32) * 0x1p32 + (double) (number & 0xffffffffL);
    }

    /** A cast stops at 2^63. All greater doubles are even, so halving them loses nothing. */
    private static long doubleToUnsigned(double number) {
        return number < 0x1p63 ? (long) number : (long) (number / 2) << 1;
    }

    /**
     * Returns the lowest positions of the set, and at least one. The share is a fraction of all
     * positions below 1.
     */
    Ranges prefix(double share) {
        long left = doubleToUnsigned(Math.max(share * 0x1p64, 1));
        for (int i = 0; i < size(); i++) {
            long width = last(i) - first(i);
            if (!isBelow(width, left - 1)) {
                return intersect(of(0, first(i) + left - 1));
            }
            left -= width + 1;
        }
        return this;
    }

    public Ranges union(Ranges other) {
        if (isEmpty() || other.isEmpty()) {
            return isEmpty() ? other : this;
        }
        Builder union = new Builder();
        int i = 0;
        int j = 0;
        while (i < size() || j < other.size()) {
            boolean isOwnNext =
                    j == other.size() || (i < size() && isBelow(first(i), other.first(j)));
            if (isOwnNext) {
                union.add(first(i), last(i));
                i++;
            } else {
                union.add(other.first(j), other.last(j));
                j++;
            }
        }
        return union.build();
    }

    Ranges intersect(Ranges other) {
        if (isEmpty() || other.isEmpty()) {
            return NONE;
        }
        Builder common = new Builder();
        // Each step intersects all pending keys with every failed batch, so this must not visit all
        // of those keys.
        int i = search(other.first(0));
        int j = 0;
        while (i < size() && j < other.size()) {
            long first = isBelow(first(i), other.first(j)) ? other.first(j) : first(i);
            boolean endsFirst = isBelow(last(i), other.last(j));
            long last = endsFirst ? last(i) : other.last(j);
            if (!isBelow(last, first)) {
                common.add(first, last);
            }
            if (endsFirst) {
                i++;
            } else {
                j++;
            }
        }
        return common.build();
    }

    Ranges minus(Ranges other) {
        if (isEmpty() || other.isEmpty()) {
            return this;
        }
        if (equals(other)) {
            return NONE;
        }
        Builder gaps = new Builder();
        long next = 0;
        for (int i = 0; i < other.size(); i++) {
            if (isBelow(next, other.first(i))) {
                gaps.add(next, other.first(i) - 1);
            }
            next = other.last(i) + 1;
        }
        if (next != 0) {
            gaps.add(next, -1);
        }
        return intersect(gaps.build());
    }

    boolean overlaps(Ranges other) {
        return !intersect(other).isEmpty();
    }

    boolean covers(Ranges other) {
        return other.minus(this).isEmpty();
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Ranges ranges && Arrays.equals(bounds, ranges.bounds);
    }

    @Override
    public int hashCode() {
        return Arrays.hashCode(bounds);
    }

    @Override
    public String toString() {
        return Arrays.stream(bounds).mapToObj(Long::toHexString).toList().toString();
    }

    /** Collects ranges in the order of their first positions. */
    static final class Builder {
        private long[] bounds = new long[2];
        private int length;

        /** Returns false if the range overlaps or touches the previous one, and joins the two. */
        boolean add(long first, long last) {
            long end = length == 0 ? 0 : bounds[length - 1];
            boolean leavesGap = isBelow(end, first) && end + 1 != first;
            if (length > 0 && !leavesGap) {
                bounds[length - 1] = isBelow(end, last) ? last : end;
                return false;
            }
            if (length == bounds.length) {
                bounds = Arrays.copyOf(bounds, 2 * length);
            }
            bounds[length] = first;
            bounds[length + 1] = last;
            length += 2;
            return true;
        }

        Ranges build() {
            return length == 0 ? NONE : new Ranges(Arrays.copyOf(bounds, length));
        }
    }
}
