// SPDX-License-Identifier: MIT
package regfast.internal.client;

import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import regfast.ClusterState;
import regfast.RegfastException;
import regfast.internal.Deadline;
import regfast.internal.Durations;
import regfast.internal.Errors;
import regfast.internal.Threads;
import regfast.internal.net.Cluster;
import regfast.internal.net.Connection;
import regfast.internal.net.Outcome;
import regfast.internal.net.Search;
import regfast.internal.wire.Reply;

/**
 * Sends the lookups of a client on one shared connection. If an answer is late or not current, it
 * searches for a better connection, and sends the lookup again. A lookup needs no thread.
 */
final class Lookups {
    /** Beyond this many groups, all others share one {@link Fallback}. */
    private static final int MAX_FALLBACKS = 8;

    private static final String OTHER_GROUPS = "";
    private static final Duration RETRY_CONNECTING = Duration.ofMillis(100);
    private static final Duration RETRY_SEARCH = Duration.ofSeconds(2);
    private static final Duration OUTAGE_MEMORY = Duration.ofMinutes(1);

    /**
     * The result of a search that has found no current registry, so that not every lookup repeats
     * it.
     *
     * @param error set if the search has left no connection
     */
    private record Fallback(int rank, RegfastException error, Deadline expiry) {
        /** Returns whether the outage that the search has found may still last. */
        boolean isRecent() {
            return !expiry.plus(OUTAGE_MEMORY).hasPassed();
        }
    }

    private final Cluster cluster;
    private final Threads threads;
    private final Set<Call<?>> pending = ConcurrentHashMap.newKeySet();

    private final Map<String, Fallback> fallbacks = new HashMap<>(); // by group
    private Connection connection; // may be null or closed
    private CompletableFuture<Void> search = CompletableFuture.completedFuture(null);
    private volatile boolean isClosed;

    Lookups(Cluster cluster) {
        this.cluster = cluster;
        this.threads = cluster.threads();
    }

    <T> CompletableFuture<T> send(Query<T> query) {
        Call<T> call = new Call<>(query);
        pending.add(call);
        Future<?> timer = threads.schedule(cluster.timeout(), call::finish);
        var _ =
                call.result.whenComplete((value, error) -> {
                    pending.remove(call);
                    timer.cancel(false);
                });
        if (isClosed) {
            call.result.completeExceptionally(Errors.closed("client"));
        }
        call.attempt();
        return threads.inPool(call.result);
    }

    void close() {
        isClosed = true;
        pending.forEach(call -> call.result.completeExceptionally(Errors.closed("client")));
    }

    private final class Call<T> {
        final Query<T> query;
        final CompletableFuture<T> result = new CompletableFuture<>();
        volatile Outcome<T> last; // is the result at the deadline

        Call(Query<T> query) {
            this.query = query;
            this.last =
                    Outcome.failed(
                            cluster.registries().given().getFirst(),
                            null,
                            new SocketTimeoutException());
        }

        void attempt() {
            if (result.isDone()) {
                return;
            }
            Connection used;
            Fallback fallback;
            synchronized (Lookups.this) {
                used = connection;
                fallback = fallbackOf(query.group());
            }
            if (Connection.isOpen(used)) {
                sendOn(used);
            } else if (fallback != null && fallback.error != null && !fallback.expiry.hasPassed()) {
                result.completeExceptionally(fallback.error);
            } else {
                retryAfterSearch(used);
            }
        }

        void sendOn(Connection used) {
            Duration delay = Durations.min(Search.HEDGE_DELAY, cluster.timeout().dividedBy(2));
            Future<?> hedge = threads.schedule(delay, () -> searchInBackground(used, query));
            CompletableFuture<Reply> future = used.request(query.op(), query.request().toBytes());
            var _ =
                    future.whenComplete((reply, error) -> {
                        hedge.cancel(false);
                        onOutcome(
                                error == null
                                        ? query.outcome(used, reply)
                                        : Outcome.failed(used.target(), used, error));
                    });
        }

        void onOutcome(Outcome<T> outcome) {
            if (outcome.rank() >= last.rank()) {
                last = outcome;
            }
            if (isFinal(outcome, query)) {
                finish();
            } else if (!result.isDone()) {
                retryAfterSearch(outcome.connection());
            }
        }

        void retryAfterSearch(Connection used) {
            var _ = startSearch(used, query).thenRun(this::attempt);
        }

        void finish() {
            Outcome<T> outcome = last;
            if (outcome.error() == null) {
                result.complete(outcome.value());
            } else {
                result.completeExceptionally(outcome.failure(cluster.credentials()));
            }
        }
    }

    private Fallback fallbackOf(String group) {
        return fallbacks.getOrDefault(group, fallbacks.get(OTHER_GROUPS));
    }

    /** Returns whether no other registry is likely to give a better outcome. */
    private synchronized <T> boolean isFinal(Outcome<T> outcome, Query<T> query) {
        if (outcome.state() == ClusterState.CURRENT) {
            fallbacks.remove(query.group()); // lookups wait for the first search of a new outage
            return true;
        }
        Fallback fallback = fallbackOf(query.group());
        if (fallback == null
                || fallback.rank == Outcome.NO_REPLY
                || outcome.rank() < fallback.rank) {
            return false;
        }
        if (!fallback.expiry.hasPassed() || !search.isDone()) {
            return true;
        }
        if (fallback.rank < Outcome.ANSWER || !fallback.isRecent()) {
            return false;
        }
        // This search waits for dead hosts, and will probably find nothing, so no lookup awaits it.
        searchInBackground(outcome.connection(), query);
        return true;
    }

    private void searchInBackground(Connection old, Query<?> query) {
        var _ = startSearch(old, query);
    }

    /** Searches for a better connection than one that is still in use. The future never fails. */
    private synchronized <T> CompletableFuture<Void> startSearch(Connection old, Query<T> query) {
        if (old != connection) {
            return CompletableFuture.completedFuture(null);
        }
        if (search.isDone()) {
            CompletableFuture<Void> ended = new CompletableFuture<>();
            threads.submit(() -> runSearch(old, query, ended));
            search = ended;
        }
        return search;
    }

    private <T> void runSearch(Connection old, Query<T> query, CompletableFuture<Void> ended) {
        Duration stagger = Durations.min(Search.HEDGE_DELAY, cluster.timeout().dividedBy(8));
        byte[] request = query.request().toBytes();
        Search.Request<T> ask =
                (tried, deadline) ->
                        query.outcome(tried, tried.call(query.op(), request, deadline));
        try {
            Search.Timing timing = Search.Timing.ofRead(stagger, cluster.timeout());
            Outcome<T> outcome = new Search<>(cluster, old, timing, ask).run();
            adopt(query.group(), outcome);
            if (outcome.connection() != old || outcome.rank() == Outcome.NO_REPLY) {
                Connection.closeIfAny(old);
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            ended.complete(null);
        }
    }

    /** Keeps the connection of a search for the following lookups. */
    private synchronized void adopt(String group, Outcome<?> outcome) {
        boolean hasReplied = outcome.connection() != null && outcome.rank() != Outcome.NO_REPLY;
        if (!hasReplied && outcome.connection() != connection) {
            Connection.closeIfAny(outcome.connection());
        }
        connection = outcome.connection();
        fallbacks.remove(group);
        fallbacks.values().removeIf(fallback -> !fallback.isRecent());
        if (outcome.state() == ClusterState.CURRENT) {
            return;
        }
        RegfastException error =
                hasReplied && Connection.isOpen(connection)
                        ? null
                        : outcome.failure(cluster.credentials());
        Deadline expiry = Deadline.after(hasReplied ? RETRY_SEARCH : RETRY_CONNECTING);
        fallbacks.put(
                fallbacks.size() < MAX_FALLBACKS ? group : OTHER_GROUPS,
                new Fallback(outcome.rank(), error, expiry));
    }
}
