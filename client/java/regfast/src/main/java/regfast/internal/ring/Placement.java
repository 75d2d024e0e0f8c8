// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import com.dynatrace.hash4j.hashing.ByteAccess;
import com.dynatrace.hash4j.hashing.HashStream64;
import com.dynatrace.hash4j.hashing.Hasher64;
import com.dynatrace.hash4j.hashing.Hashing;
import java.util.function.IntConsumer;

/**
 * The placements of docs/reference/placements.md that this library computes. Both give a key an
 * unsigned 64-bit position, and its owner has the first point at or after that position.
 */
public enum Placement {
    V2,
    CRC32;

    private static final Hasher64 XXH3 = Hashing.xxh3_64();
    private static final ByteAccess<String> ASCII = (text, i) -> (byte) text.charAt((int) i);
    private static final ThreadLocal<Streams> STREAMS = ThreadLocal.withInitial(Streams::new);

    /** The state of the incremental hash functions, which a thread keeps to avoid allocations. */
    private static final class Streams {
        final HashStream64 xxh3 = XXH3.hashStream();
        final IntConsumer toXxh3 = value -> xxh3.putByte((byte) value);
        final java.util.zip.CRC32 crc = new java.util.zip.CRC32();
        final IntConsumer toCrc = crc::update;
    }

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
        if (this == V2) {
            return XXH3.hashBytesToLong(key);
        }
        Streams streams = STREAMS.get();
        streams.crc.reset();
        streams.crc.update(key);
        return mirror(streams.crc.getValue());
    }

    /** Returns the position of the UTF-8 bytes of a key. */
    public long position(String key) {
        if (this == V2 && Utf8.isAscii(key)) {
            return XXH3.hashBytesToLong(key, 0, key.length(), ASCII);
        }
        return streamedPosition(key);
    }

    private long streamedPosition(String key) {
        Streams streams = STREAMS.get();
        if (this == V2) {
            streams.xxh3.reset();
            Utf8.encode(key, streams.toXxh3);
            return streams.xxh3.getAsLong();
        }
        streams.crc.reset();
        Utf8.encode(key, streams.toCrc);
        return mirror(streams.crc.getValue());
    }

    /** The placement crc32 searches downward, so its circle is mirrored. */
    private static long mirror(long crc) {
        return ~crc << 32;
    }
}
