// SPDX-License-Identifier: MIT
package regfast.internal.handover;

import java.util.List;
import java.util.Optional;
import regfast.Member;
import regfast.Service;
import regfast.internal.lifecycle.Fields;
import regfast.internal.lifecycle.Group;
import regfast.internal.ring.GroupSnapshot;

/** Answers what both handovers ask of a snapshot about one instance of a service. */
public record Listed(Service service, long instance) {
    boolean isSelf(Member member) {
        return member.id().equals(service.id()) && member.instance() == instance;
    }

    /** Summarizes a snapshot for the lifecycle. */
    public Group.Copy describe(GroupSnapshot group) {
        Optional<Member> withOwnId = group.member(service.id());
        List<Member> others =
                group.members().stream().filter(m -> !m.id().equals(service.id())).toList();
        return new Group.Copy(
                group.registryInstance(),
                Group.defaultWeight(group.placement(), group.members()),
                withOwnId.filter(this::isSelf).map(Listed::entry).orElse(Group.Entry.UNLISTED),
                others.stream().map(Listed::entry).toList());
    }

    private static Group.Entry entry(Member member) {
        boolean isDrained = member.reason().equals("drained");
        int next = member.nextWeight().orElse(Fields.NONE);
        return new Group.Entry(member.healthy(), member.inRing(), isDrained, next);
    }
}
