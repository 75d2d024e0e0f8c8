// SPDX-License-Identifier: MIT
package regfast;

import static java.nio.charset.StandardCharsets.UTF_8;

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
     * for the transfers of a handover. The future has no time limit, and may be canceled. It fails
     * if the registration has ended, or the registries refuse it.
     */
    CompletableFuture<Void> registered();

    /**
     * Returns why the member is not registered. After {@code DELETED} and {@code CLOSED} the
     * registration has ended. After any other code it keeps trying.
     */
    Optional<RegfastException> error();

    /**
     * Calls a listener after {@link #error} may have changed. Its calls do not overlap, and several
     * changes may share one call.
     */
    Subscription onChange(Runnable listener);

    /**
     * Returns a watch of the member's own group, which the registration closes. The first call
     * starts it. A token needs the grant {@code read} for it, and for all methods about keys.
     */
    Watch watch();

    /**
     * Returns this member as the copy in {@link #watch} lists it. There is none if the copy lacks
     * the member, or has another process under its id.
     */
    Optional<Member> member();

    /**
     * Is like {@link Watch#ownership(String, byte[])} for this member. The keys of a process that
     * has the same id at another address are not its own.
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
     * registration keeps sending the new weight.
     *
     * @param weight from 0 to 65535. With 0 the member drains: it stays listed, and owns no keys.
     */
    CompletableFuture<Void> setWeight(int weight);

    /**
     * Leaves the group without losing requests: hands over, sets the weight to 0, waits for the
     * drain delay, and closes. Keep serving until the future completes. To cut it short, call
     * {@link #close}.
     */
    CompletableFuture<Void> shutdown();

    /**
     * Leaves the group at once. It waits until a registry has stored that, for at most the client's
     * timeout. A failure is logged, and the lease then expires.
     */
    @Override
    void close();
}
