// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.BitSet;
import regfast.Keys;
import regfast.internal.ring.Placement;

/**
 * The keys that have these positions in a placement.
 *
 * @param changed null, or the bitmap of a first copy, in which a key's bit must be set too
 */
record KeySet(Placement placement, Ranges ranges, BitSet changed, boolean isCopy) implements Keys {
    KeySet(Placement placement, Ranges ranges) {
        this(placement, ranges, null, false);
    }

    static int bitOf(long position) {
        return (int) (position >>> 32) & 0xffff;
    }

    boolean contains(long position) {
        return (changed == null || changed.get(bitOf(position))) && ranges.contains(position);
    }

    @Override
    public boolean includes(byte[] key) {
        return contains(placement.position(key));
    }
}
