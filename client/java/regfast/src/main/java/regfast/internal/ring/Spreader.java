// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import regfast.Member;

/**
 * Finds hot keys by the weighted method of Misra and Gries, and divides each among its first
 * owners. "Hot keys" in docs/reference/placements.md explains the numbers.
 */
final class Spreader {
    private static final int MAX_COPIES = 1024;
    private static final int COPIES_PER_MEMBER = 16;
    private static final int LOOKUPS_PER_COPY = 6;
    private static final int WAYS = 4;
    private static final int SETS_PER_MEMBER = 8;
    private static final int MAX_SETS = 32768;
    private static final int HALF_LIFE_LOOKUPS_PER_MEMBER = 200;
    private static final long HALF_LIFE_NANOS = TimeUnit.MINUTES.toNanos(1);

    private final Map<Long, HotKey> hotKeys = new HashMap<>();
    private Ring ring = Ring.EMPTY;

    // The counters, in sets of four.
    private long[] positions = {};
    private float[] costs = {};
    private float[] lookups = {};

    private double totalCost;
    private float[] loads = {}; // the costs sent to each member, divided by its weight
    private int lookupsUntilDecay;
    private long decayAt;

    private static final class HotKey {
        int[] owners = {};
        int previous; // the index of the last choice among them
    }

    /** Counts a lookup at a time of {@link System#nanoTime}, and returns the member for it. */
    synchronized int choose(Ring current, long position, int owner, int cost, long now) {
        if (ring != current) {
            use(current, now);
        }
        if (lookupsUntilDecay == 0 || now - decayAt > 0) {
            decay(now);
        }
        int copies = count(position, cost);
        int chosen = copies > 1 ? chooseCopy(position, copies) : owner;
        loads[chosen] += (float) cost / ring.members().get(chosen).weight();
        return chosen;
    }

    private int chooseCopy(long position, int copies) {
        HotKey key = hotKeys.computeIfAbsent(position, _ -> new HotKey());
        if (key.owners.length < copies) {
            key.owners = ring.owners(position, Math.min(2 * copies, MAX_COPIES));
        }
        int other = ThreadLocalRandom.current().nextInt(copies);
        if (key.previous >= copies || loads[key.owners[other]] < loads[key.owners[key.previous]]) {
            key.previous = other;
        }
        return key.owners[key.previous];
    }

    /** A new member starts with the mean load, or it would get all hot requests at first. */
    private void use(Ring next, long now) {
        List<Member> members = next.members();
        int counters = WAYS * Math.min(SETS_PER_MEMBER * members.size(), MAX_SETS);
        if (counters > 2 * positions.length || positions.length > 4 * counters) {
            positions = new long[counters];
            costs = new float[counters];
            lookups = new float[counters];
            totalCost = 0;
            loads = new float[0];
            lookupsUntilDecay = 2 * HALF_LIFE_LOOKUPS_PER_MEMBER * members.size();
            decayAt = now + HALF_LIFE_NANOS;
        }
        var known = new HashMap<String, Float>();
        float mean = 0;
        for (int i = 0; i < loads.length; i++) {
            known.put(ring.members().get(i).id(), loads[i]);
            mean += loads[i] / loads.length;
        }
        loads = new float[members.size()];
        for (int i = 0; i < loads.length; i++) {
            loads[i] = known.getOrDefault(members.get(i).id(), mean);
        }
        ring = next;
        hotKeys.clear();
    }

    /** The lookups decay only with time, or a rare but costly key would never have enough. */
    private void decay(long now) {
        float factor = 0.5f;
        float lookupsFactor = 1;
        if (now - decayAt > 0) {
            factor = Math.scalb(0.5f, (int) ((decayAt - now) / HALF_LIFE_NANOS));
            lookupsFactor = factor;
            decayAt = now + HALF_LIFE_NANOS;
        }
        scale(costs, factor);
        scale(lookups, lookupsFactor);
        scale(loads, factor);
        totalCost *= factor;
        lookupsUntilDecay = HALF_LIFE_LOOKUPS_PER_MEMBER * loads.length;
        hotKeys.clear(); // keys that have cooled down would stay forever
    }

    private static void scale(float[] values, float factor) {
        for (int i = 0; i < values.length; i++) {
            values[i] *= factor;
        }
    }

    /** Adds a lookup, and returns the key's number of copies. */
    private int count(long position, float cost) {
        totalCost += cost;
        lookupsUntilDecay--;
        long mixed = ((position ^ (position >>> 32)) * 0x9e3779b97f4a7c15L) >>> 32;
        int first = WAYS * (int) ((mixed * (positions.length / WAYS)) >>> 32);
        int least = first;
        for (int i = first; i < first + WAYS; i++) {
            if (positions[i] == position) {
                costs[i] += cost;
                lookups[i]++;
                int byCost = (int) (costs[i] / totalCost * COPIES_PER_MEMBER * loads.length) + 1;
                int byLookups = (int) lookups[i] / LOOKUPS_PER_COPY;
                return Math.min(Math.min(byCost, byLookups), Math.min(loads.length, MAX_COPIES));
            }
            least = costs[i] < costs[least] ? i : least;
        }
        // A key without a counter reduces all four, and gets one if a part of its cost remains.
        float taken = Math.min(costs[least], cost);
        for (int i = first; i < first + WAYS; i++) {
            costs[i] -= taken;
        }
        if (taken < cost) {
            positions[least] = position;
            costs[least] = cost - taken;
            lookups[least] = 1;
        }
        return 1;
    }
}
