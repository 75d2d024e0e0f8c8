// SPDX-License-Identifier: MIT
package regfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;

/**
 * Says what has happened since the previous result of a {@link Tracker}. Delete the state of lost
 * keys, and keep the rest whatever {@link #state} and {@link #wasStale} say.
 *
 * <p>A key that went away and came back is both lost and gained. So are all keys if {@link
 * Member#since} shows that the member was out of the ring meanwhile. All keys count as moved if the
 * placement is neither v2 nor crc32, or if the tracker was not read for 64 changes, or fewer in a
 * very large group.
 */
public interface Moves {
    /** Returns the members to which keys have gone, sorted by id. */
    List<Move> lost();

    /** Returns the members from which keys have come, sorted by id. */
    List<Move> gained();

    /** Returns whether a key is among those lost. */
    boolean isLost(byte[] key);

    /** Is like {@link #isLost(byte[])}. */
    default boolean isLost(String key) {
        return isLost(key.getBytes(UTF_8));
    }

    /** Returns whether a key is among those gained. */
    boolean isGained(byte[] key);

    /** Is like {@link #isGained(byte[])}. */
    default boolean isGained(String key) {
        return isGained(key.getBytes(UTF_8));
    }

    /** Returns the state of the copy. */
    ClusterState state();

    /** Returns the fencing token of the copy after these moves, or 0. */
    long fencingToken();

    /**
     * Returns whether the copy has become current again after a gap, in which some keys may have
     * gone and come back unseen. That is no loss: every outage of the registries causes it. A
     * failover in time does not, nor does a pause of this process during which the updates waited.
     */
    boolean wasStale();
}
