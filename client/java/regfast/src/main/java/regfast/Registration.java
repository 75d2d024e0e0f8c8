// SPDX-License-Identifier: MIT
package regfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.InputStream;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * Keeps this process in a group by renewing a lease. It holds a connection to one registry, which
 * therefore notices a crash at once, and it fails over without moving a key.
 */
public interface Registration extends AutoCloseable {
    /** Returns the description with which it was registered. */
    Service service();

    /** Returns the advertised address. A missing host is filled in with the first connection. */
    String address();

    /**
     * Completes when the member is registered with its latest weight and health. It does not wait
     * for the transfers of a handover, nor for a trial: see {@link #readinessError}. The future has
     * no time limit, and may be canceled. It fails if the registration has ended, or the registries
     * refuse it.
     */
    CompletableFuture<Void> registered();

    /**
     * Returns why the member is not registered. After {@code DELETED} and {@code CLOSED} the
     * registration has ended. After any other code it keeps trying. While a quota refuses a new
     * weight, the code is {@code LIMIT}, but the member stays registered with its previous weight.
     */
    Optional<RegfastException> error();

    /**
     * Returns why an exclusive member is not ready, with the code {@code NOT_READY}. It is ready
     * once it has bootstrapped its group or has received its keys, and from then on until it has
     * left, also while no registry is reachable. Use it for a readiness probe, so that a broken
     * deployment stops. Never pass it to {@link #setUnhealthy}, because an unhealthy member gets no
     * keys.
     *
     * @throws IllegalStateException without the {@link Exclusive} handover
     */
    Optional<RegfastException> readinessError();

    /**
     * Calls a listener after {@link #error} may have changed. Its calls do not overlap, and several
     * changes may share one call.
     */
    Subscription onChange(Runnable listener);

    /**
     * Returns a watch of the member's own group, which only the registration can close. The first
     * call starts it. A token needs the grant {@code read} for it, and for all methods about keys.
     */
    Watch watch();

    /**
     * Returns this member as the copy in {@link #watch} lists it. There is none if the copy lacks
     * the member, or has another process under its id.
     */
    Optional<Member> member();

    /**
     * Is like {@link Watch#ownership(String, byte[])} for this member. The keys of a process that
     * has the same id at another address are not its own. With the {@link Exclusive} handover, it
     * says whether the member has the key's entries, even if the ring names another owner.
     */
    Ownership ownership(byte[] key);

    /** Is like {@link #ownership(byte[])}. */
    default Ownership ownership(String key) {
        return ownership(key.getBytes(UTF_8));
    }

    /**
     * Is like {@link Watch#track} for this member, which loses all keys when another process takes
     * its id.
     */
    Tracker track();

    /**
     * Adds a request for a key to the member's load, which the library reports from the first call
     * on. The guards for HTTP and gRPC add the cost 1 for each request that they admit. Only the
     * first call takes a lock.
     *
     * @param cost from 0 to 1 000 000, in the same unit at all members; a greater one is capped.
     *     Count work, such as bytes or CPU time, but not elapsed time. Count a request that you
     *     refuse for overload too.
     */
    void served(byte[] key, int cost);

    /** Is like {@link #served(byte[], int)}. */
    void served(String key, int cost);

    /**
     * Admits a request for a key. Close the admission as soon as the request has finished with the
     * key's entries. Any number of requests may be admitted for one key.
     *
     * <p>With the {@link Exclusive} handover, it admits the keys that the member holds. It waits
     * for a key that is on its way here, for at most twice the handover timeout. Keep a thread of
     * the server free for that transfer, as {@link regfast.http.OwnershipGuard} does. Otherwise it
     * only checks {@link #ownership(byte[])}, and the key may move at any time.
     *
     * @param accept also admits keys that the member does not own, which come without entries
     * @throws RegfastException with {@code MISDIRECTED} if the client should retry at the owner,
     *     with {@code INVALID} if the member is exclusive and the key has more than 65264 bytes, or
     *     as {@link Watch#match(byte[])} does
     */
    Admission acquire(byte[] key, Accept... accept);

    /** Is like {@link #acquire(byte[], Accept...)}. */
    default Admission acquire(String key, Accept... accept) {
        return acquire(key.getBytes(UTF_8), accept);
    }

    /**
     * Is like {@link #acquire(byte[], Accept...)}, but never blocks. The future is usually complete
     * already. Canceling it closes a late admission.
     *
     * @param isStream whether the request has no end of its own, and must be ended at once when its
     *     key has to move; see {@link Admission#onKeyMoved}
     */
    CompletableFuture<Admission> acquireAsync(byte[] key, boolean isStream, Accept... accept);

    /**
     * Runs a task whenever this member holds a key. Call it on every member, in one thread for each
     * key. It blocks until that thread is interrupted or the registration ends, and always until
     * the task has ended.
     *
     * <p>The task gets a new thread, which is interrupted when the key has to move. The key waits
     * until the task has ended, and until then the task can use it in an {@link ExclusiveMap}. A
     * task that returns by itself starts again after a second. An exception of the task is logged
     * and counted in {@link #handoverStats}, unless the interrupt has caused it. The task then
     * starts again after a delay that doubles from a second to a minute, during which the key can
     * move.
     *
     * <p>The tasks for a key do not overlap in planned moves. They can overlap after a pause, in a
     * partition, after {@link #leaveNow}, and when leaving gives up on a task that does not end.
     *
     * @throws RegfastException with {@code CLOSED} or {@code DELETED} when the registration has
     *     ended, or with {@code INVALID} if the key has more than 65264 bytes
     * @throws IllegalStateException without the {@link Exclusive} handover
     */
    void run(String key, KeyTask task) throws InterruptedException;

    /** Returns whether the member has the {@link Exclusive} handover. */
    default boolean isExclusive() {
        return service().exclusive().isPresent();
    }

    /**
     * Takes one message of the exclusive handover from another member, and returns the reply. Call
     * it only for a {@linkplain Exclusive.Sender transport} of your own. It blocks until the
     * entries are installed, so calls must be able to run concurrently.
     *
     * <p>Reads of the message must end when their thread is interrupted. That happens after the
     * handover timeout without progress, and to the oldest of more than 16 messages that have not
     * proved the secret. Do not wait for the rest of the message afterwards.
     */
    String receive(InputStream message);

    /** Returns the counters of the exclusive handover, which are 0 without it. */
    HandoverStats handoverStats();

    /**
     * Reports that a whole transfer of the {@link Handover} has arrived from the member with an id.
     * It is ignored unless this member is waiting for transfers.
     */
    void handoverReceived(String id);

    /** Reports that the service's own check passes. The member gets the same keys back. */
    void setHealthy();

    /**
     * Reports that the service's own check fails, and returns at once. The member leaves the ring.
     * If no member of a group is healthy, those that once were keep their keys.
     *
     * @param output what clients see as the reason; it is cut to 255 bytes
     * @param timedOut whether the check has had no answer. Panic mode tells overload from errors by
     *     this; see docs/guides/health-checks.md.
     */
    void setUnhealthy(String output, boolean timedOut);

    /** Is like {@link #setUnhealthy(String, boolean)}, for a check that has found an error. */
    default void setUnhealthy(String output) {
        setUnhealthy(output, false);
    }

    /**
     * Changes the weight, after a handover if that is on. The future completes when a registry has
     * stored the weight. If that takes longer than the client's timeout, the future fails, and the
     * registration keeps sending the new weight. After {@code LIMIT} the member keeps its previous
     * weight until its quota allows the new one.
     *
     * <p>The future fails with {@code CLOSED} if the member begins to leave before the weight is
     * stored.
     *
     * @param weight from 0 to 65535. With 0 the member drains: it stays listed, and owns no keys.
     */
    CompletableFuture<Void> setWeight(int weight);

    /**
     * Leaves the group without losing requests: hands over, sets the weight to 0, waits for the
     * drain delay, and deregisters. Keep serving until the future completes. To cut it short, call
     * {@link #leaveNow}. It also waits after a lost lease and as a standby, because clients' copies
     * may still list the member.
     *
     * <p>With the {@link Exclusive} handover it also waits until all keys have been handed over. It
     * gives up when transfers have stalled or kept failing for three times the handover timeout. It
     * fails with {@code STATE_LOST} if keys were lost, also by {@link #leaveNow}, unless the whole
     * group has ended.
     */
    CompletableFuture<Void> shutdown();

    /**
     * Leaves the group at once. It waits until a registry has stored that, for at most the client's
     * timeout. A failure is logged, and the lease then expires. An exclusive member that still
     * holds keys is listed as crashed, and their state is lost.
     *
     * @throws RegfastException with {@code STATE_LOST} if keys were lost, unless the whole group
     *     has ended
     * @throws IllegalStateException while this thread installs, drops or resets the member's keys
     */
    void leaveNow();

    /**
     * Leaves as {@link #shutdown} does, and waits for that, which takes seconds. An interrupt does
     * not end the wait, and stays set. If no registry can be reached, the lease expires.
     *
     * <p>Stop the server only afterwards, because the handover needs it. A key cannot move while it
     * is admitted, so within a request, a task or an update of the map, call {@link #shutdown}
     * instead, and do not wait there.
     *
     * @throws RegfastException with {@code STATE_LOST} if keys were lost, unless the whole group
     *     has ended, or an earlier call of this method or of {@link #leaveNow} has thrown that
     * @throws IllegalStateException while this thread installs, drops or resets the member's keys
     */
    @Override
    void close();
}
