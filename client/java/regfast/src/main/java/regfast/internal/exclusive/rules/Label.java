// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static regfast.internal.exclusive.rules.Ranges.isBelow;

/**
 * The version of a key's entries. If two members have a key, it decides whose entries survive. Its
 * times are unsigned, and come from the members' logical clocks.
 *
 * @param generation identifies an unbroken history of writes, by the time at which it began. It is
 *     0 if the key has not been used since it was reset, so such a key loses against any entries
 *     that return.
 * @param unusedSince when the key was reset or came into doubt. It is {@link #IN_USE} once the key
 *     has been used again.
 * @param isAuthoritative false for a key in doubt
 */
record Label(long generation, long unusedSince, boolean isAuthoritative) {
    /** As an unsigned number, this is above all timestamps. */
    static final long IN_USE = -1;

    static Label ofGeneration(long timestamp) {
        return new Label(timestamp, IN_USE, true);
    }

    static Label ofReset(long timestamp) {
        return new Label(0, timestamp, true);
    }

    boolean supersedes(Label other) {
        if (generation != other.generation) {
            return isBelow(other.generation, generation);
        }
        if (unusedSince != other.unusedSince) {
            return isBelow(other.unusedSince, unusedSince);
        }
        return isAuthoritative && !other.isAuthoritative;
    }

    /** Returns whether these entries have all the writes of those that lose against them. */
    boolean includes(Label loser) {
        boolean isEarlierState = loser.generation == generation && loser.unusedSince != IN_USE;
        return loser.generation == 0 || isEarlierState;
    }

    boolean isUnused() {
        return isAuthoritative && unusedSince != IN_USE;
    }

    /**
     * The first use starts a generation, because another member may have continued the previous
     * one.
     */
    Label asUsed() {
        return isUnused() ? ofGeneration(unusedSince) : this;
    }

    Label asAuthoritative() {
        return new Label(generation, unusedSince, true);
    }

    Label asInDoubt(long timestamp) {
        return new Label(
                generation, isBelow(unusedSince, timestamp) ? unusedSince : timestamp, false);
    }
}
