// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.dynatrace.hash4j.hashing.Hasher64;
import com.dynatrace.hash4j.hashing.Hashing;
import java.util.zip.Checksum;

/**
 * The placements of docs/reference/placements.md that this library computes. Both give a key an
 * unsigned 64-bit position, and its owner has the first point at or after that position.
 */
public enum Placement {
    V2,
    CRC32;

    private static final Hasher64 XXH3 = Hashing.xxh3_64();

    /** Limits the buffer that a thread keeps. A registry takes no longer key. */
    private static final int MAX_BUFFERED_CHARS = 1 << 16;

    private static final ThreadLocal<byte[]> BUFFER = ThreadLocal.withInitial(() -> new byte[128]);
    private static final ThreadLocal<Checksum> CRC =
            ThreadLocal.withInitial(java.util.zip.CRC32::new);

    /** Returns the placement with a name, or null if only a registry can compute it. */
    public static Placement of(String name) {
        return switch (name) {
            case "v2", "v2_exceptions" -> V2;
            case "crc32" -> CRC32;
            default -> null;
        };
    }

    /** Returns the position of a key. */
    public long position(byte[] key) {
        return position(key, key.length);
    }

    /** Returns the position of the UTF-8 bytes of a key. Only a thread's longest key allocates. */
    public long position(String key) {
        if (key.length() > MAX_BUFFERED_CHARS) {
            return position(key.getBytes(UTF_8));
        }
        byte[] buffer = BUFFER.get();
        if (buffer.length < Utf8.MAX_BYTES_PER_CHAR * key.length()) {
            buffer = new byte[Utf8.MAX_BYTES_PER_CHAR * key.length()];
            BUFFER.set(buffer);
        }
        return position(buffer, Utf8.encode(key, buffer));
    }

    private long position(byte[] key, int size) {
        if (this == V2) {
            return XXH3.hashBytesToLong(key, 0, size);
        }
        Checksum crc = CRC.get();
        crc.reset();
        crc.update(key, 0, size);
        return ~crc.getValue() << 32; // crc32 searches downward, so its circle is mirrored
    }
}
