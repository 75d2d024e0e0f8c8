// SPDX-License-Identifier: MIT
package regfast.grpc;

import static io.grpc.ConnectivityState.CONNECTING;
import static io.grpc.ConnectivityState.IDLE;
import static io.grpc.ConnectivityState.READY;
import static io.grpc.ConnectivityState.TRANSIENT_FAILURE;

import io.grpc.ConnectivityState;
import io.grpc.LoadBalancer;
import io.grpc.LoadBalancerProvider;
import io.grpc.Status;
import io.grpc.SynchronizationContext.ScheduledHandle;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import regfast.Member;
import regfast.RegfastException;
import regfast.Snapshot;
import regfast.Watch;

/**
 * Has a backend for each member in the ring. The ring never depends on which of them are connected.
 * All methods but the two that repick run in the channel's synchronization context.
 */
final class OwnerBalancer extends LoadBalancer {
    /**
     * The lifetime of a spare subchannel. Within it, gRPC pauses for at most 4.9 seconds between
     * attempts, and Linux repeats an unanswered SYN after at most 4 seconds. gRPC delays a shutdown
     * by 5 seconds, so each spare makes up to six attempts.
     */
    private static final long SPARE_SECONDS = 10;

    private final Helper helper;
    private final ScheduledHandle spareTimer;
    private final AtomicBoolean isRepickPending = new AtomicBoolean();

    private GroupResolver.Group group;
    private Watch watch; // null before the start and after the shutdown
    private Snapshot snapshot; // from which the backends were made; may be null
    private Map<String, Backend> backends = Map.of();

    private OwnerBalancer(Helper helper) {
        this.helper = helper;
        this.spareTimer =
                helper.getSynchronizationContext()
                        .scheduleWithFixedDelay(
                                () -> backends.values().forEach(Backend::renewSpare),
                                SPARE_SECONDS,
                                SPARE_SECONDS,
                                TimeUnit.SECONDS,
                                helper.getScheduledExecutorService());
    }

    @Override
    public Status acceptResolvedAddresses(ResolvedAddresses resolved) {
        if (watch != null) {
            return Status.OK;
        }
        group = resolved.getAttributes().get(GroupResolver.GROUP);
        if (group == null) {
            return refuse("a channel with this policy needs the target regfast:///GROUP");
        }
        try {
            watch = group.client().watch(group.name());
        } catch (RegfastException | IllegalArgumentException e) {
            return refuse(e.getMessage());
        }
        watch.onChange(() -> helper.getSynchronizationContext().execute(this::follow));
        follow();
        return Status.OK;
    }

    private Status refuse(String reason) {
        Status status = Status.UNAVAILABLE.withDescription("regfast: " + reason);
        handleNameResolutionError(status);
        return status;
    }

    @Override
    public void handleNameResolutionError(Status error) {
        helper.updateBalancingState(
                TRANSIENT_FAILURE, new FixedResultPicker(PickResult.withError(error)));
    }

    private void follow() {
        if (watch == null) {
            return;
        }
        snapshot = watch.snapshot().orElse(null);
        Map<String, Backend> old = backends;
        backends = new HashMap<>();
        for (Member member : snapshot == null ? List.<Member>of() : snapshot.members()) {
            if (!member.inRing()) {
                continue;
            }
            Backend backend = old.get(member.id());
            if (backend == null || !backend.serves(member)) {
                backend = new Backend(group.name(), member, helper, group.executor(), this::repick);
            }
            backends.put(member.id(), backend);
        }
        publish();
        old.forEach((id, backend) -> {
            if (backends.get(id) != backend) {
                backend.shutdown();
            }
        });
    }

    /** Makes the calls that are waiting pick again. */
    void repick() {
        if (!isRepickPending.getAndSet(true)) {
            helper.getSynchronizationContext()
                    .execute(() -> {
                        isRepickPending.set(false);
                        publish();
                    });
        }
    }

    /** Runs a short task after a delay, and then repicks. */
    @SuppressWarnings("FutureReturnValueIgnored")
    void repickAfter(long nanos, Runnable task) {
        Runnable both =
                () -> {
                    task.run();
                    repick();
                };
        helper.getScheduledExecutorService().schedule(both, nanos, TimeUnit.NANOSECONDS);
    }

    private void publish() {
        if (watch != null) {
            helper.updateBalancingState(
                    advanceState(), new OwnerPicker(this, watch, snapshot, backends));
        }
    }

    /** Returns the best state, and connects so that the channel becomes ready without a call. */
    private ConnectivityState advanceState() {
        if (snapshot == null) {
            return watch.error().isEmpty() ? CONNECTING : TRANSIENT_FAILURE;
        }
        if (find(READY).isPresent()) {
            return READY;
        }
        Optional<Backend> next = find(CONNECTING).or(() -> find(IDLE));
        next.ifPresent(Backend::connect);
        return next.isPresent() ? CONNECTING : TRANSIENT_FAILURE;
    }

    private Optional<Backend> find(ConnectivityState state) {
        return backends.values().stream().filter(backend -> backend.state() == state).findAny();
    }

    @Override
    public void shutdown() {
        spareTimer.cancel();
        backends.values().forEach(Backend::shutdown);
        if (watch != null) {
            watch.close();
            watch = null;
        }
    }

    static final class Provider extends LoadBalancerProvider {
        @Override
        public LoadBalancer newLoadBalancer(Helper helper) {
            return new OwnerBalancer(helper);
        }

        @Override
        public String getPolicyName() {
            return RegfastChannels.SCHEME;
        }

        @Override
        public boolean isAvailable() {
            return true;
        }

        @Override
        public int getPriority() {
            return 5;
        }
    }
}
