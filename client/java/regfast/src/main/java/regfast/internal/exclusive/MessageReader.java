// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.DataInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.security.MessageDigest;
import java.util.List;

/**
 * Decodes one message. Its methods throw {@link RefusedMessageException} for wrong contents, and
 * other exceptions if the message breaks off.
 */
final class MessageReader {
    static final int MAX_KEY_SIZE = 65264;
    static final int MAX_VALUE_SIZE = 16 << 20;
    static final int END_MARK = -1;

    private static final int MAX_TICKET_SIZE = 8 << 20;
    private static final int PROOF_SIZE = 32;

    private final DataInputStream in;
    private final Ticket ticket;
    private int count;
    private byte[] key;
    private byte[] value;

    /** Reads the ticket, whose proof must match one of the secrets. */
    MessageReader(InputStream in, List<String> secrets) throws IOException {
        this.in = new DataInputStream(in);
        // The size is not authenticated yet, and readNBytes allocates only for what arrives.
        byte[] encoded = in.readNBytes(checkSize(readInt(), MAX_TICKET_SIZE));
        byte[] proof = read(PROOF_SIZE);
        if (secrets.stream()
                .noneMatch(s -> MessageDigest.isEqual(proof, Ticket.prove(s, encoded)))) {
            throw new RefusedMessageException(
                    Reply.DENIED, "the message has no proof of the group's secret");
        }
        ticket = Ticket.decode(encoded);
    }

    Ticket ticket() {
        return ticket;
    }

    /** Reads an entry, or returns false at the end mark. */
    boolean next() throws IOException {
        int keySize = readInt();
        int valueSize = readInt();
        if (keySize == END_MARK && valueSize == count) {
            return false;
        }
        checkSize(keySize, MAX_KEY_SIZE);
        checkSize(valueSize, MAX_VALUE_SIZE);
        key = read(keySize);
        value = read(valueSize);
        count++;
        return true;
    }

    byte[] key() {
        return key;
    }

    byte[] value() {
        return value;
    }

    void skipEntries() throws IOException {
        while (next()) {
            value = null;
        }
    }

    private static int checkSize(int size, int max) throws RefusedMessageException {
        if (size < 0 || size > max) {
            throw RefusedMessageException.malformed();
        }
        return size;
    }

    private int readInt() throws IOException {
        return Integer.reverseBytes(in.readInt());
    }

    private byte[] read(int size) throws IOException {
        byte[] bytes = new byte[size];
        in.readFully(bytes);
        return bytes;
    }
}
