// SPDX-License-Identifier: MIT
package regfast.internal.watch;

import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import regfast.Client;
import regfast.internal.Checks;
import regfast.internal.Errors;
import regfast.internal.Threads;
import regfast.internal.net.Cluster;

/** The open watches of one client. Those of one group share a replica and its thread. */
public final class Watches {
    private record Shared(Replica replica, Thread follower, Set<GroupWatch> watches) {}

    private final Cluster cluster;
    private final Duration staleAfter;
    private final long maxSize;
    private final Map<String, Shared> groups = new HashMap<>();
    private boolean isClosed;

    public Watches(Cluster cluster, Duration staleAfter, long maxSize) {
        this.cluster = cluster;
        this.staleAfter = staleAfter;
        this.maxSize = maxSize;
    }

    Threads threads() {
        return cluster.threads();
    }

    public synchronized GroupWatch open(Client client, String group) {
        if (isClosed) {
            throw Errors.closed("client");
        }
        Shared shared = groups.computeIfAbsent(Checks.name("group", group), this::start);
        GroupWatch watch = new GroupWatch(client, this, group, shared.replica);
        shared.watches.add(watch);
        return watch;
    }

    private Shared start(String group) {
        Replica replica = new Replica(threads());
        Follower follower = new Follower(cluster, replica, group, staleAfter, maxSize);
        return new Shared(replica, threads().start("watch-" + group, follower), new HashSet<>());
    }

    /** Reads a group once, as {@link Source#read} does. */
    public Listing read(String group) throws InterruptedException {
        return Source.read(cluster, group, maxSize);
    }

    synchronized void remove(GroupWatch watch) {
        Shared shared = groups.get(watch.group());
        if (shared != null && shared.watches.remove(watch) && shared.watches.isEmpty()) {
            groups.remove(watch.group());
            shared.follower.interrupt();
        }
    }

    public void close() {
        List<GroupWatch> open;
        synchronized (this) {
            isClosed = true;
            open = groups.values().stream().flatMap(shared -> shared.watches.stream()).toList();
        }
        open.forEach(GroupWatch::end);
    }
}
