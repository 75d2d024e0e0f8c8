// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.security.MessageDigest;
import java.util.List;
import regfast.internal.exclusive.Listing.Version;

/**
 * Decodes one message. Its methods throw {@link RefusedMessageException} for wrong contents, and
 * other exceptions if the message breaks off.
 */
final class MessageReader {
    static final int MAX_KEY_SIZE = 65264;
    static final int MAX_VALUE_SIZE = 16 << 20;
    static final int MAGIC = 0x32484652; // "RFH2", which version 1 refuses as the size of a ticket
    static final int END_MARK = -1;
    static final int OVERSIZED_MARK = -2;

    private static final int MAX_TICKET_SIZE = 8 << 20; // of version 1
    private static final int MAX_BODY_SIZE = 32 << 20; // of a ticket of version 2

    /** Decides what a message may cost before it has proved the secret. */
    interface Guard {
        /** Precedes the reading of a ticket of version 1 with this size. */
        void allowVersion1(int size) throws IOException;
    }

    private final InputStream in;
    private final Ticket ticket;
    private int count;
    private long position;
    private byte[] key;
    private byte[] value;

    /** Reads the ticket, whose proof must match one of the secrets. */
    MessageReader(InputStream source, Guard guard, List<String> secrets) throws IOException {
        int first = Frames.readInt(source);
        if (first != MAGIC) {
            in = source;
            ticket = readVersion1(checkSize(first, MAX_TICKET_SIZE), guard, secrets);
            return;
        }
        Frames.Reader frames = new Frames.Reader(source, secrets);
        ByteBuffer header = frames.next(Frames.MAX_HEADER_SIZE);
        in = frames;
        byte[] body = in.readNBytes(checkSize(Frames.readInt(in), MAX_BODY_SIZE));
        ticket = TicketCodec.decode(Version.V2, header, ByteBuffer.wrap(body));
    }

    private Ticket readVersion1(int size, Guard guard, List<String> secrets) throws IOException {
        guard.allowVersion1(size);
        // The size is not authenticated yet, and readNBytes allocates only for what arrives.
        byte[] encoded = in.readNBytes(size);
        byte[] proof = Frames.read(in, Frames.MAC_SIZE);
        if (secrets.stream()
                .noneMatch(s -> MessageDigest.isEqual(proof, Frames.prove(s, encoded)))) {
            throw RefusedMessageException.unproven();
        }
        ByteBuffer buffer = ByteBuffer.wrap(encoded);
        return TicketCodec.decode(Version.V1, buffer, buffer);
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
        if (keySize == OVERSIZED_MARK && valueSize == Long.BYTES && ticket.version == Version.V2) {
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
