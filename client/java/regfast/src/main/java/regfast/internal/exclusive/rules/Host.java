// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.Optional;

/** Acts for a {@link Machine}. Its methods neither block nor change the machine. */
public interface Host {
    /** An answer lists at most this many keys as awaited. */
    int MAX_AWAITED = 1024;

    /** A member remembers the use of at most this many positions. */
    int MAX_USED = 65536;

    // The host ends a sample when it has this many entries, or this many bytes in their values.
    int SAMPLE_ENTRIES = 16;
    int SAMPLE_SIZE = 1 << 20;

    /** Admits requests for exactly these keys from now on. */
    void admit(KeySet keys);

    /** Returns those positions that have admitted requests. A step is due when one finishes. */
    Ranges busy(Ranges keys);

    /** Returns the positions for which requests wait, up to {@link #MAX_AWAITED}. */
    Ranges awaited();

    /** Returns the size of all entries at this member, if the host knows it. */
    Optional<Size> storedSize();

    /**
     * Collects those of these positions that are used from now on. A use is a write if the host can
     * tell, and otherwise any request. It is collected before its request ceases to be busy.
     */
    void track(Ranges keys);

    /**
     * Returns and forgets the collected positions. It returns all positions if there were more than
     * {@link #MAX_USED}.
     */
    Ranges takeUsed();

    /**
     * Starts to send a message. If it has entries, the host calls {@link Machine#packed} before it
     * writes the end mark. It calls {@link Machine#replied} when the message has ended.
     */
    void send(Message message);

    /** Ends a message that is being sent. */
    void abort(Message message);

    /** Starts a cleanup. The host calls {@link Machine#cleared} when it has succeeded. */
    void clear(Cleanup cleanup);

    /** Reports what has happened to keys. The peer may be null. */
    void log(Event event, Peer peer, Ranges keys);

    /** Returns the wall clock, in microseconds since 1970. */
    long clock();
}
