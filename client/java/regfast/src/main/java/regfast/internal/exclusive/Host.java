// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.Optional;

/** Acts for a {@link Machine}. Its methods neither block nor call the machine. */
interface Host {
    /** Admits requests for exactly these keys from now on. */
    void admit(KeySet keys);

    /** Returns those positions that have admitted requests. A step is due when one finishes. */
    Ranges busy(Ranges keys);

    /** Returns the positions for which requests wait, up to {@link Answering#MAX_AWAITED}. */
    Ranges awaited();

    /** Returns the size of all entries at this member, if the host knows it. */
    Optional<Size> stored();

    /** Collects those of these positions whose requests finish from now on. */
    void track(Ranges keys);

    /** Returns and forgets the collected positions, or all above {@link Holding#MAX_USED}. */
    Ranges used();

    /**
     * Starts to send a message, and calls {@link Offering#replied} afterwards. If it has entries,
     * the host calls {@link Giving#packed} before it writes the end mark.
     */
    void send(Outgoing message);

    /** Ends a message. */
    void abort(Outgoing message);

    /** Starts a cleanup, and calls {@link Holding#cleared} when it has succeeded. */
    void clear(Cleanup cleanup);

    /** Reports what has happened to keys. The peer may be null. */
    void log(Event event, Peer peer, Ranges keys);

    /** Returns the wall clock, in microseconds since 1970. */
    long clock();
}
