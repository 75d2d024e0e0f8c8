// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

import java.util.List;
import regfast.Member;

/**
 * Summarizes what a member's watch shows.
 *
 * @param isUnknown whether a registry that has just started cannot tell if the group has members
 * @param obstacle why there can be no handover, or null
 */
public record Group(Copy copy, boolean isUnknown, String obstacle) {
    public static final Group UNREAD = new Group(Copy.NONE, false, null);

    /** The default weight, except in the placement crc32. */
    static final int USUAL_WEIGHT = 1000;

    /** An entry of the group's list. The next weight may be {@link Fields#NONE}. */
    public record Entry(boolean isHealthy, boolean inRing, boolean isDrained, int nextWeight) {
        public static final Entry UNLISTED = new Entry(false, false, false, Fields.NONE);
    }

    /**
     * The watch's copy of the group.
     *
     * @param registry the instance of the registry from which it comes
     * @param defaultWeight that the registry would give this member
     * @param others the members with other ids
     */
    public record Copy(long registry, int defaultWeight, Entry self, List<Entry> others) {
        public static final Copy NONE = new Copy(0, 0, Entry.UNLISTED, List.of());
    }

    /** Returns the weight of a leased member that states none, in v2 and crc32. */
    public static int defaultWeight(String placement, List<Member> members) {
        boolean isInEtcd = !members.isEmpty() && members.getFirst().source().equals("etcd");
        return placement.equals("crc32") && !isInEtcd ? 10000 : USUAL_WEIGHT;
    }

    boolean hasCopy() {
        return !copy.equals(Copy.NONE);
    }

    public Entry self() {
        return copy.self;
    }

    boolean hasOtherHealthyOwner() {
        return copy.others.stream().anyMatch(other -> other.inRing && other.isHealthy);
    }

    /** Returns whether no other owner stays, and a member that would is still joining. */
    boolean awaitsNextOwner() {
        return copy.others.stream().noneMatch(m -> m.inRing && m.nextWeight != 0)
                && copy.others.stream().anyMatch(m -> !m.inRing && m.isHealthy && m.nextWeight > 0);
    }
}
