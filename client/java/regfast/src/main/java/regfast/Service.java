// SPDX-License-Identifier: MIT
package regfast;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import regfast.internal.Checks;
import regfast.internal.exclusive.Metadata;
import regfast.internal.ring.Placement;
import regfast.internal.wire.ListedMember;

/** Describes this process as a member of a group. It is immutable. See {@link Builder}. */
public final class Service {
    private final String group;
    private final String id;
    private final String address;
    private final OptionalInt weight;
    private final String placement;
    private final String hashKey;
    private final Map<String, String> metadata;
    private final Duration ttl;
    private final Duration closeGrace;
    private final boolean startUnhealthy;
    private final Duration slowStart;
    private final Duration drainDelay;
    private final Optional<Handover> handover;
    private final Optional<Exclusive> exclusive;
    private final Duration handoverTimeout;
    private final boolean rebalance;
    private final Duration rebalanceHold;
    private final Duration loadInterval;

    private Service(Builder builder) {
        group = builder.group;
        id = builder.id;
        address = builder.address;
        weight = builder.weight;
        placement = builder.placement;
        hashKey = builder.hashKey;
        metadata = builder.metadata;
        ttl = builder.ttl;
        closeGrace = builder.closeGrace;
        startUnhealthy = builder.startUnhealthy;
        slowStart = builder.slowStart;
        drainDelay = builder.drainDelay;
        handover = builder.handover;
        exclusive = builder.exclusive;
        handoverTimeout = builder.handoverTimeout;
        rebalance = builder.rebalance;
        loadInterval = builder.loadInterval;
        rebalanceHold = builder.rebalanceHold.orElse(loadInterval.multipliedBy(30));
    }

    /**
     * Starts a description. Each argument has 1 to 255 bytes, without control characters.
     *
     * @param group the name of the group
     * @param id determines which keys the member owns, so keep it across restarts. Of two processes
     *     with one id, the newer one is listed once it has been healthy, and the other is its
     *     standby.
     * @param address the {@code HOST:PORT} at which clients reach the member. If the host is empty
     *     or unspecified, as in {@code :8080}, this host's address toward the registries is used,
     *     unless a TCP server listens at the port only on another address.
     */
    public static Builder builder(String group, String id, String address) {
        return new Builder(group, id, address);
    }

    /** Returns the name of the group. */
    public String group() {
        return group;
    }

    /** Returns the member's id. */
    public String id() {
        return id;
    }

    /** Returns the address as it was given, possibly without a host. */
    public String address() {
        return address;
    }

    /** Returns the weight, unless the registry chooses it. */
    public OptionalInt weight() {
        return weight;
    }

    /** Returns the member's vote for a placement, or an empty string. */
    public String placement() {
        return placement;
    }

    /** Returns the hash key, or an empty string. */
    public String hashKey() {
        return hashKey;
    }

    /** Returns the metadata, which cannot be modified. */
    public Map<String, String> metadata() {
        return metadata;
    }

    /** Returns how long the lease outlives its last renewal. */
    public Duration ttl() {
        return ttl;
    }

    /** Returns how long the lease outlives a crash. */
    public Duration closeGrace() {
        return closeGrace;
    }

    /** Returns whether the member starts outside the ring. */
    public boolean startUnhealthy() {
        return startUnhealthy;
    }

    /** Returns the duration of a slow start, or zero. */
    public Duration slowStart() {
        return slowStart;
    }

    /** Returns how long a shutdown waits for clients to notice. */
    public Duration drainDelay() {
        return drainDelay;
    }

    /** Returns the function that warms the next owners of keys, if any. */
    public Optional<Handover> handover() {
        return handover;
    }

    /** Returns the configuration of the exclusive handover, if that is on. */
    public Optional<Exclusive> exclusive() {
        return exclusive;
    }

    /** Returns the time limit of one handover. */
    public Duration handoverTimeout() {
        return handoverTimeout;
    }

    /** Returns whether the member rebalances. */
    public boolean rebalance() {
        return rebalance;
    }

    /** Returns how long the member moves nothing after it has given or received load. */
    public Duration rebalanceHold() {
        return rebalanceHold;
    }

    /** Returns how often the member measures its load. */
    public Duration loadInterval() {
        return loadInterval;
    }

    /** Builds a {@link Service}. Each method throws IllegalArgumentException for a bad value. */
    public static final class Builder {
        private final String group;
        private final String id;
        private final String address;
        private OptionalInt weight = OptionalInt.empty();
        private String placement = "";
        private String hashKey = "";
        private Map<String, String> metadata = Map.of();
        private Duration ttl = Duration.ofSeconds(30);
        private Duration closeGrace = Duration.ZERO;
        private boolean startUnhealthy;
        private Duration slowStart = Duration.ZERO;
        private Duration drainDelay = Duration.ofSeconds(2);
        private Optional<Handover> handover = Optional.empty();
        private Optional<Exclusive> exclusive = Optional.empty();
        private Duration handoverTimeout = Duration.ofSeconds(10);
        private boolean rebalance;
        private Optional<Duration> rebalanceHold = Optional.empty();
        private Duration loadInterval = Duration.ofSeconds(10);

        private Builder(String group, String id, String address) {
            this.group = Checks.name("group", group);
            this.id = Checks.name("id", id);
            this.address = Checks.memberAddress(address);
        }

        /** Sets the weight, from 1 to 65535. The default is that of the placement, usually 1000. */
        public Builder weight(int weight) {
            this.weight = OptionalInt.of(Checks.range("weight", weight, 1, 65535));
            return this;
        }

        /** Sets the member's vote for the placement of its group. The registries have a default. */
        public Builder placement(String placement) {
            this.placement = Checks.name("placement", placement);
            return this;
        }

        /**
         * Sets the text that placements other than v2 and crc32 hash. The default is the address.
         */
        public Builder hashKey(String hashKey) {
            this.hashKey = Checks.name("hashKey", hashKey);
            return this;
        }

        /**
         * Sets the metadata that clients see: up to 256 pairs with 4096 bytes in all, without
         * control characters. The key {@code zone} names the member's zone.
         */
        public Builder metadata(Map<String, String> metadata) {
            this.metadata = Checks.metadata(metadata);
            return this;
        }

        /** Sets how long the lease outlives its last renewal: 1 to 3600 seconds, by default 30. */
        public Builder ttl(Duration ttl) {
            this.ttl = Checks.wholeSeconds("ttl", ttl, 1, 3600);
            return this;
        }

        /** Sets how long the lease outlives a crash: whole seconds up to the TTL, by default 0. */
        public Builder closeGrace(Duration closeGrace) {
            this.closeGrace = Checks.wholeSeconds("closeGrace", closeGrace, 0, 3600);
            return this;
        }

        /** Keeps the member out of the ring until {@link Registration#setHealthy} is called. */
        public Builder startUnhealthy(boolean startUnhealthy) {
            this.startUnhealthy = startUnhealthy;
            return this;
        }

        /**
         * Sets the time, up to an hour, in which the weight rises from a tenth to its full value.
         * It rises only while the member is healthy and not drained, and starts again when the
         * member recovers. The member takes its full weight as soon as half of the others are newer
         * than it.
         *
         * <p>It needs the grant {@code read}. It is invalid with a handover, the weight 1, and the
         * placements ketama and ring_hash. {@link Registration#setWeight} turns it off.
         */
        public Builder slowStart(Duration slowStart) {
            this.slowStart = Checks.duration("slowStart", slowStart, Duration.ZERO);
            return this;
        }

        /** Sets how long a shutdown waits for clients to notice: up to an hour, by default 2 s. */
        public Builder drainDelay(Duration drainDelay) {
            this.drainDelay = Checks.duration("drainDelay", drainDelay, Duration.ZERO);
            return this;
        }

        /**
         * Copies the member's entries to the next owners of their keys before the ring changes. It
         * needs the placement v2 or crc32, and the grant {@code read}.
         */
        public Builder handover(Handover handover) {
            this.handover = Optional.of(handover);
            return this;
        }

        /**
         * Moves the member's entries so that no acknowledged write is lost, also when an operator
         * moves keys. It needs the placement v2 or crc32, and the grant {@code read}. It is invalid
         * with {@link #handover}.
         */
        public Builder exclusive(Exclusive exclusive) {
            this.exclusive = Optional.of(exclusive);
            return this;
        }

        /** Limits one handover of either kind: 1 ms to an hour, by default 10 seconds. */
        public Builder handoverTimeout(Duration timeout) {
            this.handoverTimeout =
                    Checks.duration("handoverTimeout", timeout, Duration.ofMillis(1));
            return this;
        }

        /**
         * Lets the member give keys away while it has more than its share of the group's load, and
         * take them back later. It needs the placement v2, a weight of at most 4000, and the grant
         * {@code read}. Only the exclusive handover moves the entries of those keys. The rules are
         * in docs/reference/rebalancing.md.
         */
        public Builder rebalance(boolean rebalance) {
            this.rebalance = rebalance;
            return this;
        }

        /**
         * Sets how long the member moves nothing after it has given or received load. It must last
         * as long as a key stays expensive after a move. The default is 30 load intervals.
         */
        public Builder rebalanceHold(Duration hold) {
            if (hold.isNegative() || hold.isZero()) {
                throw new IllegalArgumentException("rebalanceHold " + hold + ": must be positive");
            }
            this.rebalanceHold = Optional.of(hold);
            return this;
        }

        /** Sets how often the member measures its load: 10 ms to an hour, by default 10 seconds. */
        public Builder loadInterval(Duration interval) {
            this.loadInterval = Checks.duration("loadInterval", interval, Duration.ofMillis(10));
            return this;
        }

        /**
         * Returns the description.
         *
         * @throws IllegalArgumentException if two settings contradict each other
         */
        public Service build() {
            if (closeGrace.compareTo(ttl) > 0) {
                throw new IllegalArgumentException(
                        "closeGrace " + closeGrace + ": must not exceed the ttl " + ttl);
            }
            if (!slowStart.isZero()) {
                Checks.slowStart(placement, weight);
            }
            if (handover.isPresent() || exclusive.isPresent()) {
                checkHandover();
            }
            return new Service(this);
        }

        private void checkHandover() {
            if (handover.isPresent() && exclusive.isPresent()) {
                throw new IllegalArgumentException("handover and exclusive: choose one of them");
            }
            if (!slowStart.isZero()) {
                throw new IllegalArgumentException(
                        "slowStart: is invalid with a handover, which already warms the member");
            }
            if (!placement.isEmpty() && Placement.of(placement) == null) {
                throw new IllegalArgumentException(
                        "placement '" + placement + "': a handover needs v2 or crc32");
            }
            Map<String, String> sent = new HashMap<>(metadata);
            if (handover.isPresent()) {
                sent.put(ListedMember.NEXT_WEIGHT_KEY, "65535");
            }
            exclusive.ifPresent(options -> Metadata.reserve(options, sent));
            String suffix = ", with that of the handover,";
            Checks.range(
                    "the number of pairs in the metadata" + suffix,
                    sent.size(),
                    0,
                    Checks.MAX_METADATA_PAIRS);
            Checks.range(
                    "the size of the metadata" + suffix,
                    Checks.sizeOf(sent),
                    0,
                    Checks.MAX_METADATA_SIZE);
        }
    }
}
