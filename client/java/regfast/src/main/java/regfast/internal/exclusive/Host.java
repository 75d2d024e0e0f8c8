// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.BitSet;

/** Acts for a {@link Machine}. Its methods neither block nor call the machine. */
interface Host {
    /** Admits requests for exactly these keys from now on. */
    void hold(KeySet keys);

    /** Returns those positions that have admitted requests. A step is due when one finishes. */
    Ranges busy(Ranges keys);

    /** Starts to note the requests that finish in an empty bitmap, or ends that. */
    void note(boolean isOn);

    /** Returns a copy of that bitmap. */
    BitSet noted();

    /** Starts to send a message, and calls {@link Machine#replied} afterwards. */
    void send(Outgoing message);

    /** Ends a message. It must get no end mark unless its entries have been packed already. */
    void abort(Outgoing message);

    /** Starts a cleanup, and calls {@link Machine#cleared} afterwards. */
    void clear(Cleanup cleanup);

    /** Learns that keys were given up. The problem is null if the receiver has installed them. */
    void gave(Peer receiver, Ranges keys, String problem);
}
