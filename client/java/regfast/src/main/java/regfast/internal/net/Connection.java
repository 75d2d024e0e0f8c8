// SPDX-License-Identifier: MIT
package regfast.internal.net;

import static java.nio.charset.StandardCharsets.US_ASCII;

import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import regfast.RegfastException;
import regfast.internal.Deadline;
import regfast.internal.Task;
import regfast.internal.Threads;
import regfast.internal.wire.Decoder;
import regfast.internal.wire.Encoder;
import regfast.internal.wire.Op;
import regfast.internal.wire.Reply;

/**
 * A connection to one registry, on which requests are pipelined. It has its own threads for reading
 * and writing, so that a caller never blocks in the socket, and its interrupt closes nothing.
 */
public final class Connection implements AutoCloseable {
    private static final byte[] PREFACE = {(byte) 0xab, 'R', 'F', 'B', 1, 0, 0, 0};
    private static final String PORT_HINT =
            "; check that this is a registry's client port, "
                    + Registries.DEFAULT_PORT
                    + " by default, and not its gossip port";

    /** Receives replies in the reading thread. */
    interface Handler {
        void handle(Reply reply) throws InterruptedException;
    }

    private final Target target;
    private final Socket socket;
    private final InetAddress localAddress;
    private final BlockingQueue<byte[]> requests = new LinkedBlockingQueue<>();
    private final Map<Integer, CompletableFuture<Reply>> calls = new ConcurrentHashMap<>();
    private final Map<Integer, Handler> handlers = new ConcurrentHashMap<>();
    private final AtomicInteger lastId = new AtomicInteger();
    private final CompletableFuture<Exception> end = new CompletableFuture<>();
    private volatile String token = "";

    /** Takes a connected TCP socket. */
    Connection(Target target, Socket socket) {
        this.target = target;
        this.socket = socket;
        this.localAddress = socket.getLocalAddress();
    }

    /** Starts the threads. The stream is the socket, or TLS on top of it. */
    void start(Socket stream, Threads threads) {
        Task reader = threads.submit(() -> read(stream));
        onEnd(reader::cancel);
        Task writer = threads.submit(() -> write(stream));
        onEnd(writer::cancel);
    }

    public Target target() {
        return target;
    }

    public InetAddress localAddress() {
        return localAddress;
    }

    /** Returns the last token that the registry has accepted. */
    public String token() {
        return token;
    }

    /** Accepts null. */
    public static boolean isOpen(Connection connection) {
        return connection != null && !connection.end.isDone();
    }

    /** Runs an action that does not block when the connection ends, or now if it has ended. */
    public void onEnd(Runnable action) {
        var _ = end.thenRun(action);
    }

    public void authenticate(String newToken, Deadline deadline)
            throws IOException, InterruptedException {
        call(Op.AUTH, newToken.getBytes(US_ASCII), deadline).result().end();
        token = newToken;
    }

    /**
     * Sends a request that has one reply. The future fails with an IOException or a
     * RegfastException if the connection ends. Its dependent stages must not block.
     */
    public CompletableFuture<Reply> request(int op, byte[] payload) {
        CompletableFuture<Reply> reply = new CompletableFuture<>();
        int id = nextId();
        calls.put(id, reply);
        var _ = reply.whenComplete((result, error) -> calls.remove(id));
        send(op, id, payload);
        if (end.isDone()) {
            reply.completeExceptionally(end.join());
        }
        return reply;
    }

    /** Is like {@link #request}, but waits. */
    public Reply call(int op, byte[] payload, Deadline deadline)
            throws IOException, InterruptedException {
        CompletableFuture<Reply> future = request(op, payload);
        try {
            Reply reply = future.get(deadline.remainingNanos(), TimeUnit.NANOSECONDS);
            Decoder.require(reply.op() == op, "another operation than its request");
            return reply;
        } catch (ExecutionException e) {
            throw reason();
        } catch (TimeoutException e) {
            throw new SocketTimeoutException("no reply in time");
        } finally {
            future.cancel(false);
        }
    }

    /** Sends a request, and passes all replies with its id to a handler. Returns that id. */
    int subscribe(int op, byte[] payload, Handler handler) {
        int id = nextId();
        handlers.put(id, handler);
        send(op, id, payload);
        return id;
    }

    private int nextId() {
        int id = lastId.incrementAndGet();
        while (handlers.containsKey(id)) { // the ids have wrapped around
            id = lastId.incrementAndGet();
        }
        return id;
    }

    void send(int op, int id, byte[] payload) {
        Encoder frame = new Encoder().u32(payload.length).u8(op).u8(0).u16(0).u32(id);
        requests.add(frame.bytes(payload).toBytes());
    }

    /** Returns why the connection has ended, or throws that if it is a RegfastException. */
    IOException reason() {
        Exception reason = end.join();
        if (reason instanceof RegfastException refusal) {
            throw refusal;
        }
        return (IOException) reason;
    }

    private void read(Socket stream) {
        String hint = PORT_HINT;
        try {
            var in = new DataInputStream(new BufferedInputStream(stream.getInputStream()));
            Reply reply = Reply.read(in);
            hint = "";
            for (; reply.op() != Op.CONNECTION_ERROR; reply = Reply.read(in)) {
                dispatch(reply);
            }
            reply.error().ifPresent(this::fail);
        } catch (EOFException e) {
            fail(new IOException("the registry has closed the connection" + hint, e));
        } catch (IOException e) {
            fail(new IOException("the connection has ended: " + e.getMessage() + hint, e));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            close();
        }
    }

    private void dispatch(Reply reply) throws InterruptedException {
        CompletableFuture<Reply> call = calls.get(reply.id());
        Handler handler = handlers.get(reply.id());
        if (call != null) {
            call.complete(reply);
        } else if (handler != null) {
            handler.handle(reply);
        }
    }

    /** Sends the requests that are waiting together. */
    private void write(Socket stream) {
        try {
            OutputStream out = new BufferedOutputStream(stream.getOutputStream());
            out.write(PREFACE);
            while (true) {
                out.write(requests.take());
                if (requests.isEmpty()) {
                    out.flush();
                }
            }
        } catch (IOException e) {
            fail(new IOException("the connection has ended: " + e.getMessage(), e));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            close();
        }
    }

    private void fail(Exception reason) {
        if (!end.complete(reason)) {
            return;
        }
        try {
            socket.close(); // closing the TLS socket could block
        } catch (IOException e) {
            reason.addSuppressed(e);
        }
        calls.values().forEach(call -> call.completeExceptionally(reason));
    }

    @Override
    public void close() {
        if (!end.isDone()) {
            fail(new IOException("the connection is closed"));
        }
    }

    /** Accepts null. */
    public static void closeIfAny(Connection connection) {
        if (connection != null) {
            connection.close();
        }
    }
}
