// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;

/**
 * Encodes google.protobuf.BytesValue and StringValue, which have one field, so that this library
 * needs no version of protobuf.
 */
final class BytesValue implements MethodDescriptor.Marshaller<byte[]> {
    private static final int TAG = 0x0a; // field 1, with a length
    private static final int MAX_LENGTH_BITS = 28;

    @Override
    public InputStream stream(byte[] value) {
        ByteArrayOutputStream out = new ByteArrayOutputStream(value.length + 6);
        out.write(TAG);
        int length = value.length;
        for (; length >= 0x80; length >>>= 7) {
            out.write(length | 0x80);
        }
        out.write(length);
        out.writeBytes(value);
        return new ByteArrayInputStream(out.toByteArray());
    }

    @Override
    public byte[] parse(InputStream in) {
        try {
            int tag = in.read();
            if (tag < 0) {
                return new byte[0];
            }
            int length = tag == TAG ? readLength(in) : -1;
            byte[] value = in.readAllBytes(); // gRPC has limited the size
            if (value.length != length) {
                throw new IOException("expected exactly one field, with the number 1");
            }
            return value;
        } catch (IOException e) {
            throw Status.INTERNAL
                    .withDescription("invalid BytesValue")
                    .withCause(e)
                    .asRuntimeException();
        }
    }

    /** Returns -1 if it is incomplete, or too large. */
    private static int readLength(InputStream in) throws IOException {
        int length = 0;
        for (int shift = 0; shift < MAX_LENGTH_BITS; shift += 7) {
            int next = in.read();
            length |= (next & 0x7f) << shift;
            if (next < 0x80) {
                return next < 0 ? -1 : length;
            }
        }
        return -1;
    }
}
