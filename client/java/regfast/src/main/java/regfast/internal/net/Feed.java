// SPDX-License-Identifier: MIT
package regfast.internal.net;

import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.TimeUnit;
import regfast.internal.Deadline;
import regfast.internal.wire.Op;
import regfast.internal.wire.Reply;

/**
 * The pages of a WATCH and the replies to its heartbeats, in the order of their arrival. While it
 * is full, the connection reads nothing.
 */
public final class Feed {
    private static final int CAPACITY = 16;

    private final Connection connection;
    private final Queue<Reply> replies = new ArrayDeque<>();
    private final int id;

    /** Sends the request. The watch ends only with its connection. */
    public Feed(Connection connection, byte[] request) {
        this.connection = connection;
        connection.onEnd(this::wake);
        id = connection.subscribe(Op.WATCH, request, this::put);
    }

    /** Sends a heartbeat. It shares the id of the watch, so that its reply arrives here. */
    public void ping() {
        connection.send(Op.PING, id, new byte[0]);
    }

    private synchronized void wake() {
        notifyAll();
    }

    private synchronized void put(Reply reply) throws InterruptedException {
        while (replies.size() >= CAPACITY) {
            wait();
        }
        replies.add(reply);
        notifyAll();
    }

    /** Returns nothing at the deadline. It throws the end of the connection after all replies. */
    public synchronized Optional<Reply> poll(Deadline deadline)
            throws IOException, InterruptedException {
        while (replies.isEmpty() && !deadline.hasPassed()) {
            if (!Connection.isOpen(connection)) {
                throw connection.reason();
            }
            TimeUnit.NANOSECONDS.timedWait(this, deadline.remainingNanos());
        }
        notifyAll();
        return Optional.ofNullable(replies.poll());
    }
}
