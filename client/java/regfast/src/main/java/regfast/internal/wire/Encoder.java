// SPDX-License-Identifier: MIT
package regfast.internal.wire;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import regfast.internal.Names;

/** Writes the types of docs/reference/binary-protocol.md. The caller has checked their ranges. */
public final class Encoder {
    private final ByteArrayOutputStream out = new ByteArrayOutputStream(64);

    public Encoder u8(int value) {
        out.write(value);
        return this;
    }

    public Encoder u16(int value) {
        return u8(value).u8(value >>> 8);
    }

    public Encoder u32(int value) {
        return u16(value).u16(value >>> 16);
    }

    public Encoder u64(long value) {
        return bytes(ByteBuffer.allocate(Long.BYTES).putLong(Long.reverseBytes(value)).array());
    }

    public Encoder bytes(byte[] bytes) {
        out.writeBytes(bytes);
        return this;
    }

    /** Writes a size of one byte and a text, which may be empty. */
    public Encoder name(String name) {
        byte[] bytes = Names.bytes(name);
        return u8(bytes.length).bytes(bytes);
    }

    public int size() {
        return out.size();
    }

    public byte[] toBytes() {
        return out.toByteArray();
    }
}
