// SPDX-License-Identifier: MIT
package regfast.internal.wire;

import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import regfast.internal.Checks;
import regfast.internal.Names;

/** Reads the types of docs/reference/binary-protocol.md from a payload. */
public final class Decoder {
    private final ByteBuffer in;

    public Decoder(byte[] payload) {
        in = ByteBuffer.wrap(payload).order(ByteOrder.LITTLE_ENDIAN);
    }

    /** Throws unless a condition holds. The text completes "the reply has". */
    public static void require(boolean condition, String fault) throws ProtocolException {
        if (!condition) {
            throw new ProtocolException("the reply has " + fault);
        }
    }

    /** Returns the fencing token in a group version, or 0. */
    public static long fencingToken(long version) {
        return version < 0 ? version & Long.MAX_VALUE : 0;
    }

    private ByteBuffer need(int size) throws ProtocolException {
        require(size <= in.remaining(), "too few bytes");
        return in;
    }

    public int u8() throws ProtocolException {
        return Byte.toUnsignedInt(need(1).get());
    }

    public int u16() throws ProtocolException {
        return Short.toUnsignedInt(need(2).getShort());
    }

    public long u32() throws ProtocolException {
        return Integer.toUnsignedLong(need(4).getInt());
    }

    public long u64() throws ProtocolException {
        return need(8).getLong();
    }

    public boolean flag() throws ProtocolException {
        int value = u8();
        require(value <= 1, "a flag above 1");
        return value == 1;
    }

    public byte[] bytes(int size) throws ProtocolException {
        need(size);
        byte[] bytes = new byte[size];
        in.get(bytes);
        return bytes;
    }

    /** Reads a size of one byte and a text, which may be empty. */
    public String text() throws ProtocolException {
        return Names.string(bytes(u8()));
    }

    public String name() throws ProtocolException {
        String name = text();
        require(!name.isEmpty() && !Checks.hasControl(name), "an invalid name");
        return name;
    }

    public byte[] rest() throws ProtocolException {
        return bytes(in.remaining());
    }

    public boolean hasMore() {
        return in.hasRemaining();
    }

    public void end() throws ProtocolException {
        require(!hasMore(), "too many bytes");
    }
}
