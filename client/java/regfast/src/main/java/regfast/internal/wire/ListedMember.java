// SPDX-License-Identifier: MIT
package regfast.internal.wire;

import static regfast.internal.wire.Decoder.require;

import java.net.ProtocolException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;
import java.util.regex.Pattern;
import regfast.Member;
import regfast.internal.Checks;
import regfast.internal.Names;
import regfast.internal.ring.PointSets;

/** A member as the operations MEMBERS and WATCH encode it. */
public record ListedMember(
        String id,
        String address,
        int weight,
        OptionalInt nextWeight,
        State state,
        String reason,
        Instant since,
        boolean inRing,
        boolean healthy,
        String failure,
        String output,
        String hashKey,
        Map<String, String> metadata,
        String source,
        long instance,
        Duration ttl,
        long load,
        String disabledPoints,
        List<Long> pins,
        int markedWeight,
        boolean rebalancingOff)
        implements Member {

    public static final String NEXT_WEIGHT_KEY = "next-weight";

    private static final int STATE_MASK = 0x0f;
    private static final int UNHEALTHY = 0x10;
    private static final int PANIC = 0x20;
    private static final int REBALANCING_OFF = 0x40;
    private static final int MAX_PINS = 1000;

    private static final List<State> STATES =
            List.of(State.ALIVE, State.LEAVING, State.LEFT, State.FAILED, State.DRAINING);
    private static final List<String> SOURCES =
            List.of("gossip", "lease", "etcd", "kubernetes", "etcd_import");
    private static final List<String> FAILURES = List.of("error", "timeout", "never_passed");
    private static final List<String> REASONS =
            List.of(
                    "registered",
                    "replaced",
                    "recovered",
                    "draining",
                    "stopped",
                    "crashed",
                    "expired",
                    "check_failed",
                    "drained");

    private static final Pattern WEIGHT = Pattern.compile("0*[0-9]{1,5}");

    /** Reads a record, without its size. It skips the fields that a later release has appended. */
    public static ListedMember decode(byte[] record) throws ProtocolException {
        Decoder in = new Decoder(record);
        String id = in.name();
        String address = in.name();
        int weight = in.u16();

        int status = in.u8();
        boolean isKnown = (status & STATE_MASK) < STATES.size();
        State state = isKnown ? STATES.get(status & STATE_MASK) : State.DRAINING;
        boolean isActive = state == State.ALIVE || state == State.LEAVING;
        boolean healthy = (status & UNHEALTHY) == 0;
        boolean inPanic = isKnown && (status & PANIC) != 0;
        require(!inPanic || (isActive && !healthy), "a member with an invalid status");
        require(!isActive || weight > 0, "a running member without a weight");

        String hashKey = in.text();
        String source = nameOf(in.u8(), SOURCES, "unknown");
        String reason = nameOf(in.u8(), REASONS, "unknown");
        Duration ttl = Duration.ofSeconds(in.u32());
        Instant since = Instant.ofEpochMilli(in.u64());
        long instance = in.u64();
        String output = in.text();
        Map<String, String> metadata = decodeMetadata(in.bytes(in.u16()));
        OptionalInt nextWeight = removeNextWeight(metadata);
        if ((!isActive && state != State.DRAINING) || reason.equals("drained")) {
            nextWeight = OptionalInt.empty();
        }
        String failure = nameOf(in.u8(), FAILURES, "error");

        int markedWeight = 0;
        List<Long> pins = List.of();
        if (in.hasMore()) {
            markedWeight = in.u16();
            pins = decodePins(in);
        }
        long load = 0;
        String disabledPoints = "";
        if (in.hasMore()) {
            load = in.u64();
            disabledPoints = Names.string(in.bytes(in.u16()));
            require(PointSets.isValid(disabledPoints), "invalid disabled points");
        }
        return new ListedMember(
                id,
                address,
                weight,
                nextWeight,
                state,
                reason,
                since,
                isActive && (healthy || inPanic),
                healthy,
                healthy ? "" : failure,
                output,
                hashKey,
                Map.copyOf(metadata),
                source,
                instance,
                ttl,
                load,
                disabledPoints,
                pins,
                markedWeight,
                (status & REBALANCING_OFF) != 0);
    }

    private static String nameOf(int number, List<String> names, String unknown) {
        return number < names.size() ? names.get(number) : unknown;
    }

    private static Map<String, String> decodeMetadata(byte[] text) throws ProtocolException {
        int separators = 2 * Checks.MAX_METADATA_PAIRS;
        require(text.length <= Checks.MAX_METADATA_SIZE + separators, "too much metadata");
        List<String> lines = Names.string(text).lines().toList();
        require(lines.size() <= Checks.MAX_METADATA_PAIRS, "too much metadata");
        Map<String, String> metadata = new HashMap<>();
        for (String line : lines) {
            int equals = line.indexOf('=');
            require(equals >= 0, "metadata without a value");
            metadata.put(line.substring(0, equals), line.substring(equals + 1));
        }
        return metadata;
    }

    /** Leaves a value that is no weight in the metadata. */
    private static OptionalInt removeNextWeight(Map<String, String> metadata) {
        String value = metadata.get(NEXT_WEIGHT_KEY);
        if (value == null || !WEIGHT.matcher(value).matches() || Integer.parseInt(value) > 65535) {
            return OptionalInt.empty();
        }
        return OptionalInt.of(Integer.parseInt(metadata.remove(NEXT_WEIGHT_KEY)));
    }

    private static List<Long> decodePins(Decoder in) throws ProtocolException {
        int count = in.u16();
        require(count <= MAX_PINS, "too many pins");
        List<Long> pins = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            long pin = in.u64();
            require(i == 0 || Long.compareUnsigned(pins.get(i - 1), pin) < 0, "unsorted pins");
            pins.add(pin);
        }
        return List.copyOf(pins);
    }
}
