// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.List;

/**
 * Decodes one message. Its methods throw {@link RefusedMessageException} for wrong contents, and
 * other exceptions if the message breaks off.
 */
final class MessageReader {
    static final int MAX_KEY_SIZE = 65264;
    static final int MAX_VALUE_SIZE = 16 << 20;
    static final int MAGIC = 0x32484652; // "RFH2"
    static final int END_MARK = -1;
    static final int OVERSIZED_MARK = -2;

    private static final int MAX_BODY_SIZE = 32 << 20; // of a ticket

    private final InputStream in;
    private final Ticket ticket;
    private int count;
    private long position;
    private byte[] key;
    private byte[] value;

    /** Reads the ticket, whose proof must match one of the secrets. */
    MessageReader(InputStream source, List<String> secrets) throws IOException {
        int magic = Frames.readInt(source);
        TicketCodec.require(magic == MAGIC);
        Frames.Reader frames = new Frames.Reader(source, secrets);
        ByteBuffer header = frames.next(Frames.MAX_HEADER_SIZE);
        in = frames;
        byte[] body = in.readNBytes(checkSize(Frames.readInt(in), MAX_BODY_SIZE));
        ticket = TicketCodec.decode(header, ByteBuffer.wrap(body));
    }

    Ticket ticket() {
        return ticket;
    }

    /** Reads an entry or the mark of an oversized one, or returns false at the end mark. */
    boolean next() throws IOException {
        key = null;
        value = null;
        int keySize = Frames.readInt(in);
        int valueSize = Frames.readInt(in);
        if (keySize == END_MARK && valueSize == count) {
            return false;
        }
        count++;
        if (keySize == OVERSIZED_MARK && valueSize == Long.BYTES) {
            position = Long.reverseBytes(ByteBuffer.wrap(Frames.read(in, Long.BYTES)).getLong());
            return true;
        }
        checkSize(keySize, MAX_KEY_SIZE);
        checkSize(valueSize, MAX_VALUE_SIZE);
        key = Frames.read(in, keySize);
        value = Frames.read(in, valueSize);
        position = ticket.placement.position(key);
        return true;
    }

    /** Such a mark has only a position. */
    boolean isOversized() {
        return key == null;
    }

    long position() {
        return position;
    }

    byte[] key() {
        return key;
    }

    byte[] value() {
        return value;
    }

    void skipEntries() throws IOException {
        while (next()) {
            // Reading them checks their frames.
        }
    }

    private static int checkSize(int size, int max) throws RefusedMessageException {
        TicketCodec.require(size >= 0 && size <= max);
        return size;
    }
}
