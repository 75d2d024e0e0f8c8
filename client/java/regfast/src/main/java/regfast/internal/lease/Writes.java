// SPDX-License-Identifier: MIT
package regfast.internal.lease;

import java.net.ProtocolException;
import java.util.Map;
import java.util.TreeMap;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Service;
import regfast.internal.Checks;
import regfast.internal.Errors;
import regfast.internal.Names;
import regfast.internal.exclusive.Metadata;
import regfast.internal.lifecycle.Fields;
import regfast.internal.wire.Decoder;
import regfast.internal.wire.Encoder;
import regfast.internal.wire.ListedMember;

/** Encodes REGISTER and DEREGISTER for one instance of a service, and decodes their replies. */
record Writes(Service service, long instance) {
    private static final int HOLD = 1;
    private static final int HAS_WEIGHT = 2;
    private static final int UNHEALTHY = 4;
    private static final int HOLD_UNCONFIRMED = 8;
    private static final int HAS_LOAD = 16;

    /** The results, in the order of their numbers. */
    enum Result {
        CONFIRMED,
        UNCONFIRMED,
        SUPERSEDED,
        CONFLICT,
        DELETED,
        INVALID
    }

    record Receipt(Result result, String message) {}

    byte[] register(String address, Fields fields, long sequence, boolean hold) {
        boolean hasLoad = !fields.load().equals(Fields.Load.UNREPORTED);
        int flags = HOLD_UNCONFIRMED;
        flags |= hold ? HOLD : 0;
        flags |= fields.weights().weight() != Fields.DEFAULT ? HAS_WEIGHT : 0;
        flags |= fields.health().isHealthy() ? 0 : UNHEALTHY;
        flags |= hasLoad ? HAS_LOAD : 0;
        Encoder out = identity().name(address).u64(sequence).u8(flags);
        out.u16(Math.max(fields.weights().weight(), 0));
        out.u16((int) service.ttl().toSeconds()).u16((int) service.closeGrace().toSeconds());
        out.u32(0).u32(0).u8(0).u8(0); // the settings of a check by the registry, which is off
        out.u8(fields.health().failure()).name("");
        out.name(service.placement()).name(service.hashKey()).name(fields.health().output());
        if (hasLoad) {
            byte[] digits = Names.bytes(fields.load().disabledPoints());
            out.u64(fields.load().perMinute()).u16(digits.length).bytes(digits);
        }
        metadata(fields).forEach((key, value) -> out.bytes(Names.bytes(key + "=" + value + "\n")));
        return out.toBytes();
    }

    private Map<String, String> metadata(Fields fields) {
        Map<String, String> pairs = new TreeMap<>(Names.BYTEWISE);
        pairs.putAll(service.metadata());
        if (fields.weights().next() != Fields.NONE) {
            pairs.put(ListedMember.NEXT_WEIGHT_KEY, String.valueOf(fields.weights().next()));
        }
        if (!fields.status().isEmpty()) {
            pairs.putAll(
                    Metadata.of(
                            service.exclusive().orElseThrow(), fields.status(), fields.problem()));
        }
        addOptional(
                pairs, SlowStart.PERCENT_KEY, String.valueOf(fields.weights().slowStartPercent()));
        addOptional(
                pairs, "largest-key-percent", String.valueOf(fields.load().largestKeyPercent()));
        addOptional(pairs, "rebalancing-state", fields.load().state());
        addOptional(pairs, "rebalancing-move", fields.load().move());
        return pairs;
    }

    /** Adds a pair unless it is empty or 0, or the application has used its key or its room. */
    private static void addOptional(Map<String, String> pairs, String key, String value) {
        if (value.isEmpty() || value.equals("0") || pairs.putIfAbsent(key, value) != null) {
            return;
        }
        if (pairs.size() > Checks.MAX_METADATA_PAIRS
                || Checks.sizeOf(pairs) > Checks.MAX_METADATA_SIZE) {
            pairs.remove(key);
        }
    }

    byte[] deregister() {
        return identity().name("").toBytes();
    }

    private Encoder identity() {
        return new Encoder().name(service.group()).name(service.id()).u64(instance);
    }

    /** Throws a RegfastException for the result INVALID. */
    static Receipt receipt(Decoder in) throws ProtocolException {
        int number = in.u8();
        Decoder.require(number < Result.values().length, "an unknown result");
        in.bytes(8 + 2); // the instance and the TTL
        Receipt receipt =
                new Receipt(Result.values()[number], Errors.cleanText(Names.string(in.rest())));
        if (receipt.result == Result.INVALID) {
            throw new RegfastException(Code.INVALID, receipt.message);
        }
        return receipt;
    }
}
