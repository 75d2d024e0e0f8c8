// SPDX-License-Identifier: MIT
package regfast.internal.watch;

import static java.lang.System.Logger.Level.DEBUG;
import static java.lang.System.Logger.Level.INFO;
import static java.lang.System.Logger.Level.WARNING;
import static regfast.ClusterState.ALONE;
import static regfast.ClusterState.CURRENT;
import static regfast.ClusterState.STALE;
import static regfast.ClusterState.UNAVAILABLE;
import static regfast.internal.Threads.LOG;

import java.io.IOException;
import java.net.ProtocolException;
import java.time.Duration;
import java.util.Comparator;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import regfast.ClusterState;
import regfast.Member;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Deadline;
import regfast.internal.Durations;
import regfast.internal.Errors;
import regfast.internal.Task;
import regfast.internal.net.Cluster;
import regfast.internal.net.Connection;
import regfast.internal.net.Outcome;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.wire.Decoder;
import regfast.internal.wire.Op;
import regfast.internal.wire.Reply;

/**
 * Follows the best registry for one group, and publishes its updates to a replica. The rules are in
 * docs/internals/conformance.md. It runs in one thread until that is interrupted.
 *
 * <p>The source is the watch at the registry that is being followed. While the source is not
 * current, a probe searches for a better registry in a second thread.
 */
final class Follower implements Runnable {
    /** The number of heartbeat intervals for which a confirmation keeps the copy current. */
    private static final int HEARTBEATS_UNTIL_STALE = 4;

    private static final Duration SECOND = Duration.ofSeconds(1);
    private static final Duration LONGEST_PAUSE = Duration.ofSeconds(30);

    // The limits of a registry's own wait for members.
    private static final Duration MIN_MEMBERS_WAIT = Duration.ofSeconds(3);
    private static final Duration MAX_MEMBERS_WAIT = Duration.ofMinutes(1);

    private final Cluster cluster;
    private final Replica replica;
    private final Duration staleAfter;
    private final Duration heartbeat;
    private final long maxSize;

    /** The listing from which the replica's snapshot was made. The probe reads it too. */
    private volatile Listing published;

    /** The closed connection to the last registry, which the next search tries last; or null. */
    private Connection previous;

    /** Is false after a protocol error, so that the next watch asks for a whole snapshot. */
    private boolean canResume = true;

    /** The searches since a registry was last followed for a second, which set the backoff. */
    private int failures;

    /** The code of the last warning, which is not repeated; null while a registry is followed. */
    private Code logged;

    /** How long a registry that is alone has lacked members of the published ring. */
    private Duration membersWaited = Duration.ZERO;

    Follower(Cluster cluster, Replica replica, String group, Duration staleAfter, long maxSize) {
        this.cluster = cluster;
        this.replica = replica;
        this.staleAfter = staleAfter;
        this.heartbeat = staleAfter.dividedBy(HEARTBEATS_UNTIL_STALE);
        this.maxSize = maxSize;
        this.published = Listing.empty(group);
    }

    @Override
    public void run() {
        Errors.repeat(this::followOneRegistry);
        GroupSnapshot last = replica.view().snapshot();
        replica.change(view -> View.CLOSED);
        if (last != null) {
            last.dropCaches();
        }
    }

    /**
     * Finds the best registry, and follows it until it fails or another may be better. The first
     * failover is immediate, so that the copy stays current, and further ones back off. Always
     * returns true, because only an interrupt ends the watch.
     */
    private boolean followOneRegistry() throws InterruptedException {
        Outcome<Source> outcome =
                Source.search(cluster, previous, published, canResume, maxSize).run();
        previous = outcome.connection();
        Throwable error = outcome.error();
        try {
            if (error != null) {
                report(outcome.failure(cluster.credentials()));
            } else {
                error = follow(outcome.value());
            }
        } finally {
            Connection.closeIfAny(previous);
        }
        canResume = !(error instanceof ProtocolException);
        if (failures > 0 && Errors.is(error, Code.LIMIT)) { // each attempt downloads the group
            Durations.sleep(Durations.backoff(failures, SECOND.dividedBy(2), LONGEST_PAUSE));
        } else if (failures > 0) {
            Durations.sleep(
                    Durations.backoff(failures, Duration.ofMillis(10), SECOND.multipliedBy(2)));
        }
        failures++;
        return true;
    }

    /**
     * Records why no registry can be followed. After a refusal or a limit, the copy is stale at
     * once. After any other error it keeps its state until that expires.
     */
    private void report(RegfastException error) {
        boolean isRefused = Errors.isRefusal(error) || error.code() == Code.LIMIT;
        replica.change(view -> isRefused ? view.staleBecause(error) : view.withError(error));
        if (error.code() != logged) {
            logged = error.code();
            LOG.log(WARNING, "cannot watch '" + published.group() + "': " + error.getMessage());
        }
    }

    /**
     * Publishes the updates of a source, and returns why it has left that registry. The backoff is
     * reset only after a second, so that a registry which fails at once causes no busy loop.
     */
    private Exception follow(Source source) throws InterruptedException {
        Deadline proven = Deadline.after(SECOND);
        AtomicReference<ClusterState> elsewhere = new AtomicReference<>(UNAVAILABLE);
        Task probe = cluster.threads().submit(() -> probe(source, elsewhere));
        try {
            publish(source);
            throw receive(source, elsewhere);
        } catch (IOException | RegfastException e) {
            LOG.log(DEBUG, () -> "the watch of '" + published.group() + "' fails over: " + e);
            if (e instanceof RegfastException known && known.code() == Code.LIMIT) {
                report(known);
            }
            if (proven.hasPassed()) {
                failures = 0;
            }
            return e;
        } finally {
            probe.stop();
        }
    }

    /**
     * Handles replies and heartbeats until another registry may be better, and returns why.
     *
     * @param elsewhere the best state that the probe has found since it was last read
     */
    private IOException receive(Source source, AtomicReference<ClusterState> elsewhere)
            throws IOException, InterruptedException {
        Deadline tick = Deadline.after(heartbeat);
        Deadline pinged = null;
        int silentTicks = 0;
        while (elsewhere.getAndSet(UNAVAILABLE).compareTo(source.state) <= 0) {
            Optional<Reply> reply = source.feed.poll(tick);
            if (reply.isPresent()) {
                silentTicks = 0;
                if (reply.get().op() == Op.PING && pinged != null) {
                    // This counts from the request, since the reply may have waited in a pause.
                    source.confirmed = pinged;
                    pinged = null;
                }
                handle(source, reply.get());
            }
            if (!tick.hasPassed()) {
                continue;
            }
            tick = Deadline.after(heartbeat);
            // The last interval is left for the failover, so that the copy stays current.
            if (++silentTicks >= HEARTBEATS_UNTIL_STALE - 1) {
                return new IOException("no reply to a heartbeat");
            }
            if (pinged == null) {
                pinged = Deadline.now();
                source.feed.ping();
            }
        }
        return new IOException("another registry has a better state");
    }

    /** Applies a page or a heartbeat's reply, and publishes unless an update is incomplete. */
    private void handle(Source source, Reply reply) throws IOException {
        ClusterState before = source.state;
        if (reply.op() != Op.PING) {
            source.take(reply, published);
        }
        if (!source.updates.isComplete()) {
            return;
        }
        if (source.state.compareTo(before) < 0) {
            // Its members are used only if no other registry is better. The copy stays current
            // during that search, as it does if a registry is silent.
            throw new IOException("the registry has become " + source.state);
        }
        if (reply.op() == Op.PING && endsWaitForMembers(source)) {
            throw new IOException("the registry is alone, and lacks members");
        }
        publish(source);
    }

    /**
     * Until the source is current, reports the best state of all registries now and then. Without
     * that, the watch would stay with a registry that is cut off but still answers heartbeats.
     */
    private void probe(Source source, AtomicReference<ClusterState> elsewhere) {
        try {
            for (int round = 0; source.state != CURRENT; round++) {
                Durations.sleep(Durations.backoff(round, SECOND, LONGEST_PAUSE));
                if (source.state == CURRENT) {
                    return;
                }
                Outcome<Source> best = Source.search(cluster, null, published, true, maxSize).run();
                Connection.closeIfAny(best.connection());
                elsewhere.set(best.state());
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /**
     * Returns the longest TTL of the members in the published ring that a registry which is not
     * current lacks, or lists as expired. They may be renewing elsewhere, or have yet to reach it.
     */
    private Duration missingTtl(Source source) {
        Listing received = source.updates.received();
        if (source.state == CURRENT || received.equals(published)) {
            return Duration.ZERO;
        }
        return published.members().stream()
                .filter(member -> member.inRing() && !member.ttl().isZero())
                .filter(member -> isMissing(member, received))
                .map(member -> Durations.max(member.ttl(), MIN_MEMBERS_WAIT))
                .map(ttl -> Durations.min(ttl, MAX_MEMBERS_WAIT))
                .max(Comparator.naturalOrder())
                .orElse(Duration.ZERO);
    }

    private static boolean isMissing(Member member, Listing listing) {
        return listing.member(member.id()).filter(m -> !m.reason().equals("expired")).isEmpty();
    }

    /**
     * Counts a heartbeat of a registry that is alone and lacks members. Its list is accepted after
     * their TTL. The result is true once, at that time, so that the others are tried first.
     */
    private boolean endsWaitForMembers(Source source) {
        Duration ttl = missingTtl(source);
        if (source.state != ALONE || membersWaited.compareTo(ttl) >= 0) {
            return false;
        }
        membersWaited = membersWaited.plus(heartbeat);
        return membersWaited.compareTo(ttl) >= 0;
    }

    /**
     * Gives the received listing to the replica, or renews the copy's expiry if it is unchanged. If
     * the source may know less than the copy, the old members stay, and the copy becomes stale.
     */
    private void publish(Source source) {
        ClusterState state = source.state;
        Duration ttl = missingTtl(source);
        if (state == UNAVAILABLE
                || (state == STALE && !ttl.isZero())
                || ttl.compareTo(membersWaited) > 0) {
            replica.change(view -> view.staleBecause(source.notSynchronized()));
            return;
        }
        GroupSnapshot snapshot = snapshotOf(source.updates.received());
        membersWaited = Duration.ZERO;
        Deadline expiry = source.confirmed.plus(staleAfter);
        replica.change(view -> {
            // An expired confirmation does not show that this connection is up to date.
            Connection proof = expiry.hasPassed() ? view.source() : source.connection;
            return new View(snapshot, state, expiry, null, state == CURRENT ? proof : null);
        });
        // This assignment comes last. If the change above runs out of memory, the next call must
        // not take the old snapshot for one of this listing.
        published = source.updates.received();
        if (logged != null) {
            logged = null;
            LOG.log(INFO, "the watch of '" + published.group() + "' follows a registry again");
        }
    }

    /** Reuses the present snapshot if the listing is unchanged, as it is after most heartbeats. */
    private GroupSnapshot snapshotOf(Listing listing) {
        GroupSnapshot old = replica.view().snapshot();
        if (listing.equals(published) && old != null) {
            return old;
        }
        return GroupSnapshot.of(
                listing.group(),
                listing.placement(),
                listing.members(),
                listing.digest(),
                Decoder.fencingToken(listing.version()),
                listing.instance(),
                old,
                maxSize);
    }
}
