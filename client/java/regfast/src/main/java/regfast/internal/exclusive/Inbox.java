// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.BufferedInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import regfast.Exclusive;
import regfast.Service;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.Interrupter;
import regfast.internal.handover.MemberLog;

/** Receives the messages of other members. */
final class Inbox {
    private final Keeper keeper;
    private final Exclusive options;
    private final Duration limit;
    private final Warnings warnings;
    private final Budget unproven = new Budget();
    private final Set<Incoming> messages = ConcurrentHashMap.newKeySet();
    private volatile boolean isClosed;

    Inbox(Service service, Keeper keeper) {
        this.keeper = keeper;
        options = service.exclusive().orElseThrow();
        limit = service.handoverTimeout();
        warnings = new Warnings(new MemberLog(service));
    }

    /** Reads a message up to its end mark, on the calling thread. */
    Reply receive(InputStream message) {
        return start(new Incoming(message, false), Runnable::run).join();
    }

    /** Reads a body to its end, and leaves the entries of a proven message to the executor. */
    CompletableFuture<Reply> receiveBody(InputStream body, Executor executor) {
        return start(new Incoming(body, true), executor);
    }

    private CompletableFuture<Reply> start(Incoming message, Executor executor) {
        try {
            message.open();
            MessageReader in =
                    new MessageReader(new BufferedInputStream(message), options.secrets());
            return CompletableFuture.supplyAsync(
                    () -> finish(in, message),
                    in.ticket().kind.hasEntries() ? executor : Runnable::run);
        } catch (IOException | RuntimeException | Error e) {
            message.close();
            return CompletableFuture.completedFuture(refuse(e));
        }
    }

    private Reply finish(MessageReader in, Incoming message) {
        try (message) {
            Reply reply = take(in, message);
            message.awaitEnd();
            return reply;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return Reply.RETRY;
        } catch (IOException | RuntimeException | Error e) {
            return refuse(e);
        }
    }

    private Reply take(MessageReader in, Incoming message)
            throws IOException, InterruptedException {
        Ticket ticket = in.ticket();
        if (!ticket.kind.hasEntries()) {
            in.skipEntries(); // it counts only with its end mark
        }
        Receiving.Start start = keeper.begin(ticket);
        if (start.reply() == Reply.INVALID) {
            String problem =
                    "it comes from '%s' in the group '%s'"
                            .formatted(ticket.sender.id(), ticket.group);
            throw new RefusedMessageException(Reply.INVALID, Errors.cleanText(problem));
        }
        if (start.arrival() != null) {
            message.accept(start.arrival());
            return install(in, start.arrival());
        }
        if (ticket.kind.hasEntries()) {
            in.skipEntries(); // only so that the sender gets the reply
        }
        return start.reply();
    }

    private Reply install(MessageReader in, Arrival arrival)
            throws IOException, InterruptedException {
        boolean hasEndMark = false;
        Reply reply;
        try {
            if (keeper.await(machine -> arrival.isReady(), Deadline.never())) {
                while (in.next()) {
                    keeper.install(arrival, in);
                }
                hasEndMark = true;
            }
        } finally {
            reply = keeper.end(arrival, hasEndMark);
        }
        return reply;
    }

    /** Returns the reply to a message that cannot be read. */
    private Reply refuse(Throwable error) {
        if (error instanceof RefusedMessageException refusal) {
            warnings.rarely(
                    "a message of the exclusive handover was refused", refusal.getMessage(), null);
            keeper.update(machine -> machine.status.refused());
            return refusal.reply();
        }
        if (!(error instanceof IOException)) {
            warnings.rarely(
                    "a message of the exclusive handover cannot be read",
                    "its sender repeats it",
                    error);
        }
        return isClosed ? Reply.GONE : Reply.RETRY;
    }

    /** Interrupts the reads that block beyond the limit, so that no sender keeps a thread. */
    void expire() {
        for (Incoming message : messages) {
            if (message.deadline.hasPassed()) {
                message.interrupter.cancel();
            }
        }
    }

    void close() {
        isClosed = true;
        messages.forEach(message -> message.interrupter.cancel());
    }

    /** Limits the reads of one message. Closing it leaves its source open. */
    private final class Incoming extends InputStream {
        private final InputStream source;
        private final boolean isBody;
        volatile Interrupter interrupter = new Interrupter();
        volatile Deadline deadline = Deadline.after(limit);
        private Arrival arrival; // null unless entries are being installed

        Incoming(InputStream source, boolean isBody) {
            this.source = source;
            this.isBody = isBody;
        }

        void open() {
            messages.add(this);
            unproven.add(interrupter);
        }

        /** Ends the limits of an unproven message. A valid MAC alone may have been recorded. */
        void accept(Arrival accepted) {
            arrival = accepted;
            deadline = Deadline.never();
            unproven.remove(interrupter);
            interrupter = new Interrupter(); // it may have been evicted while its proof was checked
        }

        @Override
        public int read() throws IOException {
            byte[] one = new byte[1];
            return read(one) < 0 ? -1 : Byte.toUnsignedInt(one[0]);
        }

        @Override
        public int read(byte[] bytes, int offset, int length) throws IOException {
            if (isClosed) {
                throw new IOException("the registration has been closed");
            }
            setReading(true);
            try {
                interrupter.enter();
                return source.read(bytes, offset, length);
            } finally {
                interrupter.exit();
                setReading(false);
            }
        }

        /** Lets the limit run only while the sender is awaited, because the store may be slow. */
        private void setReading(boolean isReading) {
            if (arrival != null) {
                deadline = isReading ? Deadline.after(limit) : Deadline.never();
                keeper.update(machine -> arrival.reading(keeper.now(), isReading));
            }
        }

        /** Lets the server use the connection again. */
        void awaitEnd() {
            try {
                if (isBody) {
                    var unused = read();
                }
            } catch (IOException ignored) {
                // The message has been taken, so its reply must not change.
            }
        }

        @Override
        public void close() {
            unproven.remove(interrupter);
            messages.remove(this);
        }
    }
}
