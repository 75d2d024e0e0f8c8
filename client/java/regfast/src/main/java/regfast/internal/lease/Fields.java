// SPDX-License-Identifier: MIT
package regfast.internal.lease;

import java.util.HashMap;
import java.util.Map;
import regfast.internal.wire.ListedMember;

/**
 * The parts of a lease that can change.
 *
 * @param weight or {@link #UNSET} for the default of the group
 * @param metadata the library's own pairs, which are sent beside those of the application
 * @param load the cost per minute, or 0
 */
public record Fields(
        String address,
        int weight,
        Health health,
        Map<String, String> metadata,
        long load,
        String disabledPoints) {

    public static final int UNSET = -1;

    /** The result of the service's own check. The failure is numbered as in the protocol. */
    public record Health(boolean isHealthy, int failure, String output) {
        static final int ERROR = 0;
        static final int TIMEOUT = 1;
        static final int NEVER_PASSED = 2;

        static final Health PASSING = new Health(true, ERROR, "");
        static final Health STARTING = new Health(false, NEVER_PASSED, "");
    }

    Fields withAddress(String next) {
        return new Fields(next, weight, health, metadata, load, disabledPoints);
    }

    /** A check that has never passed stays marked so until it does. */
    Fields withHealth(Health result) {
        boolean hasNeverPassed = !result.isHealthy && health.failure == Health.NEVER_PASSED;
        Health next = hasNeverPassed ? new Health(false, health.failure, result.output) : result;
        return new Fields(address, weight, next, metadata, load, disabledPoints);
    }

    /** Sets the weight and the announced one. Each may be {@link #UNSET}. */
    public Fields withWeights(int present, int next) {
        return new Fields(address, present, health, metadata, load, disabledPoints)
                .withPair(ListedMember.NEXT_WEIGHT_KEY, next == UNSET ? "" : String.valueOf(next));
    }

    /** Sets a pair of the metadata. An empty value removes it. */
    public Fields withPair(String key, String value) {
        Map<String, String> pairs = new HashMap<>(metadata);
        pairs.put(key, value);
        pairs.remove(key, "");
        return new Fields(address, weight, health, Map.copyOf(pairs), load, disabledPoints);
    }

    public Fields withLoad(long perMinute, String disabled) {
        return new Fields(address, weight, health, metadata, perMinute, disabled);
    }

    /** Returns the announced weight, or {@link #UNSET}. */
    public int nextWeight() {
        String next = metadata.get(ListedMember.NEXT_WEIGHT_KEY);
        return next == null ? UNSET : Integer.parseInt(next);
    }
}
