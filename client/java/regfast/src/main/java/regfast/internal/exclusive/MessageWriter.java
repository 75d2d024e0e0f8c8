// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.BufferedOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import regfast.internal.wire.Encoder;

/** Encodes one message. */
final class MessageWriter {
    private final OutputStream out;
    private int count;

    /** Begins a message with its ticket. */
    MessageWriter(OutputStream sink, Ticket ticket, String secret) throws IOException {
        byte[] header = TicketCodec.header(ticket);
        byte[] body = TicketCodec.body(ticket);
        int size = ticket.kind.hasEntries() ? Frames.MAX_SIZE : body.length + 3 * Integer.BYTES;
        out = new BufferedOutputStream(new Frames.Writer(sink, secret, header), size);
        writeInt(body.length);
        out.write(body);
    }

    /** Writes an entry that is within the limits of {@link MessageReader}. */
    void add(byte[] key, byte[] value) throws IOException {
        writeInt(key.length);
        writeInt(value.length);
        out.write(key);
        out.write(value);
        count++;
    }

    /** Tells the receiver to leave out the key at a position. */
    void markOversized(long position) throws IOException {
        writeInt(MessageReader.OVERSIZED_MARK);
        writeInt(Long.BYTES);
        out.write(new Encoder().u64(position).toBytes());
        count++;
    }

    void flush() throws IOException {
        out.flush();
    }

    /** Writes the end mark, and flushes. */
    void finish() throws IOException {
        writeInt(MessageReader.END_MARK);
        writeInt(count);
        flush();
    }

    private void writeInt(int value) throws IOException {
        out.write(Frames.encodeInt(value));
    }
}
