// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.security.GeneralSecurityException;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import regfast.internal.Names;
import regfast.internal.ring.Placement;

/**
 * The head of a message.
 *
 * @param copy the number of the copy that a transfer builds on, or 0; the keys have a bitmap only
 *     with a copy
 */
record Ticket(
        Kind kind, String group, Name sender, Name receiver, long number, long copy, KeySet keys) {
    enum Kind {
        OFFER,
        TRANSFER,
        COPY
    }

    // These are in the order of their numbers, which start at 1 and at 0.
    private static final List<Kind> KINDS = List.of(Kind.OFFER, Kind.TRANSFER, Kind.COPY);
    private static final List<Placement> PLACEMENTS = List.of(Placement.V2, Placement.CRC32);

    private static final byte VERSION = 1;
    private static final int BITMAP_SIZE = 8192;
    private static final int MAX_HEAD_SIZE = 1024; // of the fields before the ranges

    Ranges ranges() {
        return keys.ranges();
    }

    byte[] encode() {
        Ranges ranges = ranges();
        ByteBuffer out = ByteBuffer.allocate(MAX_HEAD_SIZE + 16 * ranges.size() + BITMAP_SIZE);
        out.order(ByteOrder.LITTLE_ENDIAN).put(VERSION);
        out.put((byte) (KINDS.indexOf(kind) + 1)).put((byte) PLACEMENTS.indexOf(keys.placement()));
        putName(out, group);
        putName(out, sender.id()).putLong(sender.instance());
        putName(out, receiver.id()).putLong(receiver.instance());
        out.putLong(number).putLong(copy).putInt(ranges.size());
        for (int i = 0; i < ranges.size(); i++) {
            out.putLong(ranges.first(i)).putLong(ranges.last(i));
        }
        if (copy != 0) {
            out.put(Arrays.copyOf(keys.changed().toByteArray(), BITMAP_SIZE));
        }
        return Arrays.copyOf(out.array(), out.position());
    }

    static Ticket decode(byte[] bytes) throws RefusedMessageException {
        try {
            return decode(ByteBuffer.wrap(bytes).order(ByteOrder.LITTLE_ENDIAN));
        } catch (BufferUnderflowException e) {
            throw RefusedMessageException.malformed();
        }
    }

    private static Ticket decode(ByteBuffer in) throws RefusedMessageException {
        require(in.get() == VERSION);
        Kind kind = element(KINDS, in.get() - 1);
        Placement placement = element(PLACEMENTS, in.get());
        String group = getName(in);
        Name sender = new Name(getName(in), in.getLong());
        Name receiver = new Name(getName(in), in.getLong());
        long number = in.getLong();
        long copy = in.getLong();
        require(number != 0 && (copy == 0 || kind == Kind.TRANSFER));
        Ranges.Builder ranges = new Ranges.Builder();
        for (long left = Integer.toUnsignedLong(in.getInt()); left > 0; left--) {
            long first = in.getLong();
            long last = in.getLong();
            require(!Ranges.isBelow(last, first) && ranges.add(first, last));
        }
        BitSet changed = copy == 0 ? null : BitSet.valueOf(getBytes(in, BITMAP_SIZE));
        KeySet keys = new KeySet(placement, ranges.build(), changed);
        return new Ticket(kind, group, sender, receiver, number, copy, keys);
    }

    /** Returns the proof of an encoded ticket. */
    static byte[] prove(String secret, byte[] ticket) {
        // The JDK refuses an empty key. HMAC pads keys with zeros, so one zero is the same key.
        byte[] key = secret.isEmpty() ? new byte[1] : secret.getBytes(UTF_8);
        try {
            Mac mac = Mac.getInstance("HmacSHA256");
            mac.init(new SecretKeySpec(key, "HmacSHA256"));
            return mac.doFinal(ticket);
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException("this JVM lacks HmacSHA256", e);
        }
    }

    private static ByteBuffer putName(ByteBuffer out, String name) {
        byte[] bytes = Names.bytes(name);
        return out.put((byte) bytes.length).put(bytes);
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

    private static void require(boolean isValid) throws RefusedMessageException {
        if (!isValid) {
            throw RefusedMessageException.malformed();
        }
    }
}
