// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

/**
 * All that a member publishes and can change, apart from its address.
 *
 * @param status empty without the exclusive handover
 * @param problem of the exclusive handover, or empty
 */
public record Fields(Weights weights, Health health, Load load, String status, String problem) {
    /** In place of a weight, it lets the registry choose. */
    public static final int DEFAULT = -1;

    /** In place of a next weight, it announces nothing. */
    public static final int NONE = -1;

    /** The status of an exclusive member until its first weight. No other status is longer. */
    public static final String JOINING = "joining";

    /** Determines a member's share of the keys. The percentage is 0 with the full weight. */
    public record Weights(int weight, int next, int slowStartPercent) {
        public static Weights of(int weight) {
            return new Weights(weight, NONE, 0);
        }

        Weights withNext(int announced) {
            return new Weights(weight, announced, slowStartPercent);
        }
    }

    /** The result of the service's own check. The failure is numbered as in the protocol. */
    public record Health(boolean isHealthy, int failure, String output) {
        public static final int ERROR = 0;
        public static final int TIMEOUT = 1;
        static final int NEVER_PASSED = 2;

        public static final Health PASSING = new Health(true, ERROR, "");
        static final Health STARTING = new Health(false, NEVER_PASSED, "");
    }

    /** The result of a round of load measurement and rebalancing. */
    public record Load(
            long perMinute,
            String disabledPoints,
            int largestKeyPercent,
            String state,
            String move) {
        public static final Load UNREPORTED = new Load(0, "");

        public Load(long perMinute, String disabledPoints) {
            this(perMinute, disabledPoints, 0, "", "");
        }
    }
}
