// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.Map;

/**
 * One version of a watch's copy. Versions share a ring while no key changes its owner.
 *
 * @param members by id, in the bytewise order of the ids
 * @param next the ring after the announced changes
 */
record View(boolean isCurrent, Map<String, Peer> members, Arcs ring, Arcs next) {
    static final View NONE = new View(false, Map.of(), Arcs.EMPTY, Arcs.EMPTY);

    Peer find(Name name) {
        Peer peer = members.get(name.id());
        if (peer != null && peer.name().equals(name)) {
            return peer;
        }
        return new Peer(name, "", Peer.State.UNLISTED, false, false, false);
    }
}
