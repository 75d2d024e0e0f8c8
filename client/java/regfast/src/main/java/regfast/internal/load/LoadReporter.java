// SPDX-License-Identifier: MIT
package regfast.internal.load;

import java.time.Duration;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import regfast.ClusterState;
import regfast.Member;
import regfast.RegfastException;
import regfast.Service;
import regfast.Subscription;
import regfast.internal.Durations;
import regfast.internal.Errors;
import regfast.internal.KeyText;
import regfast.internal.Names;
import regfast.internal.Task;
import regfast.internal.Threads;
import regfast.internal.lease.Lease;
import regfast.internal.lifecycle.Fields.Load;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.ring.Placement;
import regfast.internal.watch.GroupWatch;

/** Runs the rounds of one registration, and passes their results to its lease. */
public final class LoadReporter {
    private static final int MAX_COST = 1_000_000;
    private static final Duration INHERIT_TIMEOUT = Duration.ofSeconds(2);
    private static final double NANOS_PER_MINUTE = 60e9;

    private final Service service;
    private final Lease lease;
    private final Threads threads;
    private final Supplier<GroupWatch> watch;
    private final BooleanSupplier isTransferring;
    private final Meter meter = new Meter();
    private final LargestKey largestKey = new LargestKey();

    private volatile boolean hasStarted;
    private Task task;
    private long roundStart; // belongs to the task
    private LargestKey.Result largest = LargestKey.Result.NONE; // belongs to the task

    /**
     * Creates a reporter, which does nothing yet.
     *
     * @param watch gives the watch of the member's group, and is called only with rebalancing
     * @param isTransferring tells whether the member sends or awaits a transfer
     */
    public LoadReporter(
            Service service,
            Lease lease,
            Threads threads,
            Supplier<GroupWatch> watch,
            BooleanSupplier isTransferring) {
        this.service = service;
        this.lease = lease;
        this.threads = threads;
        this.watch = watch;
        this.isTransferring = isTransferring;
    }

    /**
     * Starts a member that rebalances, before the lease's first request. Any other starts with its
     * first cost. Returns false, because it needs no second round.
     */
    public boolean inherit() throws InterruptedException {
        try {
            if (service.rebalance()) {
                String disabled = inheritedPoints(watch.get());
                lease.report(life -> life.setLoad(new Load(0, disabled)));
                startOnce(disabled);
            }
        } catch (RegfastException closed) {
            // The registration is being closed.
        }
        return false;
    }

    /** Counts a request. */
    public void served(String key, int cost) {
        long position = Placement.V2.position(key);
        if (count(position, cost)) {
            largestKey.add(key, position, Math.min(cost, MAX_COST));
        }
    }

    /** Counts a request. */
    public void served(byte[] key, int cost) {
        long position = Placement.V2.position(key);
        if (count(position, cost)) {
            largestKey.add(Names.string(key), position, Math.min(cost, MAX_COST));
        }
    }

    /** Returns whether the request is a sample for the largest key. */
    private boolean count(long position, int cost) {
        if (!hasStarted && !service.rebalance()) {
            startOnce("");
        }
        if (cost > 0) {
            meter.add(position, Math.min(cost, MAX_COST));
        }
        return largestKey.isSampled(Math.min(cost, MAX_COST));
    }

    private synchronized void startOnce(String inherited) {
        if (!hasStarted) {
            hasStarted = true;
            task = threads.submit(() -> runRounds(inherited));
        }
    }

    /** Waits until the rounds have ended. None start afterward. */
    public void stop() {
        Task running;
        synchronized (this) {
            hasStarted = true;
            running = task;
        }
        if (running != null) {
            running.stop();
        }
    }

    /** Reads the points of an earlier instance, before the first write replaces its listing. */
    private String inheritedPoints(GroupWatch group) throws InterruptedException {
        var answered = new CompletableFuture<Void>();
        Runnable check =
                () -> {
                    if (group.current() != null || group.isNotSynchronized()) {
                        answered.complete(null);
                    }
                };
        Subscription subscription = group.listen(check);
        try (subscription) {
            check.run();
            answered.get(INHERIT_TIMEOUT.toNanos(), TimeUnit.NANOSECONDS);
        } catch (TimeoutException | ExecutionException noCopy) {
            return "";
        }
        return group.snapshot()
                .flatMap(snapshot -> snapshot.member(service.id()))
                .map(Member::disabledPoints)
                .orElse("");
    }

    private void runRounds(String inherited) {
        long holdRounds =
                service.rebalanceHold().minusNanos(1).dividedBy(service.loadInterval()) + 1;
        var balancer = new Balancer(meter, inherited, holdRounds, new SplittableRandom());
        roundStart = System.nanoTime();
        Errors.repeat(() -> runRound(balancer));
    }

    /** Returns whether the registration goes on. */
    private boolean runRound(Balancer balancer) throws InterruptedException {
        Durations.sleep(service.loadInterval());
        long now = System.nanoTime();
        double minutes = (double) (now - roundStart) / NANOS_PER_MINUTE;
        roundStart = now;
        balancer.round(minutes, view());
        updateLargestKey((double) balancer.report() * minutes);
        String state = service.rebalance() ? balancer.state() : "";
        var load =
                new Load(
                        balancer.report(),
                        balancer.disabledPoints(),
                        largest.percent(),
                        state,
                        balancer.move());
        lease.report(life -> life.setLoad(load));
        return !lease.hasEnded();
    }

    private void updateLargestKey(double cost) {
        LargestKey.Result previous = largest;
        largest = largestKey.round(cost);
        if (largest.percent() > 0 && !largest.equals(previous)) {
            Threads.LOG.log(
                    System.Logger.Level.INFO,
                    "the largest key of %s is \"%s\", with %d %% of its load"
                            .formatted(service.id(), KeyText.of(largest.key()), largest.percent()));
        }
    }

    private Optional<Balancer.View> view() {
        if (!service.rebalance()) {
            return Optional.empty();
        }
        GroupWatch group = watch.get();
        GroupSnapshot snapshot = group.current();
        Member self = snapshot == null ? null : snapshot.member(service.id()).orElse(null);
        if (self == null) {
            return Optional.empty();
        }
        boolean isCurrent =
                group.state() == ClusterState.CURRENT
                        && self.instance() == lease.instance()
                        && lease.error() == null;
        return Optional.of(
                new Balancer.View(snapshot, self, isCurrent, isTransferring.getAsBoolean()));
    }
}
