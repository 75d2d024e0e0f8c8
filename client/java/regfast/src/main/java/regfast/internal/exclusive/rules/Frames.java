// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.util.List;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import regfast.Exclusive;

/** The authenticated frames of docs/reference/handover-messages.md. */
final class Frames {
    static final int MAX_HEADER_SIZE = 2 << 10;
    static final int MAX_SIZE = 64 << 10;
    static final int MAC_SIZE = 32;

    private Frames() {}

    private static byte[] hmacSha256(String secret, byte[] data) {
        // The JDK refuses an empty key. HMAC pads keys with zeros, so one zero is the same key.
        boolean isEmpty = secret.isEmpty() || secret.equals(Exclusive.NO_SECRET);
        return newMac(isEmpty ? new byte[1] : secret.getBytes(UTF_8)).doFinal(data);
    }

    private static Mac newMac(byte[] key) {
        try {
            Mac mac = Mac.getInstance("HmacSHA256");
            mac.init(new SecretKeySpec(key, "HmacSHA256"));
            return mac;
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException("this JVM lacks HmacSHA256", e);
        }
    }

    static byte[] encodeInt(int value) {
        return ByteBuffer.allocate(Integer.BYTES).putInt(Integer.reverseBytes(value)).array();
    }

    static int readInt(InputStream in) throws IOException {
        return Integer.reverseBytes(ByteBuffer.wrap(read(in, Integer.BYTES)).getInt());
    }

    static byte[] read(InputStream in, int size) throws IOException {
        byte[] bytes = new byte[size];
        int readSize = in.readNBytes(bytes, 0, size);
        if (readSize < size) {
            throw new EOFException("the message has broken off");
        }
        return bytes;
    }

    /** Computes the MACs of successive frames. Each covers the one before, so none can be moved. */
    private static final class Chain {
        private final Mac mac;
        private byte[] last = new byte[MAC_SIZE];

        Chain(String secret) {
            mac = newMac(hmacSha256(secret, "regfast handover 2".getBytes(UTF_8)));
        }

        byte[] next(byte[] data, int offset, int size) {
            mac.update(last);
            mac.update(encodeInt(size));
            mac.update(data, offset, size);
            last = mac.doFinal();
            return last;
        }
    }

    /** Sends each write in as few frames as possible, and each frame in one write. */
    static final class Writer extends OutputStream {
        private final ByteArrayOutputStream buffer = new ByteArrayOutputStream();
        private final OutputStream out;
        private final Chain chain;

        /** Buffers the header, which is written together with the next frame. */
        Writer(OutputStream out, String secret, byte[] header) {
            this.out = out;
            chain = new Chain(secret);
            buffer.writeBytes(encodeInt(MessageReader.MAGIC));
            add(header, 0, header.length);
        }

        private void add(byte[] data, int offset, int size) {
            buffer.writeBytes(encodeInt(size));
            buffer.write(data, offset, size);
            buffer.writeBytes(chain.next(data, offset, size));
        }

        @Override
        public void write(int value) throws IOException {
            write(new byte[] {(byte) value});
        }

        @Override
        public void write(byte[] bytes, int offset, int length) throws IOException {
            for (int done = 0; done < length; done += MAX_SIZE) {
                add(bytes, offset + done, Math.min(length - done, MAX_SIZE));
                buffer.writeTo(out);
                buffer.reset();
            }
        }

        @Override
        public void flush() throws IOException {
            out.flush();
        }
    }

    /** Returns only the bytes of frames that it has checked. */
    static final class Reader extends InputStream {
        private final InputStream in;

        /** There is a chain for each secret, until the first frame has matched one. */
        private List<Chain> chains;

        /** This part of the last frame has not been read yet. */
        private ByteBuffer rest = ByteBuffer.allocate(0);

        Reader(InputStream in, List<String> secrets) {
            this.in = in;
            chains = secrets.stream().map(Chain::new).toList();
        }

        ByteBuffer next(int maxSize) throws IOException {
            int size = readInt(in);
            EnvelopeCodec.require(size > 0 && size <= maxSize);
            byte[] data = Frames.read(in, size);
            byte[] mac = Frames.read(in, MAC_SIZE);
            for (Chain chain : chains) {
                byte[] expectedMac = chain.next(data, 0, size);
                if (MessageDigest.isEqual(expectedMac, mac)) {
                    chains = List.of(chain);
                    return ByteBuffer.wrap(data);
                }
            }
            throw RefusedMessageException.unauthenticated();
        }

        @Override
        public int read() throws IOException {
            return Byte.toUnsignedInt(Frames.read(this, 1)[0]);
        }

        @Override
        public int read(byte[] bytes, int offset, int length) throws IOException {
            if (length > 0 && !rest.hasRemaining()) {
                rest = next(MAX_SIZE);
            }
            int size = Math.min(length, rest.remaining());
            rest.get(bytes, offset, size);
            return size;
        }
    }
}
