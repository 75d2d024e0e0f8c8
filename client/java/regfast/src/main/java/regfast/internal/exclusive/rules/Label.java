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
 * @param frozenAt when the key was reset or came into doubt. It is {@link #NOT_FROZEN} once the key
 *     has been used again.
 * @param isAuthoritative false for a key in doubt
 */
record Label(long generation, long frozenAt, boolean isAuthoritative) {
    /** As an unsigned number, this is above all timestamps. */
    static final long NOT_FROZEN = -1;

    static Label ofGeneration(long timestamp) {
        return new Label(timestamp, NOT_FROZEN, true);
    }

    static Label ofReset(long timestamp) {
        return new Label(0, timestamp, true);
    }

    boolean supersedes(Label other) {
        if (generation != other.generation) {
            return isBelow(other.generation, generation);
        }
        if (frozenAt != other.frozenAt) {
            return isBelow(other.frozenAt, frozenAt);
        }
        return isAuthoritative && !other.isAuthoritative;
    }

    /** Returns whether these entries have all the writes of those that lose against them. */
    boolean includes(Label loser) {
        boolean isEarlierState = loser.generation == generation && loser.frozenAt != NOT_FROZEN;
        return loser.generation == 0 || isEarlierState;
    }

    boolean isUnused() {
        return isAuthoritative && frozenAt != NOT_FROZEN;
    }

    /**
     * The first use starts a generation, because another member may have continued the previous
     * one.
     */
    Label asUsed() {
        return isUnused() ? ofGeneration(frozenAt) : this;
    }

    Label asAuthoritative() {
        return new Label(generation, frozenAt, true);
    }

    Label asInDoubt(long timestamp) {
        return new Label(generation, isBelow(frozenAt, timestamp) ? frozenAt : timestamp, false);
    }
}
