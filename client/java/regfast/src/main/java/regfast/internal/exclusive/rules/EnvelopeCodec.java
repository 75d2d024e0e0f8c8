// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static regfast.internal.exclusive.rules.Ranges.isBelow;

import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.List;
import regfast.internal.Names;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Labels.Span;
import regfast.internal.wire.Encoder;

/** Encodes and decodes the two parts of an envelope. */
final class EnvelopeCodec {
    private static final int VERSION = 2;

    /** This bound keeps a peer from making the logical clock overflow. */
    private static final long MAX_TIMESTAMP = Long.MAX_VALUE / 2;

    private EnvelopeCodec() {}

    static byte[] header(Envelope envelope) {
        Encoder out = new Encoder().u8(VERSION);
        out.u8(Envelope.KINDS.indexOf(envelope.kind) + 1)
                .u8(Envelope.PLACEMENTS.indexOf(envelope.placement));
        out.name(envelope.group).name(envelope.sender.id()).u64(envelope.sender.instance());
        out.name(envelope.receiver.id()).u64(envelope.receiver.instance()).u64(envelope.number);
        out.name(envelope.senderAddress)
                .u64(envelope.nonce)
                .u64(envelope.echoedNonce)
                .u64(envelope.timestamp);
        out.u8(envelope.flags);
        return out.toBytes();
    }

    static byte[] body(Envelope envelope) {
        Encoder out = new Encoder();
        if (envelope.kind == Kind.OFFER) {
            out.u64(envelope.transferNumber);
            putRanges(out, envelope.ranges, envelope.askedKeys);
        } else if (envelope.kind == Kind.ANSWER) {
            out.u64(envelope.transferNumber)
                    .u64(envelope.arrivingNumber)
                    .u64(envelope.coverageMillis);
            putRanges(out, envelope.ranges, envelope.claimedKeys, envelope.awaitedKeys);
        } else if (envelope.kind == Kind.TRANSFER) {
            out.u64(0); // This field is reserved.
            putLabels(out, envelope.labels);
        } else {
            putRanges(out, envelope.ranges);
        }
        return out.toBytes();
    }

    private static void putRanges(Encoder out, Ranges... sets) {
        for (Ranges ranges : sets) {
            out.u32(ranges.size());
            for (int i = 0; i < ranges.size(); i++) {
                out.u64(ranges.first(i)).u64(ranges.last(i));
            }
        }
    }

    private static void putLabels(Encoder out, Labels labels) {
        out.u32(labels.spans().size());
        for (Span span : labels.spans()) {
            Label label = span.label();
            out.u64(span.first()).u64(span.last());
            out.u64(label.generation())
                    .u64(label.unusedSince())
                    .u8(label.isAuthoritative() ? 1 : 0);
        }
    }

    static Envelope decode(ByteBuffer header, ByteBuffer body) throws RefusedMessageException {
        try {
            Envelope envelope = getHeader(header.order(ByteOrder.LITTLE_ENDIAN));
            getBody(body.order(ByteOrder.LITTLE_ENDIAN), envelope);
            return envelope;
        } catch (BufferUnderflowException e) {
            throw RefusedMessageException.malformed();
        }
    }

    private static Envelope getHeader(ByteBuffer in) throws RefusedMessageException {
        int version = in.get();
        require(version == VERSION);
        Kind kind = element(Envelope.KINDS, in.get() - 1);
        require(kind != Kind.RESERVED);
        Envelope envelope = new Envelope(kind, 0, Ranges.NONE);
        envelope.placement = element(Envelope.PLACEMENTS, in.get());
        envelope.group = getText(in);
        envelope.sender = getName(in);
        envelope.receiver = getName(in);
        envelope.number = in.getLong();
        require(envelope.number != 0);
        envelope.senderAddress = getText(in);
        envelope.nonce = in.getLong();
        envelope.echoedNonce = in.getLong();
        envelope.timestamp = in.getLong();
        envelope.flags = Byte.toUnsignedInt(in.get());
        require(envelope.timestamp >= 0 && envelope.timestamp <= MAX_TIMESTAMP);
        return envelope;
    }

    private static void getBody(ByteBuffer in, Envelope envelope) throws RefusedMessageException {
        if (envelope.kind == Kind.OFFER) {
            envelope.transferNumber = in.getLong();
            envelope.ranges = getRanges(in);
            envelope.askedKeys = getRanges(in);
        } else if (envelope.kind == Kind.ANSWER) {
            envelope.transferNumber = in.getLong();
            envelope.arrivingNumber = in.getLong();
            envelope.coverageMillis = in.getLong();
            envelope.ranges = getRanges(in);
            envelope.claimedKeys = getRanges(in);
            envelope.awaitedKeys = getRanges(in);
        } else if (envelope.kind == Kind.TRANSFER) {
            require(in.getLong() == 0); // This field is reserved.
            envelope.labels = getLabels(in);
            envelope.ranges = envelope.labels.keys();
        } else {
            envelope.ranges = getRanges(in);
        }
    }

    private static Ranges getRanges(ByteBuffer in) throws RefusedMessageException {
        Ranges.Builder ranges = new Ranges.Builder();
        for (long left = Integer.toUnsignedLong(in.getInt()); left > 0; left--) {
            long first = in.getLong();
            long last = in.getLong();
            require(!isBelow(last, first));
            boolean leavesGap = ranges.add(first, last);
            require(leavesGap);
        }
        return ranges.build();
    }

    private static Labels getLabels(ByteBuffer in) throws RefusedMessageException {
        List<Span> spans = new ArrayList<>();
        for (long left = Integer.toUnsignedLong(in.getInt()); left > 0; left--) {
            long first = in.getLong();
            long last = in.getLong();
            require(!isBelow(last, first));
            require(spans.isEmpty() || isBelow(spans.getLast().last(), first));
            long generation = in.getLong();
            long unusedSince = in.getLong();
            boolean isAuthoritative = (in.get() & 1) != 0;
            spans.add(new Span(first, last, new Label(generation, unusedSince, isAuthoritative)));
        }
        return new Labels(spans);
    }

    private static Name getName(ByteBuffer in) {
        String id = getText(in);
        long instance = in.getLong();
        return new Name(id, instance);
    }

    private static String getText(ByteBuffer in) {
        int size = Byte.toUnsignedInt(in.get());
        byte[] bytes = new byte[size];
        in.get(bytes);
        return Names.string(bytes);
    }

    private static <T> T element(List<T> values, int index) throws RefusedMessageException {
        require(index >= 0 && index < values.size());
        return values.get(index);
    }

    static void require(boolean isValid) throws RefusedMessageException {
        if (!isValid) {
            throw RefusedMessageException.malformed();
        }
    }
}
