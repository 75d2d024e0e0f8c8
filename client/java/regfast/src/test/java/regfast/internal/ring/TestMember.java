// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;
import regfast.Member;
import regfast.internal.Names;
import regfast.internal.wire.ListedMember;

/** The fields of a member that the tests change, with those of a healthy one as the defaults. */
public final class TestMember {
    public final String id;
    public int weight;
    public OptionalInt nextWeight = OptionalInt.empty();
    public Member.State state = Member.State.ALIVE;
    public String reason = "registered";
    public Instant since = Instant.ofEpochSecond(1000);
    public boolean inRing = true;
    public boolean healthy = true;
    public Map<String, String> metadata = Map.of();
    public long instance = 1;
    public long load;
    public String disabledPoints = "";
    public List<Long> pins = List.of();
    public int markedWeight;
    public boolean rebalancingOff;

    public TestMember(String id, int weight) {
        this.id = id;
        this.weight = weight;
    }

    /** Returns members with the ids m0, m1 and so on. */
    public static TestMember[] many(int count, int weight) {
        var members = new TestMember[count];
        Arrays.setAll(members, i -> new TestMember("m" + i, weight));
        return members;
    }

    /** Returns a version of the group web. The previous one may be null. */
    public static GroupSnapshot snapshot(
            String placement, GroupSnapshot previous, TestMember... members) {
        return GroupSnapshot.of("web", placement, listed(members), 0, 7, 1, previous, 256 << 20);
    }

    static List<Member> listed(TestMember... members) {
        return Arrays.stream(members)
                .map(TestMember::build)
                .sorted(Comparator.comparing(Member::id, Names.BYTEWISE))
                .toList();
    }

    private Member build() {
        return new ListedMember(
                id,
                id + ":80",
                weight,
                nextWeight,
                state,
                reason,
                since,
                inRing,
                healthy,
                "",
                "",
                "",
                metadata,
                "lease",
                instance,
                Duration.ZERO,
                load,
                disabledPoints,
                pins,
                markedWeight,
                rebalancingOff);
    }
}
