// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.DataOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import regfast.Exclusive;

/** Encodes one message. Once an entry has failed, the message gets no end mark. */
final class MessageWriter implements Exclusive.Sink {
    private final DataOutputStream out;
    private int count;
    private boolean isBroken;

    /** Writes a ticket and its proof. */
    MessageWriter(OutputStream out, Ticket ticket, String secret) throws IOException {
        this.out = new DataOutputStream(out);
        byte[] encoded = ticket.encode();
        writeInt(encoded.length);
        out.write(encoded);
        out.write(Ticket.prove(secret, encoded));
    }

    @Override
    public void add(byte[] key, byte[] value) throws IOException {
        checkIntact();
        isBroken = true; // stays set after any exception, which the application may swallow
        if (key.length > MessageReader.MAX_KEY_SIZE
                || value.length > MessageReader.MAX_VALUE_SIZE) {
            throw new IOException(
                    ("an entry has a key of %d bytes and a value of %d, allowed are %d and %d;"
                                    + " split a large value into several entries")
                            .formatted(
                                    key.length,
                                    value.length,
                                    MessageReader.MAX_KEY_SIZE,
                                    MessageReader.MAX_VALUE_SIZE));
        }
        writeInt(key.length);
        writeInt(value.length);
        out.write(key);
        out.write(value);
        count++;
        isBroken = false;
    }

    /** Writes the end mark, and flushes. */
    void finish() throws IOException {
        checkIntact();
        writeInt(MessageReader.END_MARK);
        writeInt(count);
        out.flush();
    }

    private void checkIntact() throws IOException {
        if (isBroken) {
            throw new IOException("an earlier entry of this message has failed");
        }
    }

    private void writeInt(int value) throws IOException {
        out.writeInt(Integer.reverseBytes(value));
    }
}
