// SPDX-License-Identifier: MIT
package regfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import regfast.internal.exclusive.rules.KeySet;

/** A set of keys, whether or not they have entries. It never changes. */
public interface Keys {
    /**
     * The positions from first to last, both included. Compare them with {@link
     * Long#compareUnsigned}.
     */
    record Range(long first, long last) {}

    /**
     * Returns a set of the given keys in the placement v2, with which a test can call its store.
     */
    static Keys of(String... keys) {
        return KeySet.of(keys);
    }

    /**
     * Returns the unsigned position of a key in the placement {@code crc32}, and for any other name
     * that in {@code v2}. Different keys can have the same one. An index by position lets a store
     * visit only the entries in {@link #ranges}.
     */
    static long position(String placement, byte[] key) {
        return KeySet.placementOf(placement).position(key);
    }

    /** Is like {@link #position(String, byte[])}. */
    static long position(String placement, String key) {
        return KeySet.placementOf(placement).position(key);
    }

    /**
     * Returns ascending, disjoint ranges that contain all keys of the set. Check each key in them
     * with {@link #includes(byte[])}: if the group has another placement, one range has all
     * positions.
     *
     * @param placement the one that your index has passed to {@link #position(String, byte[])}
     */
    default List<Range> ranges(String placement) {
        return List.of(new Range(0, -1));
    }

    /** Returns whether a key is in the set. */
    boolean includes(byte[] key);

    /** Is like {@link #includes(byte[])}. */
    default boolean includes(String key) {
        return includes(key.getBytes(UTF_8));
    }

    /**
     * Returns whether {@link Exclusive.Store#pack} is called for the trial of a new member.
     * Requests for the keys then go on.
     */
    default boolean isCopy() {
        return false;
    }
}
