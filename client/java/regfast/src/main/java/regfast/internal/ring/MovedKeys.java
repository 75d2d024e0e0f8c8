// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.TreeMap;
import regfast.Move;
import regfast.internal.Names;

/** The keys that one change of the ring moves in one direction, each with the other member. */
public final class MovedKeys {
    static final MovedKeys NONE = new MovedKeys(Placement.V2, List.of());
    static final MovedKeys ALL = new MovedKeys(Placement.V2, List.of(new Arc(0, -1, "", "")));

    private static final Comparator<Arc> BY_END = (a, b) -> Long.compareUnsigned(a.last, b.last);

    private final Placement placement;
    private final List<Arc> arcs;

    /** A range of unsigned positions. The id and the address are empty for an unknown member. */
    record Arc(long first, long last, String id, String address) {
        double share() {
            return (((last - first) >>> 1) + 0.5) / 0x1p63;
        }
    }

    /** The arcs are in ascending order. */
    MovedKeys(Placement placement, List<Arc> arcs) {
        this.placement = placement;
        this.arcs = arcs;
    }

    public boolean isEmpty() {
        return arcs.isEmpty();
    }

    public boolean contains(byte[] key) {
        return otherId(key) != null;
    }

    /** Returns the id of the other member, "" if that is unknown, or null for any other key. */
    public String otherId(byte[] key) {
        long position = placement.position(key);
        int found = Collections.binarySearch(arcs, new Arc(position, position, "", ""), BY_END);
        int index = found < 0 ? -found - 1 : found;
        if (index == arcs.size() || Long.compareUnsigned(arcs.get(index).first, position) > 0) {
            return null;
        }
        return arcs.get(index).id;
    }

    /** Returns the share of each other member, sorted by id. */
    public List<Move> moves() {
        return summarize(List.of(this));
    }

    static List<Move> summarize(List<MovedKeys> changes) {
        var moves = new TreeMap<String, Move>(Names.BYTEWISE);
        for (MovedKeys keys : changes) {
            for (Arc arc : keys.arcs) {
                Move earlier = moves.get(arc.id);
                double share = arc.share() + (earlier == null ? 0 : earlier.share());
                moves.put(arc.id, new Move(arc.id, arc.address, Math.min(share, 1)));
            }
        }
        return List.copyOf(moves.values());
    }
}
