// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.Map;

/**
 * One version of a watch's copy. Versions share a ring while no key changes its owner.
 *
 * @param ownAddress that this member has registered; empty if it is not known yet
 * @param members by id, in the bytewise order of the ids
 */
record View(boolean isCurrent, String ownAddress, Map<String, Listing> members, Arcs ring) {
    static final View NONE = new View(false, "", Map.of(), Arcs.EMPTY);

    Listing find(Name name) {
        Listing listed = members.getOrDefault(name.id(), Listing.NONE);
        return listed.name().equals(name) ? listed : Listing.NONE;
    }
}
