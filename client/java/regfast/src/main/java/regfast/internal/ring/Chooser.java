// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import static java.util.stream.Collectors.groupingBy;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import regfast.Choice;
import regfast.ClusterState;
import regfast.MatchOptions;
import regfast.Member;
import regfast.Owner;

/** Answers the lookups with options of one watch. Its counts outlive the snapshots. */
public final class Chooser {
    private volatile Pools latest = new Pools(new Pool(Ring.EMPTY, new Spreader()), Map.of());

    /**
     * The members among which a lookup chooses. In v2 and crc32 a member's points do not depend on
     * the others, so a zone can have a ring of its own.
     */
    private record Pool(Ring ring, Spreader spreader) {}

    private record Pools(Pool all, Map<String, Pool> zones) {}

    /** Returns the member for a request. The snapshot's ring must be computed. */
    public Choice choose(
            GroupSnapshot snapshot, byte[] key, MatchOptions options, ClusterState state) {
        Ring all = snapshot.ring();
        long position = all.placement().position(key);
        if (options.equals(MatchOptions.NONE)) {
            int owner = all.owner(position);
            return new Choice(
                    snapshot.ownerAt(owner, state), all.members().get(owner).zone(), true);
        }
        Pools pools = latest;
        if (pools.all.ring != all) {
            pools = update(all);
        }
        Pool pool = pools.zones.getOrDefault(options.zone(), pools.all);
        int owner = pool.ring.owner(position);
        int chosen = owner;
        if (options.cost() > 0) {
            long now = System.nanoTime();
            chosen = pool.spreader.choose(pool.ring, position, owner, options.cost(), now);
        }
        Member member = pool.ring.members().get(chosen);
        return new Choice(
                new Owner(member.id(), member.address(), 0, state), member.zone(), chosen == owner);
    }

    private synchronized Pools update(Ring all) {
        Pools old = latest;
        if (old.all.ring == all) {
            return old;
        }
        Map<String, List<Member>> byZone = all.members().stream().collect(groupingBy(Member::zone));
        var zones = new HashMap<String, Pool>();
        byZone.forEach((zone, members) -> {
            if (zone.isEmpty()) {
                return; // no lookup can name it
            }
            Pool pool = old.zones.getOrDefault(zone, new Pool(Ring.EMPTY, new Spreader()));
            Ring ring = Ring.of(all.placement(), members, Member::weight, pool.ring);
            zones.put(zone, new Pool(ring, pool.spreader));
        });
        old.zones.forEach((zone, pool) -> {
            if (!pool.equals(zones.get(zone))) {
                pool.ring.dropCache();
            }
        });
        latest = new Pools(new Pool(all, old.all.spreader), zones);
        return latest;
    }
}
