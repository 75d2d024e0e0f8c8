// SPDX-License-Identifier: MIT
package regfast.grpc;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.grpc.BindableService;
import io.grpc.ChannelCredentials;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.ServerCall;
import io.grpc.ServerServiceDefinition;
import io.grpc.Status;
import java.io.IOException;
import java.io.InputStream;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import regfast.Exclusive;
import regfast.Registration;

/**
 * Carries the messages of the {@link Exclusive} handover by the gRPC method {@code
 * regfast.v1.Handover/Transfer}. Add the service to the member's server, and give the {@link
 * #sender} to {@link Exclusive.Builder#sender}. A message proves the group's secret, so your own
 * interceptors should let it pass.
 */
public final class HandoverService implements BindableService {
    static final MethodDescriptor<byte[], byte[]> METHOD =
            MethodDescriptor.newBuilder(new BytesValue(), new BytesValue())
                    .setType(MethodDescriptor.MethodType.CLIENT_STREAMING)
                    .setFullMethodName("regfast.v1.Handover/Transfer")
                    .build();

    private static final int MAX_CHUNK_SIZE = 1 << 20;

    private final Registration member;

    /** Creates the service that receives messages for a member. */
    public HandoverService(Registration member) {
        this.member = member;
    }

    /**
     * Returns a transport that uses no proxy, and closes a connection after two idle seconds. With
     * TLS it expects the group's name in the members' certificates.
     */
    public static Exclusive.Sender sender(ChannelCredentials credentials) {
        return new HandoverSender(credentials);
    }

    @Override
    public ServerServiceDefinition bindService() {
        return ServerServiceDefinition.builder(METHOD.getServiceName())
                .addMethod(METHOD, (call, headers) -> start(call))
                .build();
    }

    /**
     * Receiving blocks, and must not occupy the executor that delivers its chunks. The member
     * bounds these threads, by ending the oldest messages that have not proved the secret.
     */
    private ServerCall.Listener<byte[]> start(ServerCall<byte[], byte[]> call) {
        Chunks chunks = new Chunks(call);
        Thread thread = new Thread(() -> receive(call, chunks), "regfast-transfer");
        thread.setDaemon(true);
        thread.start();
        return new ServerCall.Listener<>() {
            @Override
            public void onMessage(byte[] chunk) {
                // A larger chunk ends the message, so that an unauthenticated sender gets
                // only a small buffer.
                chunks.queue.add(
                        chunk.length <= MAX_CHUNK_SIZE ? Optional.of(chunk) : Optional.empty());
            }

            @Override
            public void onHalfClose() {
                chunks.queue.add(Optional.empty());
            }

            @Override
            public void onCancel() {
                onHalfClose();
            }
        };
    }

    private void receive(ServerCall<byte[], byte[]> call, Chunks chunks) {
        Status status = Status.INTERNAL;
        try {
            byte[] reply = member.receive(chunks).getBytes(UTF_8);
            call.sendHeaders(new Metadata());
            call.sendMessage(reply);
            status = Status.OK;
        } finally {
            chunks.close();
            call.close(status, new Metadata());
        }
    }

    /** Asks for one chunk at a time, so the queue stays short. An empty element is the end. */
    private static final class Chunks extends InputStream {
        final BlockingQueue<Optional<byte[]>> queue = new LinkedBlockingQueue<>();
        private final ServerCall<byte[], byte[]> call;
        private ByteBuffer rest = ByteBuffer.allocate(0); // null after the end

        Chunks(ServerCall<byte[], byte[]> call) {
            this.call = call;
        }

        /** Frees the last chunk, because the call may outlive its reply. */
        @Override
        public void close() {
            rest = null;
            queue.clear();
        }

        @Override
        public int read() throws IOException {
            byte[] one = new byte[1];
            return read(one) < 0 ? -1 : Byte.toUnsignedInt(one[0]);
        }

        @Override
        public int read(byte[] bytes, int offset, int length) throws IOException {
            try {
                while (rest != null && !rest.hasRemaining()) {
                    call.request(1);
                    rest = queue.take().map(ByteBuffer::wrap).orElse(null);
                }
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                throw new InterruptedIOException("the wait for a chunk was interrupted");
            }
            if (rest == null) {
                return -1;
            }
            int size = Math.min(length, rest.remaining());
            rest.get(bytes, offset, size);
            return size;
        }
    }
}
