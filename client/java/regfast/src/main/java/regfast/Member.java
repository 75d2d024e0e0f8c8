// SPDX-License-Identifier: MIT
package regfast;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;

/**
 * One instance of a service, as a registry lists it. This is an interface because later releases
 * add fields. Members are immutable, and equal if all their fields are.
 */
public interface Member {
    /** Whether a member is running. */
    enum State {
        /** It is running. */
        ALIVE,
        /** It is running, and has announced that it will leave. */
        LEAVING,
        /** It has left. */
        LEFT,
        /** It has crashed, or its lease has expired. */
        FAILED,
        /** It is running, and owns no keys. */
        DRAINING
    }

    /** Returns the id, which determines the keys that it owns. */
    String id();

    /** Returns the address as it was registered, usually {@code HOST:PORT}. */
    String address();

    /** Returns the weight, from 0 to 65535. */
    int weight();

    /** Returns the weight that it has announced for a handover, if any. */
    OptionalInt nextWeight();

    /** Returns the state. */
    State state();

    /** Returns the reason for its state and health, such as {@code check_failed}. */
    String reason();

    /** Returns when it got its state and health. */
    Instant since();

    /** Returns whether it can own keys. */
    boolean inRing();

    /** Returns whether its health check passes. */
    boolean healthy();

    /** Returns {@code error}, {@code timeout} or {@code never_passed}; empty if it is healthy. */
    String failure();

    /** Returns the output of its failed health check, or an empty string. */
    String output();

    /** Returns the text that the placement hashes, or an empty string if it hashes the id. */
    String hashKey();

    /** Returns the metadata, which cannot be modified. */
    Map<String, String> metadata();

    /** Returns the metadata {@code zone}. Members without it share the zone with an empty name. */
    default String zone() {
        return metadata().getOrDefault("zone", "");
    }

    /**
     * Returns how it was registered: {@code gossip}, {@code lease}, {@code etcd}, {@code
     * kubernetes} or {@code etcd_import}.
     */
    String source();

    /** Returns the instance of its lease, or 0. */
    long instance();

    /** Returns the TTL of its lease, or zero. */
    Duration ttl();

    /** Returns the cost that it serves per minute, or 0 without a report. */
    long load();

    /**
     * Returns the points that rebalancing has taken off the ring: a hexadecimal bitmap, or empty.
     */
    String disabledPoints();

    /** Returns the positions of the keys that an operator has pinned to it, in unsigned order. */
    List<Long> pins();

    /** Returns the weight that an operator has set, or 0. {@link #weight} already follows it. */
    int markedWeight();

    /** Returns whether an operator has turned rebalancing off in its group. */
    boolean rebalancingOff();
}
