// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.WARNING;

import java.io.BufferedInputStream;
import java.io.FilterInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import regfast.Service;
import regfast.internal.Deadline;
import regfast.internal.Interrupter;
import regfast.internal.Threads;
import regfast.internal.handover.MemberLog;

/** Receives the messages of other members, on the threads of the application's server. */
final class Inbox {
    private static final Duration REFUSAL_LOG_INTERVAL = Duration.ofSeconds(10);

    private final Keeper keeper;
    private final Threads threads;
    private final MemberLog log;
    private final List<String> secrets;
    private final Duration limit;
    private final Set<Interrupter> readers = ConcurrentHashMap.newKeySet();
    private long refused;
    private Deadline nextLogLine = Deadline.now();

    Inbox(Service service, Keeper keeper, Threads threads) {
        this.keeper = keeper;
        this.threads = threads;
        log = new MemberLog(service);
        secrets = service.exclusive().orElseThrow().secrets();
        limit = service.handoverTimeout();
    }

    /** Interrupts a read that blocks beyond the limit, so that a frozen sender keeps no thread. */
    Reply receive(InputStream message) {
        Interrupter interrupter = new Interrupter();
        Future<?> timeout = threads.schedule(limit, interrupter::cancel);
        readers.add(interrupter);
        try {
            InputStream in = new InterruptibleStream(message, interrupter);
            return receive(
                    new MessageReader(new BufferedInputStream(in, Delivery.BUFFER_SIZE), secrets));
        } catch (RefusedMessageException e) {
            countRefusal(e.getMessage());
            return e.reply();
        } catch (IOException brokenOff) {
            return Reply.RETRY;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return Reply.RETRY;
        } finally {
            readers.remove(interrupter);
            timeout.cancel(false);
        }
    }

    private Reply receive(MessageReader in) throws IOException, InterruptedException {
        Ticket ticket = in.ticket();
        boolean isOffer = ticket.kind() == Ticket.Kind.OFFER;
        if (isOffer) {
            in.skipEntries(); // it counts only with its end mark
        }
        Arrival arrival = keeper.begin(ticket);
        if (arrival == null) {
            return Reply.GONE;
        }
        if (arrival.reply == Reply.INVALID) {
            throw new RefusedMessageException(Reply.INVALID, "the message is for another group");
        }
        if (arrival.reply != null) {
            if (!isOffer) {
                in.skipEntries(); // so that the sender gets the reply
            }
            return arrival.reply;
        }
        boolean isComplete = false;
        Reply reply;
        try {
            isComplete = install(in, arrival);
        } finally {
            reply = keeper.end(arrival, isComplete);
        }
        if (!isComplete) {
            in.skipEntries();
        }
        return reply;
    }

    /** Returns whether it has reached the end mark. */
    private boolean install(MessageReader in, Arrival arrival)
            throws IOException, InterruptedException {
        if (!keeper.await(machine -> arrival.isReady(), Deadline.after(limit))) {
            return false;
        }
        while (in.next()) {
            try {
                keeper.install(arrival, in.key(), in.value());
            } catch (IOException | RuntimeException e) {
                log.log(
                        WARNING,
                        "the store cannot install an entry from " + in.ticket().sender().id(),
                        e);
                return false;
            }
        }
        return true;
    }

    private synchronized void countRefusal(String problem) {
        refused++;
        if (nextLogLine.hasPassed()) {
            nextLogLine = Deadline.after(REFUSAL_LOG_INTERVAL);
            log.log(WARNING, "has refused a message of the exclusive handover: " + problem);
        }
    }

    synchronized long refused() {
        return refused;
    }

    void close() {
        readers.forEach(Interrupter::cancel);
    }

    private static final class InterruptibleStream extends FilterInputStream {
        private final Interrupter interrupter;

        InterruptibleStream(InputStream in, Interrupter interrupter) {
            super(in);
            this.interrupter = interrupter;
        }

        @Override
        public int read(byte[] bytes, int offset, int length) throws IOException {
            interrupter.enter();
            try {
                return in.read(bytes, offset, length);
            } finally {
                interrupter.exit();
            }
        }
    }
}
