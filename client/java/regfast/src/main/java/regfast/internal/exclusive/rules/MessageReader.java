// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.List;

/**
 * Decodes one message. Its methods throw {@link RefusedMessageException} for wrong contents, and
 * other exceptions if the message breaks off.
 */
public final class MessageReader {
    public static final int MAX_KEY_SIZE = 65264;
    public static final int MAX_VALUE_SIZE = 16 << 20;
    static final int MAX_LARGE_VALUE_SIZE = 1 << 30;
    static final int MAGIC = 0x32484652; // These bytes spell "RFH2".
    static final int END_MARK = -1;
    static final int OVERSIZED_MARK = -2;

    private static final int MAX_ENVELOPE_BODY_SIZE = 32 << 20;

    private final InputStream in;
    private final Envelope envelope;
    private int entryCount;
    private long position;
    private byte[] key;
    private byte[] value;

    /** Reads the envelope, whose proof must match one of the secrets. */
    public MessageReader(InputStream source, List<String> secrets) throws IOException {
        int magic = Frames.readInt(source);
        EnvelopeCodec.require(magic == MAGIC);
        Frames.Reader frames = new Frames.Reader(source, secrets);
        ByteBuffer header = frames.next(Frames.MAX_HEADER_SIZE);
        in = frames;
        int bodySize = Frames.readInt(in);
        checkSize(bodySize, MAX_ENVELOPE_BODY_SIZE);
        byte[] body = in.readNBytes(bodySize);
        envelope = EnvelopeCodec.decode(header, ByteBuffer.wrap(body));
    }

    public Envelope envelope() {
        return envelope;
    }

    /** Reads an entry or the mark of an oversized one, or returns false at the end mark. */
    public boolean next() throws IOException {
        return next(true);
    }

    private boolean next(boolean isWanted) throws IOException {
        key = null;
        value = null;
        int keySize = Frames.readInt(in);
        int valueSize = Frames.readInt(in);
        if (keySize == END_MARK && valueSize == entryCount) {
            return false;
        }
        entryCount++;
        if (keySize == OVERSIZED_MARK && valueSize == Long.BYTES) {
            position = Long.reverseBytes(ByteBuffer.wrap(Frames.read(in, Long.BYTES)).getLong());
            return true;
        }
        checkSize(keySize, MAX_KEY_SIZE);
        checkSize(valueSize, envelope.valueLimit());
        if (!isWanted) {
            in.skipNBytes((long) keySize + valueSize);
            return true;
        }
        key = Frames.read(in, keySize);
        value = Frames.read(in, valueSize);
        position = envelope.placement.position(key);
        return true;
    }

    /** Returns whether the entry only marks the position of an oversized one. */
    public boolean isOversized() {
        return key == null;
    }

    public long position() {
        return position;
    }

    public byte[] key() {
        return key;
    }

    public byte[] value() {
        return value;
    }

    /** Reads up to the end mark, and keeps no value in memory. */
    public void skipEntries() throws IOException {
        while (next(false)) {
            // Reading the entries checks their frames.
        }
    }

    private static void checkSize(int size, int max) throws RefusedMessageException {
        EnvelopeCodec.require(size >= 0 && size <= max);
    }
}
