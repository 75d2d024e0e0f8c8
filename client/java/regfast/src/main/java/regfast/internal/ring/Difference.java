// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.ArrayList;
import java.util.function.Predicate;
import regfast.Member;
import regfast.internal.ring.MovedKeys.Arc;

/** The keys that one member loses and gains between two rings. */
public record Difference(MovedKeys lost, MovedKeys gained) {
    /** Compares any two rings. If they are not comparable, all of the member's keys move. */
    public static Difference between(Ring from, Ring to, Predicate<Member> isSelf) {
        int before = from.indexOf(isSelf);
        int after = to.indexOf(isSelf);
        boolean isComparable =
                from.isComputed() && to.isComputed() && from.placement() == to.placement();
        if (!isComparable || (before < 0 && after < 0)) {
            return new Difference(keysOf(from, before), keysOf(to, after));
        }
        var lost = new ArrayList<Arc>();
        var gained = new ArrayList<Arc>();
        Arcs.visit(
                from,
                to,
                (first, last, oldOwner, newOwner) -> {
                    if (oldOwner == before && newOwner != after) {
                        Member other = to.members().get(newOwner);
                        lost.add(new Arc(first, last, other.id(), other.address()));
                    } else if (oldOwner != before && newOwner == after) {
                        Member other = from.members().get(oldOwner);
                        gained.add(new Arc(first, last, other.id(), other.address()));
                    }
                });
        return new Difference(
                new MovedKeys(to.placement(), lost), new MovedKeys(to.placement(), gained));
    }

    /** Returns the keys that a member may own. The index -1 has none. */
    private static MovedKeys keysOf(Ring ring, int index) {
        if (index < 0) {
            return MovedKeys.NONE;
        }
        if (!ring.isComputed()) {
            return MovedKeys.ALL;
        }
        var arcs = new ArrayList<Arc>();
        Arcs.visit(
                ring,
                ring,
                (first, last, owner, sameOwner) -> {
                    if (owner == index) {
                        arcs.add(new Arc(first, last, "", ""));
                    }
                });
        return new MovedKeys(ring.placement(), arcs);
    }
}
