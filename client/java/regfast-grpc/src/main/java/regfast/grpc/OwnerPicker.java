// SPDX-License-Identifier: MIT
package regfast.grpc;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.grpc.LoadBalancer.PickResult;
import io.grpc.LoadBalancer.PickSubchannelArgs;
import io.grpc.LoadBalancer.SubchannelPicker;
import io.grpc.Status;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import regfast.Choice;
import regfast.MatchOptions;
import regfast.Owner;
import regfast.RegfastException;
import regfast.Snapshot;
import regfast.Watch;

/**
 * Finds the backend of a call, without blocking. A call that has to wait stays in gRPC's own queue,
 * where its deadline, its cancellation and the channel's shutdown apply.
 */
final class OwnerPicker extends SubchannelPicker {
    /** A call that waits for ready repeats a failed lookup after this time. */
    private static final long LOOKUP_PAUSE_NANOS = TimeUnit.SECONDS.toNanos(1);

    private final OwnerBalancer balancer;
    private final Watch watch;
    private final Snapshot snapshot;
    private final Map<String, Backend> backends;

    /** The snapshot may be null. The backends, by id, were made from it. */
    OwnerPicker(
            OwnerBalancer balancer, Watch watch, Snapshot snapshot, Map<String, Backend> backends) {
        this.balancer = balancer;
        this.watch = watch;
        this.snapshot = snapshot;
        this.backends = backends;
    }

    /** An exception would break the whole channel, so none leaves this method. */
    @Override
    public PickResult pickSubchannel(PickSubchannelArgs args) {
        try {
            return pick(args);
        } catch (RuntimeException e) {
            return PickResult.withDrop(
                    Status.INTERNAL.withDescription("regfast: " + e.getMessage()).withCause(e));
        }
    }

    private PickResult pick(PickSubchannelArgs args) {
        Route route = args.getCallOptions().getOption(Route.OPTION);
        if (route == null) {
            throw new IllegalStateException("an interceptor has discarded the call's options");
        }
        Backend backend = null;
        PickResult result;
        try {
            backend = findBackend(args, route);
            if (backend == null) {
                return PickResult.withNoResult();
            }
            result = backend.pick();
        } catch (RegfastException e) {
            result =
                    PickResult.withError(
                            Status.UNAVAILABLE
                                    .withDescription("regfast: " + e.getMessage())
                                    .withCause(e));
        }
        if (route.isPaused(backend, balancer)) {
            return PickResult.withNoResult();
        }
        route.choose(backend, result.getSubchannel() == null ? null : watch);
        return result;
    }

    /** Returns null if the call has to wait for the next picker. */
    private Backend findBackend(PickSubchannelArgs args, Route route) {
        if (snapshot == null) {
            RegfastException error = watch.error().orElse(null);
            if (error != null) {
                throw error;
            }
            return null;
        }
        byte[] key = keyOf(args);
        if (key == null) {
            return backends.get(snapshot.randomMember().id());
        }
        MatchOptions options = args.getCallOptions().getOption(RegfastChannels.MATCH_OPTIONS);
        CompletableFuture<Choice> lookup = lookUp(key, options, route);
        if (!lookup.isDone()) {
            return null;
        }
        Owner owner = ownerOf(lookup);
        Backend backend = backends.get(owner.id());
        if (backend != null && backend.member().address().equals(owner.address())) {
            return backend;
        }
        if (!snapshot.equals(watch.snapshot().orElse(null))) {
            return null;
        }
        throw new RegfastException(
                RegfastException.Code.UNAVAILABLE,
                "the owner '" + owner.id() + "' is not in the copy of the group yet");
    }

    private static byte[] keyOf(PickSubchannelArgs args) {
        String text = args.getCallOptions().getOption(RegfastChannels.KEY);
        byte[] bytes = args.getCallOptions().getOption(RegfastChannels.BINARY_KEY);
        if (text == null && bytes == null) {
            text = args.getHeaders().get(RegfastChannels.KEY_HEADER);
        }
        return text == null ? bytes : text.getBytes(UTF_8);
    }

    /** The route keeps a request to a registry for the next pick, unless the ring changes. */
    @SuppressWarnings("FutureReturnValueIgnored")
    private CompletableFuture<Choice> lookUp(byte[] key, MatchOptions options, Route route) {
        Route.Lookup kept = route.lookup.get();
        if (kept != null && kept.digest() == snapshot.digest()) {
            return kept.choice();
        }
        CompletableFuture<Choice> choice = watch.matchAsync(key, options);
        if (snapshot.isLocal() && choice.isDone()) {
            return choice;
        }
        var lookup = new Route.Lookup(snapshot.digest(), choice);
        route.lookup.set(lookup);
        choice.whenComplete((found, error) -> {
            balancer.repick();
            if (error != null) {
                balancer.repickAfter(
                        LOOKUP_PAUSE_NANOS, () -> route.lookup.compareAndSet(lookup, null));
            }
        });
        return choice;
    }

    private static Owner ownerOf(CompletableFuture<Choice> completed) {
        try {
            return completed.join().owner();
        } catch (CompletionException e) {
            throw e.getCause() instanceof RuntimeException cause ? cause : e;
        }
    }
}
