// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.Map;

/**
 * One version of a watch's copy. Versions share a ring while no key changes its owner.
 *
 * @param ownAddress the address that this member has registered, or empty if it is not known yet
 * @param members the members by id, in the bytewise order of the ids
 */
public record View(boolean isCurrent, String ownAddress, Map<String, Listing> members, Arcs ring) {
    static final View NONE = new View(false, "", Map.of(), Arcs.EMPTY);

    boolean hasRing() {
        return !ring.isEmpty();
    }

    View withoutRing() {
        return new View(isCurrent, ownAddress, members, Arcs.EMPTY);
    }

    Listing find(Name name) {
        Listing listed = members.getOrDefault(name.id(), Listing.NONE);
        return listed.name().equals(name) ? listed : Listing.NONE;
    }
}
