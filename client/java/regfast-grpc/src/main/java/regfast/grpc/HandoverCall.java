// SPDX-License-Identifier: MIT
package regfast.grpc;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.util.Arrays;
import regfast.Exclusive;

/** Sends one message of the exclusive handover, in chunks that respect flow control. */
final class HandoverCall extends OutputStream {
    private static final int CHUNK_SIZE = 64 << 10;

    private final ClientCall<byte[], byte[]> call;
    private String reply;
    private Status status; // null until the call has ended

    private HandoverCall(ClientCall<byte[], byte[]> call) {
        this.call = call;
    }

    static String send(ManagedChannel channel, Exclusive.Message message)
            throws IOException, InterruptedException {

        return new HandoverCall(channel.newCall(HandoverService.METHOD, CallOptions.DEFAULT))
                .run(message);
    }

    private String run(Exclusive.Message message) throws IOException, InterruptedException {
        call.start(new Listener(), new Metadata());
        call.request(1);
        try {
            message.writeTo(this);
            call.halfClose();
        } catch (IOException e) {
            if (!hasEnded()) { // otherwise there is an early reply, or a better reason
                throw e;
            }
        }
        return awaitReply();
    }

    private synchronized boolean hasEnded() {
        return status != null;
    }

    private synchronized String awaitReply() throws IOException, InterruptedException {
        while (status == null) {
            wait();
        }
        if (!status.isOk()) {
            throw new IOException(status.asException());
        }
        return reply;
    }

    private synchronized void awaitReady() throws IOException {
        try {
            while (status == null && !call.isReady()) {
                wait();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new InterruptedIOException("the message has been aborted");
        }
        if (status != null) {
            throw new IOException("the call has ended");
        }
    }

    @Override
    public void write(int value) throws IOException {
        write(new byte[] {(byte) value});
    }

    @Override
    public void write(byte[] bytes, int offset, int length) throws IOException {
        int end = offset + length;
        for (int start = offset; start < end; start += CHUNK_SIZE) {
            awaitReady();
            call.sendMessage(Arrays.copyOfRange(bytes, start, Math.min(start + CHUNK_SIZE, end)));
        }
    }

    private final class Listener extends ClientCall.Listener<byte[]> {
        @Override
        public void onReady() {
            synchronized (HandoverCall.this) {
                HandoverCall.this.notifyAll();
            }
        }

        @Override
        public void onMessage(byte[] word) {
            synchronized (HandoverCall.this) {
                reply = new String(word, UTF_8);
            }
        }

        @Override
        public void onClose(Status result, Metadata trailers) {
            synchronized (HandoverCall.this) {
                status = result;
                HandoverCall.this.notifyAll();
            }
        }
    }
}
