// SPDX-License-Identifier: MIT
package regfast.http;

import static java.util.concurrent.CompletableFuture.completedFuture;

import java.net.ConnectException;
import java.net.NoRouteToHostException;
import java.net.http.HttpConnectTimeoutException;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.UnaryOperator;
import regfast.Choice;
import regfast.MatchOptions;
import regfast.Owner;
import regfast.RegfastException.Code;
import regfast.Snapshot;
import regfast.Subscription;
import regfast.Watch;
import regfast.internal.Errors;
import regfast.internal.watch.GroupWatch;

/**
 * The rules by which one HTTP request finds the owner of its key, for use in any client's
 * interceptor. {@link RoutingClient} is such an interceptor.
 *
 * <p>Call {@link #choose} before each attempt, and {@link #afterRefusal} or {@link #afterError} to
 * learn whether another one should follow. Put the {@link regfast.MemberName} of the chosen member
 * into each attempt. No method blocks. Call one at a time.
 */
public final class Route {
    /** Keeps a request that crashes its member from crashing the whole group. */
    private static final int MAX_DELIVERIES = 2;

    /** Bounds the repetitions of a request whose key keeps moving. */
    private static final int MAX_OWNERS = 16;

    private static final long FIRST_PAUSE = Duration.ofMillis(4).toNanos();
    private static final long MAX_PAUSE = Duration.ofSeconds(1).toNanos();
    private static final int MAX_CAUSES = 16;
    private static final Set<String> SAFE_METHODS = Set.of("GET", "HEAD", "OPTIONS", "TRACE");

    private final Watch watch;
    private final byte[] key;
    private final MatchOptions options;
    private volatile Choice choice;
    private int deliveries;

    // These describe the refusals of the last member that has refused.
    private String refusingAddress;
    private int refusals;
    private long deadline;
    private int owners;

    /**
     * Starts the route of a request.
     *
     * @param key or null for a random member, by weight
     */
    public Route(Watch watch, byte[] key, MatchOptions options) {
        this.watch = watch;
        this.key = key != null ? key : randomKey();
        this.options = options;
    }

    /** A random key respects weights and zones. */
    private static byte[] randomKey() {
        byte[] key = new byte[8];
        ThreadLocalRandom.current().nextBytes(key);
        return key;
    }

    /**
     * Returns whether a response says that the member has not executed the request, because the key
     * is not its own. Do not repeat a request if the client has followed a redirect to get this
     * response.
     *
     * @param header returns the value of a response's header, or null
     */
    public static boolean isRefusal(int status, UnaryOperator<String> header) {
        return status == 421 && "1".equals(header.apply(OwnershipGuard.MISDIRECTED_HEADER));
    }

    /**
     * Returns whether a request may be executed twice: GET, HEAD, OPTIONS, TRACE, and any method
     * with the header {@code Idempotency-Key} or {@code X-Idempotency-Key}.
     *
     * @param header returns the value of a request's header, or null
     */
    public static boolean isIdempotent(String method, UnaryOperator<String> header) {
        return SAFE_METHODS.contains(method)
                || header.apply("Idempotency-Key") != null
                || header.apply("X-Idempotency-Key") != null;
    }

    /** Chooses the member for the next attempt, and fails as {@link Watch#matchAsync} does. */
    public CompletableFuture<Choice> choose() {
        return watch.matchAsync(key, options).thenApply(chosen -> choice = chosen);
    }

    /**
     * Waits after a {@linkplain #isRefusal refusal} until the key has moved, or the member's copy
     * of the group may have caught up.
     *
     * @return true if the request should be repeated, whatever its method. It is false once one
     *     member has refused for the client's {@code staleAfter}; pass the refusal on then.
     */
    public CompletableFuture<Boolean> afterRefusal() {
        return countRefusal() ? pause().thenApply(paused -> true) : completedFuture(false);
    }

    /** Returns whether the request should be repeated after a {@link #pause}. */
    boolean countRefusal() {
        // The request may have waited for its key at the previous owner, which is no disagreement.
        String address = choice.owner().address();
        boolean isNewOwner = !address.equals(refusingAddress) && options.cost() == 0;
        if (owners == 0 || (isNewOwner && owners < MAX_OWNERS)) {
            refusingAddress = address;
            refusals = 0;
            deadline = System.nanoTime() + watch.client().staleAfter().toNanos();
            owners++;
        }
        return deadline - System.nanoTime() > 0;
    }

    CompletableFuture<Void> pause() {
        long longest = Math.min(FIRST_PAUSE << Math.min(refusals++, 16), MAX_PAUSE);
        long pause = ThreadLocalRandom.current().nextLong(longest / 2, longest);
        Duration delay = Duration.ofNanos(Math.min(pause, deadline - System.nanoTime()));
        CompletableFuture<Void> isOver = new CompletableFuture<>();
        Runnable check =
                () -> {
                    var _ = hasMoved().thenAccept(moved -> endIf(moved, isOver));
                };
        Future<?> timer =
                ((GroupWatch) watch).threads().schedule(delay, () -> isOver.complete(null));
        Subscription changes = watch.onChange(check);
        check.run();
        return isOver.thenRun(() -> {
            timer.cancel(false);
            changes.close();
        });
    }

    private static void endIf(boolean hasMoved, CompletableFuture<Void> pause) {
        if (hasMoved) {
            pause.complete(null);
        }
    }

    /**
     * Decides about a request that has got no response. It is repeated only if its key has moved
     * meanwhile, and repeating is safe. That is so if the request has found no connection. It is
     * also so, once, for an idempotent request that was ended through {@link Watch#onFailure}.
     *
     * @param error the client's exception, or that of {@link Watch#onFailure}
     * @param isIdempotent see {@link #isIdempotent}
     * @return whether the request should be repeated
     */
    public CompletableFuture<Boolean> afterError(Throwable error, boolean isIdempotent) {
        Throwable cause = error;
        for (int depth = 0; cause != null && depth < MAX_CAUSES; depth++) {
            if (cause instanceof ConnectException
                    || cause instanceof NoRouteToHostException
                    || cause instanceof HttpConnectTimeoutException) {
                return hasMoved();
            }
            if (Errors.is(cause, Code.MEMBER_FAILED)) {
                boolean isSafe = isIdempotent && ++deliveries < MAX_DELIVERIES;
                return isSafe ? hasMoved() : completedFuture(false);
            }
            cause = cause.getCause();
        }
        return completedFuture(false);
    }

    /** Finds out whether the key no longer leads to the chosen member, as after closing. */
    private CompletableFuture<Boolean> hasMoved() {
        Owner chosen = choice.owner();
        if (!choice.isOwner()) {
            // A hot key has no single member, and looking it up again would count as load.
            return completedFuture(watch.snapshot().map(s -> hasLeft(s, chosen)).orElse(true));
        }
        return watch.matchAsync(key, MatchOptions.inZone(options.zone()))
                .thenApply(now -> !now.owner().address().equals(chosen.address()))
                .exceptionally(error ->
                        Errors.is(error.getCause(), Code.NOT_FOUND)
                                || Errors.is(error.getCause(), Code.CLOSED));
    }

    private static boolean hasLeft(Snapshot snapshot, Owner chosen) {
        // With another placement, a registry has chosen the member, and may know more than the
        // copy.
        return snapshot.member(chosen.id())
                .map(member -> !member.inRing() || !member.address().equals(chosen.address()))
                .orElse(snapshot.isLocal());
    }
}
