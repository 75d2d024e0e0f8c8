// SPDX-License-Identifier: MIT
package regfast;

import java.util.Optional;

/**
 * Collects the keys that one member loses and gains, so that it can drop their state. The keys that
 * the member has at the start count as gained. A registry sends changes in batches, and a member
 * that joins and leaves within one is not seen.
 *
 * <p>The calling thread compares the rings, which takes some milliseconds for each change in a
 * group of a hundred members.
 */
public interface Tracker extends AutoCloseable {
    /**
     * Waits until keys have moved, or the state of the copy has changed.
     *
     * @throws RegfastException with {@code CLOSED} if the tracker or its watch is closed
     */
    Moves take() throws InterruptedException;

    /** Is like {@link #take}, but does not wait. It has every move that a lookup has shown. */
    Optional<Moves> poll();

    /** Ends the tracker, and any call of {@link #take}. */
    @Override
    void close();
}
