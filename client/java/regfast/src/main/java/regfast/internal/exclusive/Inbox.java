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
import regfast.internal.exclusive.rules.Arrival;
import regfast.internal.exclusive.rules.BeginResult;
import regfast.internal.exclusive.rules.Envelope;
import regfast.internal.exclusive.rules.MessageReader;
import regfast.internal.exclusive.rules.RefusedMessageException;
import regfast.internal.exclusive.rules.Reply;
import regfast.internal.handover.MemberLog;

/** Receives the messages of other members. */
final class Inbox {
    private final MachineHost host;
    private final Exclusive options;
    private final Duration timeout;
    private final Warnings warnings;
    private final UnauthenticatedMessages unauthenticated = new UnauthenticatedMessages();
    private final Set<Incoming> messages = ConcurrentHashMap.newKeySet();
    private volatile boolean isClosed;

    Inbox(Service service, MachineHost host) {
        this.host = host;
        options = service.exclusive().orElseThrow();
        timeout = service.handoverTimeout();
        warnings = new Warnings(new MemberLog(service));
    }

    /** Reads a message up to its end mark, on the calling thread. */
    Reply receive(InputStream message) {
        return start(new Incoming(message, false), Runnable::run).join();
    }

    /** Reads a body to its end, and leaves the entries of an authentic message to the executor. */
    CompletableFuture<Reply> receiveBody(InputStream body, Executor executor) {
        return start(new Incoming(body, true), executor);
    }

    private CompletableFuture<Reply> start(Incoming message, Executor executor) {
        try {
            message.open();
            MessageReader in =
                    new MessageReader(new BufferedInputStream(message), options.secrets());
            Executor finisher = in.envelope().kind.hasEntries() ? executor : Runnable::run;
            return CompletableFuture.supplyAsync(() -> finish(in, message), finisher);
        } catch (IOException | RuntimeException | Error e) {
            message.close();
            return CompletableFuture.completedFuture(refuse(e));
        }
    }

    private Reply finish(MessageReader in, Incoming message) {
        try (message) {
            Reply reply = process(in, message);
            message.awaitEnd();
            return reply;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return Reply.RETRY;
        } catch (IOException | RuntimeException | Error e) {
            return refuse(e);
        }
    }

    private Reply process(MessageReader in, Incoming message)
            throws IOException, InterruptedException {
        Envelope envelope = in.envelope();
        if (!envelope.kind.hasEntries()) {
            // An offer or an answer counts only with its end mark.
            in.skipEntries();
        }
        checkClock(envelope);
        BeginResult start = host.begin(envelope);
        if (start.reply() == Reply.INVALID) {
            String problem =
                    "it comes from '%s' in the group '%s'"
                            .formatted(envelope.sender.id(), envelope.group);
            throw new RefusedMessageException(Reply.INVALID, Errors.cleanText(problem));
        }
        if (start.arrival() != null) {
            message.accept(start.arrival());
            return install(in, start.arrival());
        }
        if (envelope.kind.hasEntries()) {
            // The sender reads the reply only after it has written all entries.
            in.skipEntries();
        }
        return start.reply();
    }

    private void checkClock(Envelope envelope) {
        long seconds = host.apply(machine -> machine.clockSkew(envelope));
        if (seconds > 0) {
            warnings.rarely(
                    "another member's clock is ahead of this one's, so values can expire early;"
                            + " synchronize the clocks of all members",
                    "by "
                            + seconds
                            + " s in a message from "
                            + Errors.cleanText(envelope.sender.id()),
                    null);
        }
    }

    private Reply install(MessageReader in, Arrival arrival)
            throws IOException, InterruptedException {
        boolean hasEndMark = false;
        Reply reply;
        try {
            boolean isReady = host.await(machine -> arrival.isReady(), Deadline.never());
            if (isReady) {
                while (in.next()) {
                    host.install(arrival, in);
                }
                hasEndMark = true;
            }
        } finally {
            reply = host.end(arrival, hasEndMark);
        }
        return reply;
    }

    /** Returns the reply to a message that cannot be read. */
    private Reply refuse(Throwable error) {
        if (error instanceof RefusedMessageException refusal) {
            String advice =
                    refusal.reply() == Reply.DENIED ? "; " + Warnings.secretAdvice(options) : "";
            warnings.rarely(
                    "a message of the exclusive handover was refused",
                    refusal.getMessage() + advice,
                    null);
            host.update(machine -> machine.status().refused());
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

    /** Interrupts the reads that block beyond the timeout, so that no sender keeps a thread. */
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
        volatile Deadline deadline = Deadline.after(timeout);

        /** The arrival is null unless entries are being installed. */
        private Arrival arrival;

        Incoming(InputStream source, boolean isBody) {
            this.source = source;
            this.isBody = isBody;
        }

        void open() {
            messages.add(this);
            unauthenticated.add(interrupter);
        }

        /**
         * Treats the message as authenticated, because the machine has checked its nonce. A valid
         * MAC alone may have been recorded.
         */
        void accept(Arrival accepted) {
            arrival = accepted;
            deadline = Deadline.never();
            unauthenticated.remove(interrupter);
            // The message may have been evicted while its proof was checked.
            interrupter = new Interrupter();
        }

        @Override
        public int read() throws IOException {
            byte[] one = new byte[1];
            int size = read(one);
            return size < 0 ? -1 : Byte.toUnsignedInt(one[0]);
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

        /** Lets the timeout run only while the sender is awaited, because the store may be slow. */
        private void setReading(boolean isReading) {
            if (arrival != null) {
                deadline = isReading ? Deadline.after(timeout) : Deadline.never();
                host.update(machine -> arrival.reading(host.now(), isReading));
            }
        }

        /** Reads the end of an HTTP body, so that the server can use the connection again. */
        void awaitEnd() {
            try {
                if (isBody) {
                    var _ = read();
                }
            } catch (IOException ignored) {
                // The message has been taken, so its reply must not change.
            }
        }

        @Override
        public void close() {
            unauthenticated.remove(interrupter);
            messages.remove(this);
        }
    }
}
