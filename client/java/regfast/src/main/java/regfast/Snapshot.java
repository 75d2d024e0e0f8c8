// SPDX-License-Identifier: MIT
package regfast;

import java.util.List;
import java.util.Optional;

/** One version of a group. It never changes. */
public interface Snapshot {
    /** Returns the name of the group. */
    String group();

    /** Returns the algorithm that maps keys to members. It is {@code v2} also with exceptions. */
    String placement();

    /** Returns the members sorted by id, including those that have recently left or failed. */
    List<Member> members();

    /** Returns the member with an id. */
    Optional<Member> member(String id);

    /** Returns a checksum. Snapshots with equal digests have equal owners. */
    long digest();

    /** Returns the fencing token as in {@link Owner}, or 0. */
    long fencingToken();

    /** Returns whether this library computes the placement, as it does for v2 and crc32. */
    boolean isLocal();

    /**
     * Returns the owner of a key in this version of the group.
     *
     * @throws RegfastException with {@code NOT_FOUND} if the ring is empty
     * @throws UnsupportedOperationException unless {@link #isLocal}
     */
    Member match(byte[] key);

    /** Is like {@link #match(byte[])}. */
    Member match(String key);

    /**
     * Returns the member that will own a key after the handovers that are announced, or else its
     * present owner. It fails as {@link #match(byte[])} does.
     */
    Member nextOwner(byte[] key);

    /** Is like {@link #nextOwner(byte[])}. */
    Member nextOwner(String key);

    /**
     * Returns a random member of the ring, by weight, for a request without a key.
     *
     * @throws RegfastException with {@code NOT_FOUND} if the ring is empty
     */
    Member randomMember();
}
