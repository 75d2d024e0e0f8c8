// SPDX-License-Identifier: MIT
package regfast.internal.lease;

import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import regfast.Member;
import regfast.Service;

/**
 * Decides whether a member may hold back its weight during a slow start.
 *
 * <p>Weights are relative, so a member that holds back shifts load to the others. It may do so only
 * while most other members of the ring are established: they had keys when it first read the group,
 * and have not restarted since. At least half of a group then has its full weight. A member with
 * others in its zone counts only those, because lookups may stay there.
 */
final class Peers {
    private final Service service;
    private final Map<String, Member> first = new HashMap<>();
    private final Set<String> established = new HashSet<>();

    /** Takes the members of the first read. */
    Peers(Service service, List<Member> members) {
        this.service = service;
        members.stream().filter(this::serves).forEach(member -> first.put(member.id(), member));
    }

    /** Members that only panic mode keeps in the ring cannot take more load. */
    private boolean serves(Member member) {
        return member.inRing() && member.healthy() && !member.id().equals(service.id());
    }

    boolean isEmpty() {
        return first.isEmpty();
    }

    /** A member that the list lacks counts as before: a restarted registry may not know it yet. */
    boolean areMostlyEstablished(List<Member> members, int ownWeight) {
        int newcomers = 0;
        int zoneNewcomers = 0;
        for (Member member : members) {
            established.remove(member.id());
            if (!serves(member)) {
                continue;
            }
            Member before = first.get(member.id());
            if (before != null && !hasRestarted(before, member, ownWeight)) {
                established.add(member.id());
            } else {
                newcomers++;
                zoneNewcomers += sharesZone(member) ? 1 : 0;
            }
        }
        long zoneEstablished =
                established.stream().map(first::get).filter(this::sharesZone).count();
        if (zoneEstablished + zoneNewcomers > 0) {
            return zoneEstablished > zoneNewcomers;
        }
        return established.size() > newcomers;
    }

    private boolean sharesZone(Member member) {
        return !member.zone().isEmpty() && member.zone().equals(service.metadata().get("zone"));
    }

    /** Does not rely on the time alone, because that can also change with the registry. */
    private static boolean hasRestarted(Member before, Member now, int ownWeight) {
        return now.weight() < before.weight()
                || (!now.since().equals(before.since()) && now.weight() <= ownWeight);
    }
}
