// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.Ranges.isBelow;

/**
 * Orders two members' entries for one key. Its times are unsigned, and come from logical clocks.
 *
 * @param born when this history of writes began; 0 if the key has had no request since its reset
 * @param cut when these entries were reset or became a spare, unless they have had a request since
 * @param isHeld otherwise the key is a spare
 */
record Label(long born, long cut, boolean isHeld) {
    /** The cut of entries that nobody is known to have continued elsewhere. */
    static final long INFINITE = -1;

    static Label bornAt(long time) {
        return new Label(time, INFINITE, true);
    }

    boolean beats(Label other) {
        if (born != other.born) {
            return isBelow(other.born, born);
        }
        if (cut != other.cut) {
            return isBelow(other.cut, cut);
        }
        return isHeld && !other.isHeld;
    }

    /** Reports whether the winner has all the writes of this loser. */
    boolean isPartOf(Label winner) {
        return born == 0 || (born == winner.born && cut != INFINITE);
    }

    boolean isUnused() {
        return isHeld && cut != INFINITE;
    }

    Label asUsed() {
        return isUnused() ? bornAt(cut) : this;
    }

    Label asHeld() {
        return new Label(born, cut, true);
    }

    Label asSpare(long time) {
        return new Label(born, isBelow(cut, time) ? cut : time, false);
    }
}
