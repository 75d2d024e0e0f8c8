// SPDX-License-Identifier: MIT
package regfast;

import regfast.internal.handover.Admissions;

/**
 * The permission to serve one request for a key. With the {@link Exclusive} handover, the key stays
 * at this member until the admission is closed. From when the key has to move until then, it is
 * unavailable. Other keys are not affected.
 *
 * <p>Any thread may use it. Actions run on a thread of the client, each at most once, and none
 * starts after {@link #close}.
 */
public interface Admission extends AutoCloseable {
    /** Returns whether the request should end, as {@link #onKeyMoved} describes. */
    boolean isKeyMoved();

    /**
     * Adds an action that asks the request to end, because its key has to move. It runs at once for
     * a stream, after a tenth of the handover timeout for a {@linkplain #markReadOnly read-only}
     * request, and otherwise after the whole timeout. Without the exclusive handover it runs only
     * for a stream, when the ring gives the key to another member.
     */
    void onKeyMoved(Runnable action);

    /**
     * Adds an action that breaks the blocked reads and writes of a request that has not ended in
     * time. It runs a tenth of the handover timeout after {@link #onKeyMoved} for a stream, and
     * otherwise three tenths after it. It never runs without the exclusive handover.
     *
     * <p>The action must not block. {@link #close} waits for it, so it may interrupt the request's
     * thread without hitting a later request.
     */
    void onOverdue(Runnable action);

    /**
     * Turns the request into a stream, once its response shows that it is one. It has an effect
     * only with the exclusive handover.
     */
    default void markStream() {}

    /**
     * Declares that the request does not write, so that a key that has to move waits less for it.
     */
    default void markReadOnly() {}

    /**
     * Returns a further admission for the same key, for work that outlives the request. Close it
     * when that work has ended. Unlike a new request, this succeeds while the key waits to move.
     *
     * @throws IllegalStateException if the member is exclusive, and this admission is closed
     */
    default Admission retain() {
        return Admissions.NONE;
    }

    /** Ends the admission. Further calls do nothing. */
    @Override
    void close();
}
