// SPDX-License-Identifier: MIT
package regfast.internal.watch;

import java.time.Duration;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.UnaryOperator;
import regfast.ClusterState;
import regfast.internal.Listeners;
import regfast.internal.Threads;
import regfast.internal.ring.Chooser;
import regfast.internal.ring.MoveTracker;

/** The copy of a group that the watches of one client share. A {@link Follower} changes it. */
final class Replica {
    final Listeners listeners;
    final Chooser chooser = new Chooser();

    private final Threads threads;
    private final Set<MoveTracker> trackers = new HashSet<>();
    private Future<?> timer = CompletableFuture.completedFuture(null);
    private long news;
    private volatile long announcedNews; // lags after an error, so that the next change catches up
    private volatile View view = View.NONE;

    Replica(Threads threads) {
        this.threads = threads;
        this.listeners = new Listeners(threads);
    }

    View view() {
        return view;
    }

    synchronized void add(MoveTracker tracker) {
        tracker.update(view.snapshot(), view.stateNow(), false);
        trackers.add(tracker);
    }

    synchronized void remove(MoveTracker tracker) {
        trackers.remove(tracker);
    }

    /** Publishes a changed view. */
    void change(UnaryOperator<View> edit) {
        long latestNews;
        synchronized (this) {
            View old = view;
            View next = edit.apply(old).now();
            // During a pause of this process, the updates have waited in the same connection.
            boolean wasStale =
                    old.snapshot() != null
                            && old.stateNow() != ClusterState.CURRENT
                            && next.state() == ClusterState.CURRENT
                            && next.source() != old.source();
            trackers.forEach(tracker -> tracker.update(next.snapshot(), next.state(), wasStale));
            boolean isNews =
                    next.snapshot() != old.snapshot()
                            || next.error() != old.error()
                            || next.state() != old.state()
                            || next.state() != old.stateNow();
            news += isNews ? 1 : 0;
            latestNews = news;
            view = next;
            timer.cancel(false);
            if (next.state().compareTo(ClusterState.STALE) > 0) {
                Duration left = next.expiry().remaining();
                timer = threads.schedule(left, () -> change(UnaryOperator.identity()));
            }
        }
        if (latestNews != announcedNews) {
            listeners.fire();
            announcedNews = latestNews;
        }
    }
}
