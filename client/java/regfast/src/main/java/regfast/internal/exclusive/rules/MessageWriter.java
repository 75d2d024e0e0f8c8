// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.io.BufferedOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import regfast.internal.wire.Encoder;

/** Encodes one message. */
public final class MessageWriter {
    private final OutputStream out;
    private int entryCount;

    /** Begins a message with its envelope. */
    public MessageWriter(OutputStream sink, Envelope envelope, String secret) throws IOException {
        byte[] header = EnvelopeCodec.header(envelope);
        byte[] body = EnvelopeCodec.body(envelope);
        int size = envelope.kind.hasEntries() ? Frames.MAX_SIZE : body.length + 3 * Integer.BYTES;
        out = new BufferedOutputStream(new Frames.Writer(sink, secret, header), size);
        writeInt(body.length);
        out.write(body);
    }

    /** Writes an entry that is within the limits of {@link MessageReader}. */
    public void add(byte[] key, byte[] value) throws IOException {
        writeInt(key.length);
        writeInt(value.length);
        out.write(key);
        out.write(value);
        entryCount++;
    }

    /** Tells the receiver to leave out the key at a position. */
    public void markOversized(long position) throws IOException {
        writeInt(MessageReader.OVERSIZED_MARK);
        writeInt(Long.BYTES);
        out.write(new Encoder().u64(position).toBytes());
        entryCount++;
    }

    public void flush() throws IOException {
        out.flush();
    }

    /** Writes the end mark, and flushes. */
    public void finish() throws IOException {
        writeInt(MessageReader.END_MARK);
        writeInt(entryCount);
        flush();
    }

    private void writeInt(int value) throws IOException {
        out.write(Frames.encodeInt(value));
    }
}
