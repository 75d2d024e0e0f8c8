// SPDX-License-Identifier: MIT
package regfast.internal.watch;

import static regfast.ClusterState.STALE;
import static regfast.ClusterState.UNAVAILABLE;

import java.net.ProtocolException;
import java.net.SocketTimeoutException;
import java.time.Duration;
import regfast.ClusterState;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Deadline;
import regfast.internal.net.Cluster;
import regfast.internal.net.Connection;
import regfast.internal.net.Feed;
import regfast.internal.net.Outcome;
import regfast.internal.net.Search;
import regfast.internal.wire.Reply;

/** A WATCH at one registry. It has its own connection, since it ends only with that. */
public final class Source {
    /** Limits a whole first update. The client's timeout applies to each of its pages. */
    private static final Duration SNAPSHOT_TIMEOUT = Duration.ofMinutes(5);

    /** The registry answers, but knows less of the group than the copy does, or nothing yet. */
    public static final class NotSynchronizedException extends Exception {
        private static final long serialVersionUID = 1L;
    }

    final Connection connection;
    final Feed feed;
    final Updates updates;

    /** The state of the last update; UNAVAILABLE if it cannot be used. */
    volatile ClusterState state = UNAVAILABLE;

    /** When the last request was sent that has been answered. */
    Deadline confirmed = Deadline.now();

    private Source(Connection connection, Listing known, boolean resume, long maxSize) {
        Listing start = resume ? known : Listing.empty(known.group());
        this.connection = connection;
        this.updates = new Updates(start, maxSize);
        this.feed = new Feed(connection, start.resumeRequest());
    }

    /**
     * Returns a search for the best registry of a group, which reads its first update.
     *
     * @param resume whether the registry that has sent the known listing may send only changes
     */
    static Search<Source> search(
            Cluster cluster, Connection previous, Listing known, boolean resume, long maxSize) {
        Search.Request<Source> request =
                (connection, deadline) -> {
                    Source source = new Source(connection, known, resume, maxSize);
                    do {
                        Deadline page = Deadline.after(cluster.timeout()).orEarlier(deadline);
                        source.take(
                                source.feed.poll(page).orElseThrow(SocketTimeoutException::new),
                                known);
                    } while (!source.updates.isComplete());
                    return Outcome.of(connection, source, source.state);
                };
        Search.Timing timing = Search.Timing.ofRead(Search.HEDGE_DELAY, SNAPSHOT_TIMEOUT);
        return new Search<>(cluster, previous, timing, request);
    }

    /**
     * Reads a group once, within the client's timeout.
     *
     * @throws RegfastException with NOT_FOUND if it has no members, or with another reason
     */
    public static Listing read(Cluster cluster, String group, long maxSize)
            throws InterruptedException {
        Outcome<Source> outcome =
                search(cluster, null, Listing.empty(group), false, maxSize)
                        .run(Deadline.after(cluster.timeout()));
        Connection.closeIfAny(outcome.connection());
        if (outcome.error() != null) {
            throw outcome.failure(cluster.credentials());
        }
        if (outcome.state() == UNAVAILABLE) {
            throw outcome.value().notSynchronized();
        }
        Listing listing = outcome.value().updates.received();
        if (listing.entries().isEmpty()) {
            throw new RegfastException(Code.NOT_FOUND, "no group '" + group + "'");
        }
        return listing;
    }

    /** Applies a page. After a complete update it sets the state, given the published listing. */
    void take(Reply page, Listing published) throws ProtocolException {
        updates.apply(page.result());
        if (!updates.isComplete()) {
            return;
        }
        boolean isEmpty = updates.received().entries().isEmpty();
        boolean isOther =
                published.instance() != 0 && published.instance() != updates.received().instance();
        // A stale registry may know less than the one from which the copy came.
        boolean mayKnowLess = page.state() == STALE && (isEmpty || isOther);
        // Members that gossip stay listed after they have gone. So a registry that lists none has
        // never met them, as after a restart without a data directory.
        boolean hasNotMet = isEmpty && isOther && hasGossipingMembers(published);
        state = mayKnowLess || hasNotMet ? UNAVAILABLE : page.state();
    }

    private static boolean hasGossipingMembers(Listing listing) {
        return listing.members().stream().anyMatch(m -> m.inRing() && m.source().equals("gossip"));
    }

    RegfastException notSynchronized() {
        return new RegfastException(
                Code.UNAVAILABLE,
                "registry %s is not synchronized for the group '%s'"
                        .formatted(connection.target().address(), updates.received().group()),
                new NotSynchronizedException());
    }
}
