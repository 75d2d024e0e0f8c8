// SPDX-License-Identifier: MIT
package regfast.internal.client;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import regfast.Choice;
import regfast.Client;
import regfast.MatchOptions;
import regfast.Member;
import regfast.Owner;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Registration;
import regfast.Service;
import regfast.Watch;
import regfast.internal.Checks;
import regfast.internal.Errors;
import regfast.internal.Threads;
import regfast.internal.lease.LeasedRegistration;
import regfast.internal.net.Cluster;
import regfast.internal.watch.Watches;
import regfast.internal.wire.Op;

/** Implements {@link Client}. */
final class ClusterClient implements Client {
    /** No registry has that many groups, so a longer list comes from a faulty peer. */
    private static final int MAX_GROUPS = 1 << 20;

    private final Cluster cluster;
    private final Threads threads;
    private final Duration staleAfter;
    private final Lookups lookups;
    private final Watches watches;
    private final Set<LeasedRegistration> registrations = ConcurrentHashMap.newKeySet();
    private volatile boolean isClosed;

    ClusterClient(Cluster cluster, Duration staleAfter, long maxCopyMemory) {
        this.cluster = cluster;
        this.threads = cluster.threads();
        this.staleAfter = staleAfter;
        this.lookups = new Lookups(cluster);
        this.watches = new Watches(cluster, staleAfter, maxCopyMemory);
    }

    @Override
    public CompletableFuture<Owner> match(String group, byte[] key) {
        return lookups.send(Query.match(group, key));
    }

    @Override
    public CompletableFuture<Choice> match(String group, byte[] key, MatchOptions options) {
        return lookups.send(Query.matchWith(group, key, options));
    }

    @Override
    public CompletableFuture<List<Owner>> matchMany(String group, List<byte[]> keys) {
        CompletableFuture<List<Owner>> all = CompletableFuture.completedFuture(new ArrayList<>());
        for (Query<List<Owner>> batch : Query.matchMany(group, keys)) {
            all = all.thenCompose(found -> lookups.send(batch).thenApply(o -> append(found, o)));
        }
        return all.thenApply(List::copyOf);
    }

    private static <T> List<T> append(List<T> list, List<T> more) {
        list.addAll(more);
        return list;
    }

    @Override
    public CompletableFuture<List<Owner>> owners(String group, byte[] key, int count) {
        return lookups.send(Query.owners(group, Op.OWNERS, key, count));
    }

    @Override
    public CompletableFuture<List<Owner>> ownersAcrossZones(String group, byte[] key, int count) {
        return lookups.send(Query.owners(group, Op.OWNERS_ACROSS_ZONES, key, count));
    }

    @Override
    public CompletableFuture<List<Member>> members(String group) {
        Checks.name("group", group);
        CompletableFuture<List<Member>> members = new CompletableFuture<>();
        threads.submit(() -> {
            try {
                members.complete(watches.read(group).members());
            } catch (InterruptedException | RuntimeException | Error e) {
                members.completeExceptionally(isClosed ? Errors.closed("client") : e);
            }
        });
        return members;
    }

    @Override
    public CompletableFuture<List<String>> groups() {
        return groupsAfter(new ArrayList<>());
    }

    private CompletableFuture<List<String>> groupsAfter(List<String> found) {
        if (found.size() > MAX_GROUPS) {
            throw new RegfastException(
                    Code.LIMIT, "over " + MAX_GROUPS + " groups are listed; check the registry");
        }
        String last = found.isEmpty() ? "" : found.getLast();
        return lookups.send(Query.groups(last))
                .thenCompose(page -> {
                    found.addAll(page.names());
                    return page.hasMore()
                            ? groupsAfter(found)
                            : CompletableFuture.completedFuture(List.copyOf(found));
                });
    }

    @Override
    public Watch watch(String group) {
        return watches.open(this, group);
    }

    @Override
    public synchronized Registration register(Service service) {
        if (isClosed) {
            throw Errors.closed("client");
        }
        LeasedRegistration registration =
                new LeasedRegistration(this, cluster, watches, service, registrations::remove);
        registration.start();
        registrations.add(registration);
        return registration;
    }

    @Override
    public Duration timeout() {
        return cluster.timeout();
    }

    @Override
    public Duration staleAfter() {
        return staleAfter;
    }

    @Override
    public void close() {
        registrations.forEach(LeasedRegistration::checkMayWait);
        synchronized (this) {
            isClosed = true;
        }
        // They leave at the same time, because each may wait for the timeout.
        List<CompletableFuture<Void>> leaving = registrations.stream().map(this::leave).toList();
        try {
            awaitAll(leaving);
        } finally {
            lookups.close();
            watches.close();
            threads.close();
        }
    }

    private CompletableFuture<Void> leave(Registration member) {
        Runnable leave = member.isExclusive() ? member::close : member::leaveNow;
        return CompletableFuture.runAsync(leave, threads.callbacks());
    }

    /** Waits for every member, so that the failure of one cuts no other handover short. */
    private static void awaitAll(List<CompletableFuture<Void>> leaving) {
        try {
            CompletableFuture.allOf(leaving.toArray(CompletableFuture<?>[]::new)).join();
        } catch (CompletionException e) {
            if (e.getCause() instanceof RegfastException loss) {
                throw new RegfastException(loss.code(), loss.getMessage(), loss);
            }
            throw e;
        }
    }
}
