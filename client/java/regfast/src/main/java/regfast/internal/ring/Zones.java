// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.HashMap;
import java.util.Map;
import regfast.Member;

/** Finds owners across zones, in rounds that each take one member of every zone. */
final class Zones {
    private final Ring ring;

    /** Element n counts the zones that have more than n members. */
    private final int[] roundSizes;

    Zones(Ring ring) {
        this.ring = ring;
        roundSizes = new int[ring.members().size()];
        var counts = new HashMap<String, Integer>();
        for (Member member : ring.members()) {
            roundSizes[counts.merge(member.zone(), 1, Integer::sum) - 1]++;
        }
    }

    /**
     * Returns the first n members. The nth owner within a zone belongs to round n, and the size of
     * each round is known, so a single walk can put every member into its place.
     */
    int[] owners(long position, int n) {
        int[] result = new int[Math.min(n, roundSizes.length)];
        int[] nextPlaces = new int[result.length + 1];
        for (int round = 0; round < result.length; round++) {
            nextPlaces[round + 1] = nextPlaces[round] + roundSizes[round];
        }
        Map<String, Integer> counts = new HashMap<>();
        int[] missing = {result.length};
        ring.walk(
                position,
                member -> {
                    int round =
                            counts.merge(ring.members().get(member).zone(), 1, Integer::sum) - 1;
                    if (round < result.length && nextPlaces[round] < result.length) {
                        result[nextPlaces[round]++] = member;
                        missing[0]--;
                    }
                    return missing[0] > 0;
                });
        return result;
    }
}
