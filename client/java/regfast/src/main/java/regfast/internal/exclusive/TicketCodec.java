// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.Ranges.isBelow;

import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.List;
import regfast.internal.Names;
import regfast.internal.exclusive.Labels.Span;
import regfast.internal.exclusive.Ticket.Kind;
import regfast.internal.wire.Encoder;

/** Encodes and decodes the two parts of a ticket. */
final class TicketCodec {
    private static final int VERSION = 2;

    private TicketCodec() {}

    static byte[] header(Ticket ticket) {
        Encoder out = new Encoder().u8(VERSION);
        out.u8(Ticket.KINDS.indexOf(ticket.kind) + 1)
                .u8(Ticket.PLACEMENTS.indexOf(ticket.placement));
        out.name(ticket.group).name(ticket.sender.id()).u64(ticket.sender.instance());
        out.name(ticket.receiver.id()).u64(ticket.receiver.instance()).u64(ticket.number);
        out.name(ticket.address).u64(ticket.nonce).u64(ticket.echo).u64(ticket.time);
        out.u8(ticket.flags);
        return out.toBytes();
    }

    static byte[] body(Ticket ticket) {
        Encoder out = new Encoder();
        if (ticket.kind == Kind.OFFER) {
            putRanges(out.u64(ticket.transfer), ticket.ranges, ticket.asked);
        } else if (ticket.kind == Kind.ANSWER) {
            out.u64(ticket.transfer).u64(ticket.arriving).u64(ticket.coverage);
            putRanges(out, ticket.ranges, ticket.claimed, ticket.awaited);
        } else if (ticket.kind == Kind.TRANSFER) {
            putLabels(out.u64(ticket.copy), ticket.labels);
        } else {
            putRanges(out, ticket.ranges);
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
            out.u64(label.born()).u64(label.cut()).u8(label.isHeld() ? 1 : 0);
        }
    }

    static Ticket decode(ByteBuffer header, ByteBuffer body) throws RefusedMessageException {
        try {
            Ticket ticket = getHeader(header.order(ByteOrder.LITTLE_ENDIAN));
            getBody(body.order(ByteOrder.LITTLE_ENDIAN), ticket);
            return ticket;
        } catch (BufferUnderflowException e) {
            throw RefusedMessageException.malformed();
        }
    }

    private static Ticket getHeader(ByteBuffer in) throws RefusedMessageException {
        int version = in.get();
        require(version == VERSION);
        Ticket ticket = new Ticket(element(Ticket.KINDS, in.get() - 1), 0, Ranges.NONE);
        ticket.placement = element(Ticket.PLACEMENTS, in.get());
        ticket.group = getName(in);
        ticket.sender = new Name(getName(in), in.getLong());
        ticket.receiver = new Name(getName(in), in.getLong());
        ticket.number = in.getLong();
        require(ticket.number != 0);
        ticket.address = getName(in);
        ticket.nonce = in.getLong();
        ticket.echo = in.getLong();
        ticket.time = in.getLong();
        ticket.flags = Byte.toUnsignedInt(in.get());
        require(isBelow(ticket.time, 1L << 62)); // so that the clock cannot overflow
        return ticket;
    }

    private static void getBody(ByteBuffer in, Ticket ticket) throws RefusedMessageException {
        if (ticket.kind == Kind.OFFER) {
            ticket.transfer = in.getLong();
            ticket.ranges = getRanges(in);
            ticket.asked = getRanges(in);
        } else if (ticket.kind == Kind.ANSWER) {
            ticket.transfer = in.getLong();
            ticket.arriving = in.getLong();
            ticket.coverage = in.getLong();
            ticket.ranges = getRanges(in);
            ticket.claimed = getRanges(in);
            ticket.awaited = getRanges(in);
        } else if (ticket.kind == Kind.TRANSFER) {
            ticket.copy = in.getLong();
            ticket.labels = getLabels(in);
            ticket.ranges = ticket.labels.keys();
        } else {
            ticket.ranges = getRanges(in);
        }
    }

    private static Ranges getRanges(ByteBuffer in) throws RefusedMessageException {
        Ranges.Builder ranges = new Ranges.Builder();
        for (long left = Integer.toUnsignedLong(in.getInt()); left > 0; left--) {
            long first = in.getLong();
            long last = in.getLong();
            require(!isBelow(last, first) && ranges.add(first, last));
        }
        return ranges.build();
    }

    private static Labels getLabels(ByteBuffer in) throws RefusedMessageException {
        List<Span> spans = new ArrayList<>();
        for (long left = Integer.toUnsignedLong(in.getInt()); left > 0; left--) {
            long first = in.getLong();
            long last = in.getLong();
            require(!isBelow(last, first));
            require(spans.isEmpty() || isBelow(spans.get(spans.size() - 1).last(), first));
            Label label = new Label(in.getLong(), in.getLong(), (in.get() & 1) != 0);
            spans.add(new Span(first, last, label));
        }
        return new Labels(spans);
    }

    private static String getName(ByteBuffer in) {
        return Names.string(getBytes(in, Byte.toUnsignedInt(in.get())));
    }

    private static byte[] getBytes(ByteBuffer in, int size) {
        byte[] bytes = new byte[size];
        in.get(bytes);
        return bytes;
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
