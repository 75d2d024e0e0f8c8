// SPDX-License-Identifier: MIT
package regfast.internal.lease;

import static java.lang.System.Logger.Level.INFO;
import static java.lang.System.Logger.Level.WARNING;
import static regfast.internal.Durations.max;
import static regfast.internal.Durations.min;
import static regfast.internal.Threads.LOG;

import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicLong;
import regfast.ClusterState;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Service;
import regfast.internal.Deadline;
import regfast.internal.Durations;
import regfast.internal.Errors;
import regfast.internal.Task;
import regfast.internal.lease.Lease.Content;
import regfast.internal.net.Cluster;
import regfast.internal.net.Connection;
import regfast.internal.net.Outcome;
import regfast.internal.net.Search;
import regfast.internal.wire.Op;
import regfast.internal.wire.Reply;

/** Sends a lease to the best registry whenever that is due, or its fields change. */
final class Renewer {
    private static final Duration SECOND = Duration.ofSeconds(1);

    /** With it, a silent registry is noticed soon, whatever the TTL. */
    private static final Duration MAX_INTERVAL = Duration.ofSeconds(5);

    private static final Duration FIRST_RETRY = Duration.ofMillis(100);
    private static final Duration LONGEST_RETRY = Duration.ofSeconds(2);
    private static final Duration RELEASE_TIMEOUT = Duration.ofMillis(100);

    /** Covers connecting to a distant registry, and its 500 ms of waiting for a majority. */
    private static final Duration SETTLE_DELAY = Duration.ofMillis(1500);

    private record Write(Content content, long sequence, Deadline sent, Writes.Receipt receipt) {}

    private final Cluster cluster;
    private final Service service;
    private final Lease lease;
    private final Writes writes;
    private final OwnAddress address;
    private final AtomicLong sequence = new AtomicLong();
    private Task task;

    /** The connection whose end tells the registry of a crash. It may be null or closed. */
    private Connection held;

    private int failures;
    private Code logged;

    Renewer(Cluster cluster, Service service, Lease lease, OwnAddress address) {
        this.cluster = cluster;
        this.service = service;
        this.lease = lease;
        this.writes = new Writes(service, lease.instance());
        this.address = address;
    }

    /** Starts to renew, after a preparation that may wait. */
    void start(Errors.Round preparation) {
        task = cluster.threads().submit(() -> run(preparation));
    }

    private void run(Errors.Round preparation) {
        Errors.repeat(preparation);
        Errors.repeat(this::renew);
    }

    /** Renews once, waits until the next renewal is due, and returns whether there will be one. */
    private boolean renew() throws InterruptedException {
        lease.awaitFields();
        Content first = lease.wanted();
        followToken();
        Search<Write> search = newSearch(service.ttl().dividedBy(2), this::compete);
        Outcome<Write> outcome = adopt(search, search.run());
        Write write = outcome.value();
        if (outcome.error() == null) {
            lease.recordReceipt(first, write.content, write.sent, write.receipt);
        } else {
            lease.recordFailure(
                    first, outcome.failure(cluster.credentials()), search.isRefusedByAll());
        }
        RegfastException error = lease.error();
        log(error);
        if (lease.hasEnded()) {
            return false;
        }

        Duration interval = min(service.ttl().dividedBy(3), MAX_INTERVAL);
        if (Errors.is(error, Code.STANDBY)) {
            interval = min(interval, SECOND);
        }
        if (outcome.state() == ClusterState.CURRENT) {
            failures = 0;
        } else {
            interval = Durations.backoff(failures++, FIRST_RETRY, min(interval, LONGEST_RETRY));
        }
        if (outcome.error() == null) {
            lease.await(
                    () -> !lease.wanted().equals(write.content) || !Connection.isOpen(held),
                    write.sent.plus(interval));
        } else if (Errors.is(outcome.error(), Code.LIMIT)) { // a lower weight may fit the quota
            lease.await(() -> !lease.wanted().equals(first), Deadline.after(interval));
        } else {
            Durations.sleep(interval);
        }
        return true;
    }

    private void log(RegfastException error) {
        Code code = error == null ? null : error.code();
        if (code == logged || code == Code.CLOSED) {
            return;
        }
        logged = code;
        if (error == null) {
            LOG.log(INFO, name() + " is registered");
        } else {
            LOG.log(WARNING, name() + " is not registered: " + error.getMessage());
        }
    }

    String name() {
        return "member '" + service.id() + "' of '" + service.group() + "'";
    }

    /** Moves the held connection to a replaced token, once the registry knows that. */
    private void followToken() throws InterruptedException {
        String token = cluster.credentials().token();
        if (!Connection.isOpen(held)) {
            return;
        }
        if (held.token().equals(token) || authenticate(token)) {
            cluster.credentials().setRefusedToken(Optional.empty());
        } else if (authenticate(held.token())) {
            cluster.credentials().setRefusedToken(Optional.of(token));
        }
    }

    private boolean authenticate(String token) throws InterruptedException {
        try {
            held.authenticate(token, Deadline.after(min(service.ttl().dividedBy(6), SECOND)));
            return true;
        } catch (IOException | RegfastException e) {
            return false; // the next write shows the reason, if it lasts
        }
    }

    /** Returns a search that starts with the held connection, and tries all within a period. */
    private Search<Write> newSearch(Duration period, Search.Request<Write> request) {
        Duration stagger = min(period.dividedBy(cluster.registries().count() + 1L), SECOND);
        Duration attempt = min(max(period, SECOND), MAX_INTERVAL);
        return new Search<>(
                cluster, held, new Search.Timing(stagger, SETTLE_DELAY, attempt), request);
    }

    /**
     * A registry takes the end of a held connection for a crash, unless a write with a greater
     * sequence number has followed. So new connections compete without holding the lease, and can
     * be closed freely.
     */
    private Outcome<Write> compete(Connection connection, Deadline deadline)
            throws IOException, InterruptedException {
        return put(connection, connection == held, deadline);
    }

    /**
     * Makes the winner of a search the held connection. It repeats the write there, to hold the
     * lease with the greatest sequence number, even at a registry without a majority.
     */
    private Outcome<Write> adopt(Search<Write> search, Outcome<Write> best)
            throws InterruptedException {
        boolean isNew = best.connection() != held;
        if (isNew) {
            try {
                release();
            } finally {
                Connection.closeIfAny(held);
                held = best.connection();
            }
            if (held != null) {
                held.onEnd(lease::changed);
            }
        }
        if (best.error() == null && (isNew || best.value().sequence != sequence.get())) {
            return search.send(held);
        }
        return best;
    }

    /** The old registry may never learn of a greater sequence number, so it is told directly. */
    private void release() throws InterruptedException {
        if (!Connection.isOpen(held)) {
            return;
        }
        try {
            put(held, false, Deadline.after(RELEASE_TIMEOUT));
        } catch (IOException | RegfastException e) {
            // The request only has to precede the close.
        }
    }

    /**
     * Sends the latest fields. If a quota refuses their weights, the fallback follows on the same
     * connection, so that the lease stays held and does not wait for the other registries.
     */
    private Outcome<Write> put(Connection connection, boolean hold, Deadline deadline)
            throws IOException, InterruptedException {
        address.update(connection);
        Content content;
        long number;
        synchronized (this) { // a greater number must not have older fields
            content = lease.wanted();
            number = sequence.incrementAndGet();
        }
        Deadline sent = Deadline.now();
        byte[] request = writes.register(content.address(), content.fields(), number, hold);
        Reply reply = connection.call(Op.REGISTER, request, deadline);
        if (reply.error().orElse(null) instanceof RegfastException refusal
                && refusal.code() == Code.LIMIT
                && lease.fallBack(content.fields().weights(), refusal)) {
            return put(connection, hold, deadline);
        }
        return outcome(
                connection, new Write(content, number, sent, Writes.receipt(reply.result())));
    }

    /** A write that other registries should get too counts like an answer of one that is alone. */
    private static Outcome<Write> outcome(Connection connection, Write write) {
        boolean isFinal = write.receipt.result() != Writes.Result.UNCONFIRMED;
        return Outcome.of(connection, write, isFinal ? ClusterState.CURRENT : ClusterState.ALONE);
    }

    /**
     * Stops renewing, and deregisters.
     *
     * @throws RegfastException if no registry has stored that within the client's timeout
     */
    void leave(boolean hasCrashed) throws InterruptedException {
        boolean mayBeStored = lease.end();
        task.stop();
        int op = hasCrashed ? Op.DEREGISTER_CRASHED : Op.DEREGISTER;
        Search.Request<Write> request =
                (connection, deadline) -> {
                    Reply reply = connection.call(op, writes.deregister(), deadline);
                    Writes.Receipt receipt = Writes.receipt(reply.result());
                    return outcome(connection, new Write(null, 0, deadline, receipt));
                };
        try {
            if (!mayBeStored || sequence.get() == 0) {
                return;
            }
            Outcome<Write> outcome =
                    newSearch(cluster.timeout(), request).run(Deadline.after(cluster.timeout()));
            Connection.closeIfAny(outcome.connection());
            if (outcome.error() != null) {
                throw outcome.failure(cluster.credentials());
            }
        } finally {
            Connection.closeIfAny(held);
        }
    }
}
