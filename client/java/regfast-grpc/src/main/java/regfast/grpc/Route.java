// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.CallOptions;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import regfast.Choice;
import regfast.Member;
import regfast.RegfastException;
import regfast.Subscription;
import regfast.Watch;

/** What one attempt of a call shares with the picker, which gets it as a call option. */
final class Route {
    static final CallOptions.Key<Route> OPTION = CallOptions.Key.create("regfast.route");

    /** A request to a registry, with the digest that the copy of the group had then. */
    record Lookup(long digest, CompletableFuture<Choice> choice) {}

    final AtomicReference<Lookup> lookup = new AtomicReference<>();

    private final Backend previous;
    private final Consumer<RegfastException> onFailure;
    private final long pauseNanos;

    private volatile boolean isPauseOver;
    private boolean hasTimer;
    private boolean wasPicked;
    private boolean wasSent;
    private boolean hasEnded;
    private Backend backend;
    private Subscription failure;

    /**
     * Creates the route of an attempt.
     *
     * @param previous the backend of the last attempt, or null if it had none
     * @param pauseNanos how long this attempt waits unless it finds another backend
     * @param onFailure is called if the attempt's member is listed as failed
     */
    Route(Backend previous, long pauseNanos, Consumer<RegfastException> onFailure) {
        this.previous = previous;
        this.pauseNanos = pauseNanos;
        this.onFailure = onFailure;
        isPauseOver = pauseNanos == 0;
    }

    /** Returns whether the attempt must still wait before it uses a backend, which may be null. */
    boolean isPaused(Backend found, OwnerBalancer balancer) {
        if (isPauseOver || (found != null && found != previous)) {
            return false;
        }
        synchronized (this) {
            if (!hasTimer) {
                hasTimer = true;
                balancer.repickAfter(pauseNanos, () -> isPauseOver = true);
            }
        }
        return true;
    }

    /**
     * Notes the latest pick.
     *
     * @param chosen null if there is no owner
     * @param watch null unless the call is about to be sent
     */
    synchronized void choose(Backend chosen, Watch watch) {
        unsubscribe();
        wasPicked = true;
        wasSent = watch != null;
        backend = chosen;
        if (watch != null && !hasEnded) {
            Member member = chosen.member();
            failure = watch.onFailure(member.id(), member.address(), onFailure);
        }
    }

    /** Returns false if the channel itself has refused the attempt, as after its shutdown. */
    synchronized boolean wasPicked() {
        return wasPicked;
    }

    /**
     * Returns whether the latest pick has found a connection. gRPC picks again by itself if it
     * knows that the server has not processed the attempt.
     */
    synchronized boolean wasSent() {
        return wasSent;
    }

    synchronized Backend backend() {
        return backend;
    }

    synchronized void end() {
        hasEnded = true;
        unsubscribe();
    }

    private void unsubscribe() {
        if (failure != null) {
            failure.close();
            failure = null;
        }
    }
}
