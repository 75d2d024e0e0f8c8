// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.ArrayList;
import java.util.List;
import regfast.internal.ring.Placement;

/** A ring as a table that gives every position an owner. It never changes. */
public final class Arcs {
    /** The keys that one member owns. */
    record OwnedKeys(Listing owner, Ranges keys) {}

    /** Stands for an empty ring, and for one with another placement than V2 and CRC32. */
    public static final Arcs EMPTY = new Arcs(Placement.V2, List.of(), new long[0], new int[0]);

    private final Placement placement;
    private final List<Listing> members;
    private final long[] lasts;
    private final int[] owners;

    /**
     * Takes the last position of each arc, ascending up to the greatest position, and its owner as
     * an index in the members.
     */
    public Arcs(Placement placement, List<Listing> members, long[] lasts, int[] owners) {
        this.placement = placement;
        this.members = members;
        this.lasts = lasts;
        this.owners = owners;
    }

    Placement placement() {
        return placement;
    }

    List<Listing> members() {
        return members;
    }

    boolean isEmpty() {
        return lasts.length == 0;
    }

    Ranges keysOf(Name name) {
        int index = members.stream().map(Listing::name).toList().indexOf(name);
        Ranges.Builder keys = new Ranges.Builder();
        for (int arc = 0; index >= 0 && arc < lasts.length; arc++) {
            if (owners[arc] == index) {
                keys.add(arc == 0 ? 0 : lasts[arc - 1] + 1, lasts[arc]);
            }
        }
        return keys.build();
    }

    /** Divides keys among their owners. */
    List<OwnedKeys> splitByOwner(Ranges keys) {
        if (isEmpty() || keys.isEmpty()) {
            return List.of();
        }
        Ranges.Builder[] byOwner = new Ranges.Builder[members.size()];
        for (int i = 0; i < keys.size(); i++) {
            long first = keys.first(i);
            long last;
            int arc = arcOf(first);
            do {
                last = Ranges.isBelow(lasts[arc], keys.last(i)) ? lasts[arc] : keys.last(i);
                int owner = owners[arc];
                if (byOwner[owner] == null) {
                    byOwner[owner] = new Ranges.Builder();
                }
                byOwner[owner].add(first, last);
                first = last + 1;
                arc++;
            } while (last != keys.last(i));
        }
        List<OwnedKeys> parts = new ArrayList<>();
        for (int owner = 0; owner < byOwner.length; owner++) {
            if (byOwner[owner] != null) {
                parts.add(new OwnedKeys(members.get(owner), byOwner[owner].build()));
            }
        }
        return parts;
    }

    private int arcOf(long position) {
        int low = 0;
        int high = lasts.length - 1;
        while (low < high) {
            int middle = (low + high) >>> 1;
            if (Ranges.isBelow(lasts[middle], position)) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        return low;
    }
}
