// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.ArrayList;
import java.util.List;
import regfast.Member;

/** Selects the members of the next ring by the rules of docs/reference/placements.md. */
final class NextRing {
    private NextRing() {}

    /** Returns the members that will be in the ring once all have their next weights. */
    static List<Member> members(List<Member> listed) {
        var next = new ArrayList<Member>();
        for (Member member : listed) {
            boolean isActive =
                    member.state() == Member.State.ALIVE || member.state() == Member.State.LEAVING;
            if (member.nextWeight().orElse(isActive ? 1 : 0) > 0) {
                next.add(member);
            }
        }
        // The change may start or end panic mode, which keeps unhealthy members in the ring.
        boolean hasHealthy = listed.stream().anyMatch(m -> m.healthy() && m.inRing());
        if (next.stream().anyMatch(Member::healthy)) {
            next.removeIf(m -> !m.healthy() && !(m.inRing() && hasHealthy));
        } else {
            next.removeIf(m -> !m.inRing() && !(hasHealthy && m.reason().equals("check_failed")));
        }
        return next;
    }

    /** Returns the weight of one of those members. */
    static int weightOf(Member member) {
        if (member.nextWeight().isEmpty()) {
            return member.weight();
        }
        return member.markedWeight() > 0 ? member.markedWeight() : member.nextWeight().getAsInt();
    }
}
