// SPDX-License-Identifier: MIT
package regfast.internal.ring;

/** Divides the circle into the longest arcs that have one owner in each of two rings. */
final class Arcs {
    /** Takes a range of unsigned positions, including both ends, and its owner in each ring. */
    interface Visitor {
        void visit(long first, long last, int from, int to);
    }

    private final Ring from;
    private final Ring to;
    private final Visitor visitor;
    private final long[] pinned;
    private int nextPin;

    // The arc that is being extended.
    private long first;
    private int fromOwner = -1;
    private int toOwner = -1;

    private Arcs(Ring from, Ring to, Visitor visitor) {
        this.from = from;
        this.to = to;
        this.visitor = visitor;
        pinned = Pins.union(from.pins(), to.pins());
    }

    /** Visits the arcs in ascending order. The rings are computed, and have the same placement. */
    static void visit(Ring from, Ring to, Visitor visitor) {
        var arcs = new Arcs(from, to, visitor);
        for (int sector = 0; sector < Points.SECTORS; sector++) {
            arcs.addSector(sector);
        }
        visitor.visit(arcs.first, -1, arcs.fromOwner, arcs.toOwner);
    }

    private void addSector(int sector) {
        var a = new Cursor(from.points(), sector);
        var b = new Cursor(to.points(), sector);
        for (long start = 0; start < Points.startOf(1); ) {
            long pointA = a.pointFrom(start);
            long pointB = b.pointFrom(start);
            long end = Math.min(pointA, pointB) | Points.MEMBER_MASK;
            long base = Points.startOf(sector);
            addAroundPins(
                    base | start, base | end, Points.memberOf(pointA), Points.memberOf(pointB));
            start = end + 1;
        }
    }

    private void addAroundPins(long start, long last, int a, int b) {
        long rest = start;
        while (nextPin < pinned.length && Long.compareUnsigned(pinned[nextPin], last) <= 0) {
            long pin = pinned[nextPin++];
            if (pin != rest) {
                add(rest, a, b);
            }
            add(pin, from.pins().memberOr(pin, a), to.pins().memberOr(pin, b));
            if (pin == last) {
                return;
            }
            rest = pin + 1;
        }
        add(rest, a, b);
    }

    /** Notes the owners from a position on. */
    private void add(long start, int a, int b) {
        if (a == fromOwner && b == toOwner) {
            return;
        }
        if (start != 0) {
            visitor.visit(first, start - 1, fromOwner, toOwner);
        }
        first = start;
        fromOwner = a;
        toOwner = b;
    }

    /** Moves upward through the points of one sector. */
    private static final class Cursor {
        private final long[] sorted;
        private final long beyond;
        private int index;

        Cursor(Points points, int sector) {
            sorted = points.inSector(sector);
            beyond = Points.OFFSET_MASK | points.search(Points.startOf(sector + 1));
        }

        /** A point at the sector's end stands for the first one beyond it. */
        long pointFrom(long start) {
            while (index < sorted.length && sorted[index] < start) {
                index++;
            }
            return index < sorted.length ? sorted[index] : beyond;
        }
    }
}
