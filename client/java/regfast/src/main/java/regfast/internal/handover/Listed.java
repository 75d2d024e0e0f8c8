// SPDX-License-Identifier: MIT
package regfast.internal.handover;

import java.util.Optional;
import java.util.OptionalInt;
import java.util.function.Predicate;
import regfast.Member;
import regfast.Service;
import regfast.Snapshot;

/** Answers what both handovers ask of a snapshot about one instance of a service. */
public record Listed(Service service, long instance) {
    private static final int USUAL_WEIGHT = 1000;

    /** The default weight in a group that has come from the Go registry. */
    private static final int MIGRATED_WEIGHT = 10000;

    public boolean isSelf(Member member) {
        return member.id().equals(service.id()) && member.instance() == instance;
    }

    Optional<Member> self(Snapshot group) {
        return group.member(service.id()).filter(this::isSelf);
    }

    public boolean announces(Snapshot group, int weight) {
        return self(group).filter(m -> m.nextWeight().equals(OptionalInt.of(weight))).isPresent();
    }

    /** Returns whether an operator has drained it, so that an announcement has no effect. */
    public boolean isDrained(Snapshot group) {
        return self(group).filter(member -> member.reason().equals("drained")).isPresent();
    }

    public long countOthers(Snapshot group, Predicate<Member> matches) {
        return group.members().stream()
                .filter(member -> !member.id().equals(service.id()) && matches.test(member))
                .count();
    }

    /**
     * Returns the weight to announce. Without one of its own, it predicts the registry's choice.
     */
    public int firstWeight(Snapshot group) {
        Predicate<Member> isActive =
                member ->
                        member.state() == Member.State.ALIVE
                                || member.state() == Member.State.LEAVING;
        long migrated = countOthers(group, isActive.and(m -> m.weight() == MIGRATED_WEIGHT));
        boolean isMigrated = 2 * migrated > countOthers(group, isActive);
        return service.weight().orElse(isMigrated ? MIGRATED_WEIGHT : USUAL_WEIGHT);
    }
}
