// SPDX-License-Identifier: MIT
package regfast;

import static java.nio.charset.StandardCharsets.UTF_8;

/** A set of keys, whether or not they have entries. It never changes. */
public interface Keys {
    /** Returns whether a key is in the set. */
    boolean includes(byte[] key);

    /** Is like {@link #includes(byte[])}. */
    default boolean includes(String key) {
        return includes(key.getBytes(UTF_8));
    }

    /**
     * Returns whether {@link Exclusive.Store#pack} is called for a first copy or a trial. Requests
     * for the keys then go on.
     */
    default boolean isCopy() {
        return false;
    }
}
