// SPDX-License-Identifier: MIT
package regfast.internal.load;

import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.atomic.LongAdder;
import java.util.stream.IntStream;
import regfast.internal.ring.PointSets;
import regfast.internal.ring.Ring.Point;

/** Adds up the costs of requests by the points that own their keys. It takes no lock. */
final class Meter {
    private final AtomicLongArray points = new AtomicLongArray(PointSets.CAPACITY);
    private final LongAdder other = new LongAdder();
    private final LongAdder excess = new LongAdder();
    private volatile Index index = new Index(List.of());

    /** The enabled points, in the signed order of their positions. */
    private static final class Index {
        final List<Point> byNumber;
        final int[] numbers;
        final long[] positions;

        Index(List<Point> byNumber) {
            this.byNumber = byNumber;
            numbers =
                    IntStream.range(0, byNumber.size())
                            .filter(number -> byNumber.get(number).arc() != 0)
                            .boxed()
                            .sorted(Comparator.comparingLong(n -> byNumber.get(n).position()))
                            .mapToInt(Integer::intValue)
                            .toArray();
            positions = Arrays.stream(numbers).mapToLong(n -> byNumber.get(n).position()).toArray();
        }

        /** Returns the number of the point whose arc has a position, or -1. */
        int find(long position) {
            if (numbers.length == 0) {
                return -1;
            }
            int found = Arrays.binarySearch(positions, position);
            int number = numbers[(found < 0 ? -found - 1 : found) % numbers.length];
            return byNumber.get(number).owns(position) ? number : -1;
        }
    }

    void add(long position, long cost) {
        if (cost > 1) {
            excess.add(cost * cost - cost);
        }
        int number = index.find(position);
        if (number < 0) {
            other.add(cost);
        } else {
            points.addAndGet(number, cost);
        }
    }

    void setPoints(List<Point> byNumber) {
        index = new Index(byNumber);
    }

    long takePoint(int number) {
        return points.getAndSet(number, 0);
    }

    /** Takes the costs of the keys that are in no arc. */
    long takeOther() {
        return other.sumThenReset();
    }

    /** Takes the amount by which the squares of the costs exceed the costs. */
    double takeExcess() {
        long sum = excess.sumThenReset();
        return sum < 0 ? 0x1p64 + (double) sum : (double) sum;
    }
}
