// SPDX-License-Identifier: MIT
package regfast.internal.net;

import java.io.IOException;
import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import regfast.ClusterState;
import regfast.internal.Deadline;
import regfast.internal.Durations;
import regfast.internal.Errors;
import regfast.internal.HostPort;
import regfast.internal.Task;

/**
 * Tries the registries in turn until one is current. It hedges: a slow registry does not keep it
 * from trying the next one. Lookups, watches and leases all fail over in this way. A search is used
 * once, by one thread.
 *
 * <p>An attempt asks one target, or resolves its host name, in a thread of its own. It does not
 * change the search, but queues an action that the search's thread runs. So the state needs no
 * lock.
 */
public final class Search<T> {
    /** How long a lookup or a watch waits for one registry before it also tries the next. */
    public static final Duration HEDGE_DELAY = Duration.ofMillis(250);

    /** How often a search without another timer checks whether its attempts are still running. */
    private static final Duration CHECK_INTERVAL = Duration.ofSeconds(1);

    /**
     * What is asked of each registry. It may throw a RegfastException with the registry's reason.
     */
    public interface Request<T> {
        Outcome<T> send(Connection connection, Deadline deadline)
                throws IOException, InterruptedException;
    }

    /**
     * The time limits of a search.
     *
     * @param stagger the time between the starts of two attempts
     * @param settle how long the search waits for a better answer, once it has one and has started
     *     all attempts. It is limited to three times the stagger.
     * @param attempt the timeout of one attempt
     */
    public record Timing(Duration stagger, Duration settle, Duration attempt) {
        /** Returns the timing of a lookup or a watch, which settles for as long as is allowed. */
        public static Timing ofRead(Duration stagger, Duration attempt) {
            return new Timing(stagger, stagger.multipliedBy(3), attempt);
        }
    }

    private final Cluster cluster;
    private final Connection previous;
    private final Timing timing;
    private final Request<T> request;

    /** The targets that have yet to be tried, in order. */
    private final List<Target> queue;

    /** The addresses that need no further attempt, even if another host name resolves to them. */
    private final Set<HostPort> tried = new HashSet<>();

    private final List<Task> attempts = new ArrayList<>();

    /** One action for each attempt that has ended, which the thread of the search runs. */
    private final BlockingQueue<Runnable> results = new LinkedBlockingQueue<>();

    /** The number of attempts whose action has not run yet. */
    private int running;

    /** How often a given registry has refused TLS, the token or a grant on a new connection. */
    private int refusals;

    /** The outcome with the highest rank so far, or null. Its connection is kept open. */
    private Outcome<T> best;

    /** The previous connection may be null. It is tried first if it is open, and never closed. */
    public Search(Cluster cluster, Connection previous, Timing timing, Request<T> request) {
        this.cluster = cluster;
        this.previous = previous;
        this.timing = timing;
        this.request = request;
        this.queue = cluster.registries().candidates(previous);
    }

    /** Returns whether all given registries have refused the request on a new connection. */
    public boolean isRefusedByAll() {
        return refusals >= cluster.registries().given().size();
    }

    /** Is like {@link #run(Deadline)}, but only the timeouts of the attempts limit it. */
    public Outcome<T> run() throws InterruptedException {
        return run(Deadline.after(Duration.ofDays(1)));
    }

    /**
     * Returns the best outcome, whose connection the caller must close. No attempt outlives this
     * call.
     */
    public Outcome<T> run(Deadline deadline) throws InterruptedException {
        Target first = queue.getFirst();
        boolean isComplete = false;
        try {
            hedge(deadline);
            isComplete = true;
        } finally {
            // All attempts are cancelled before the first is awaited, so that they end together.
            attempts.forEach(Task::cancel);
            attempts.forEach(Task::stop);
            // A late outcome may have a connection, which its action either keeps or closes.
            results.forEach(Runnable::run);
            if (!isComplete && best != null) {
                discard(best);
            }
        }
        return best != null ? best : Outcome.failed(first, null, new SocketTimeoutException());
    }

    /**
     * Starts the next attempt whenever one ends or the stagger has passed. It returns at the first
     * current answer, at the deadline, or when all attempts have ended. Once all targets are tried
     * and one has answered, the search settles: it waits only briefly for a better answer, so that
     * a silent registry does not delay a usable one until its timeout.
     */
    private void hedge(Deadline deadline) throws InterruptedException {
        Deadline next =
                Connection.isOpen(previous) ? start(previous.target(), previous) : startNext();
        boolean isSettling = false;
        while (awaitsResult()) {
            boolean hasTimer = isSettling || !queue.isEmpty();
            Deadline wake = (hasTimer ? next : Deadline.after(CHECK_INTERVAL)).orEarlier(deadline);
            Runnable result = results.poll(wake.remainingNanos(), TimeUnit.NANOSECONDS);
            if (result != null) {
                result.run();
            }
            boolean isCurrent = best != null && best.state() == ClusterState.CURRENT;
            if (isCurrent || deadline.hasPassed() || (result == null && isSettling)) {
                return;
            }
            queue.removeIf(target -> tried.contains(target.address()));
            isSettling = queue.isEmpty() && best != null && best.rank() >= Outcome.ANSWER;
            if (isSettling) {
                next = Deadline.after(Durations.min(timing.settle, timing.stagger.multipliedBy(3)));
            } else if (!queue.isEmpty()) {
                next = startNext();
            }
        }
    }

    /**
     * Returns whether a result may still come. Counting is not enough, because an attempt that runs
     * out of memory may end without a result.
     */
    private boolean awaitsResult() {
        return running > 0 && (!attempts.stream().allMatch(Task::hasEnded) || !results.isEmpty());
    }

    private Deadline startNext() {
        Target target = queue.remove(0);
        tried.add(target.address());
        return start(target, null);
    }

    /**
     * Starts an attempt, on the open connection unless that is null. Returns when the next attempt
     * is due. That is sooner after a learned address, which may be unreachable from here.
     */
    private Deadline start(Target target, Connection open) {
        attempts.add(cluster.threads().submit(() -> report(target, open)));
        running++;
        boolean isUnproven = open == null && target.isLearned();
        return Deadline.after(isUnproven ? timing.stagger.dividedBy(4) : timing.stagger);
    }

    /** Makes one attempt in its own thread, and queues the result for the thread of the search. */
    private void report(Target target, Connection open) {
        try {
            if (target.address().ip().isEmpty()) {
                Deadline deadline =
                        Deadline.after(Durations.min(timing.attempt, cluster.timeout()));
                List<Target> addresses = cluster.resolve(target, deadline);
                results.add(() -> onResolved(addresses));
                return;
            }
            Outcome<T> outcome = open != null ? send(open) : connectAndSend(target);
            results.add(() -> onOutcome(outcome));
        } catch (Exception | Error e) {
            results.add(() -> onOutcome(Outcome.failed(target, open, e)));
        }
    }

    /** Connects within the client's timeout, even if the whole attempt may take much longer. */
    private Outcome<T> connectAndSend(Target target) throws IOException, InterruptedException {
        Deadline deadline = Deadline.after(timing.attempt);
        Deadline connected = deadline.orEarlier(Deadline.after(cluster.timeout()));
        return send(cluster.connect(target, connected), deadline);
    }

    /** Makes one attempt on an open connection. An interrupt fails it, and stays set. */
    public Outcome<T> send(Connection connection) {
        return send(connection, Deadline.after(timing.attempt));
    }

    private Outcome<T> send(Connection connection, Deadline deadline) {
        try {
            return request.send(connection, deadline);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return Outcome.failed(connection.target(), connection, e);
        } catch (Exception | Error e) {
            return Outcome.failed(connection.target(), connection, e);
        }
    }

    /** Puts the addresses of a host name first, where the name was, so that the order is kept. */
    private void onResolved(List<Target> addresses) {
        running--;
        queue.addAll(0, Registries.putLast(addresses, previous));
    }

    /** Keeps the better of this outcome and the best one, or in a tie the earlier one. */
    private void onOutcome(Outcome<T> outcome) {
        running--;
        Target target = outcome.target();
        // Only at a load balancer could a new connection get another answer than the previous one.
        if (outcome.rank() >= Outcome.ANSWER && cluster.registries().isListed(target.address())) {
            tried.add(target.address());
        }
        if (Errors.isRefusal(outcome.error()) && !target.isLearned() && !isOnPrevious(outcome)) {
            refusals++;
        }
        if (best != null && outcome.rank() <= best.rank()) {
            discard(outcome);
            return;
        }
        if (best != null) {
            discard(best);
        }
        best = outcome;
    }

    private boolean isOnPrevious(Outcome<T> outcome) {
        return previous != null && outcome.connection() == previous;
    }

    /** Closes the outcome's connection, unless it is the previous one, which the caller owns. */
    private void discard(Outcome<T> outcome) {
        if (!isOnPrevious(outcome)) {
            Connection.closeIfAny(outcome.connection());
        }
    }
}
