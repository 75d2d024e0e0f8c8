// SPDX-License-Identifier: MIT
package regfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * Keeps a copy of a group up to date, and finds owners in it without the network. While no registry
 * is reachable, lookups use the last copy, and their results are {@link ClusterState#STALE}.
 *
 * <p>The watch computes the placements v2 and crc32. For any other placement, each lookup asks a
 * registry. A lookup blocks only for that request and for the first copy, each for at most the
 * client's timeout. On an event loop, use {@link #matchAsync(byte[], MatchOptions)}.
 */
public interface Watch extends AutoCloseable {
    /** Returns the name of the group. */
    String group();

    /** Returns the client that has created this watch. */
    Client client();

    /**
     * Returns the owner of a key. It takes no lock, and allocates only to extend the tables of a
     * busy group, or the buffer in which a thread encodes a String.
     *
     * @throws RegfastException with {@code NOT_FOUND} if the ring is empty, or with the reason why
     *     there is no copy
     */
    Owner match(byte[] key);

    /** Is like {@link #match(byte[])}. */
    Owner match(String key);

    /**
     * Is like {@link #match(byte[])}, with options. The watch finds the hot keys among its own
     * lookups, which takes some thousands of them. Spreading takes a lock for a moment.
     */
    Choice match(byte[] key, MatchOptions options);

    /** Is like {@link #match(byte[], MatchOptions)}. */
    default Choice match(String key, MatchOptions options) {
        return match(key.getBytes(UTF_8), options);
    }

    /**
     * Is like {@link #match(byte[], MatchOptions)}, but never blocks. The future is already
     * complete if the copy has the answer.
     */
    CompletableFuture<Choice> matchAsync(byte[] key, MatchOptions options);

    /** Is like {@link #matchAsync(byte[], MatchOptions)}. */
    default CompletableFuture<Choice> matchAsync(String key, MatchOptions options) {
        return matchAsync(key.getBytes(UTF_8), options);
    }

    /** Returns the replica set of a key, as {@link Client#owners(String, byte[], int)} does. */
    List<Owner> owners(byte[] key, int count);

    /** Is like {@link #owners(byte[], int)}. */
    default List<Owner> owners(String key, int count) {
        return owners(key.getBytes(UTF_8), count);
    }

    /** Is like {@link #owners(byte[], int)}, but takes a member of every zone before a second. */
    List<Owner> ownersAcrossZones(byte[] key, int count);

    /** Is like {@link #ownersAcrossZones(byte[], int)}. */
    default List<Owner> ownersAcrossZones(String key, int count) {
        return ownersAcrossZones(key.getBytes(UTF_8), count);
    }

    /**
     * Reports whether the member with an id owns a key. Unlike {@link #match(byte[])} it reads the
     * clock, so the state is right even directly after a pause of this process.
     */
    Ownership ownership(String id, byte[] key);

    /** Is like {@link #ownership(String, byte[])}. */
    default Ownership ownership(String id, String key) {
        return ownership(id, key.getBytes(UTF_8));
    }

    /** Returns the copy. There is none before the first one has arrived, and after closing. */
    Optional<Snapshot> snapshot();

    /**
     * Returns the copy as soon as there is one. The future has no time limit, and may be canceled.
     * It fails if the watch is closed, or the registries refuse it.
     */
    CompletableFuture<Snapshot> ready();

    /** Is like {@link #ready}, but waits for a snapshot other than the given one. */
    CompletableFuture<Snapshot> next(Snapshot previous);

    /** Returns how far the copy can be trusted now, or {@code UNAVAILABLE} if there is none. */
    ClusterState state();

    /** Returns why the watch follows no registry. It keeps trying until it is closed. */
    Optional<RegfastException> error();

    /**
     * Calls a listener after {@link #snapshot}, {@link #state} or {@link #error} may have changed.
     * Its calls do not overlap, and several changes may share one call.
     */
    Subscription onChange(Runnable listener);

    /**
     * Calls an action once, when the member with this id and address is listed as failed. Use it to
     * end a request that would otherwise wait at a dead host, and close the subscription when the
     * request has ended. The exception has the code {@code MEMBER_FAILED}.
     *
     * <p>A member that drains, leaves, is unhealthy or is replaced may still be running, so the
     * action is not called for it. Nor is it called while the copy is stale.
     */
    Subscription onFailure(String id, String address, Consumer<RegfastException> action);

    /** Starts to collect the keys that the member with an id loses and gains. */
    Tracker track(String id);

    /** Ends the watch and its trackers. */
    @Override
    void close();
}
