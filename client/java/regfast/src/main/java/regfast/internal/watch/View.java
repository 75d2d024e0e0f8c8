// SPDX-License-Identifier: MIT
package regfast.internal.watch;

import regfast.ClusterState;
import regfast.RegfastException;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.net.Connection;
import regfast.internal.ring.GroupSnapshot;

/**
 * What the readers of a replica see.
 *
 * @param snapshot null before the first one, and after the replica has ended
 * @param expiry of the state
 * @param error why there is no registry to follow, or null
 * @param source the connection that last made the copy current; null if its registry has not stayed
 *     current
 */
record View(
        GroupSnapshot snapshot,
        ClusterState state,
        Deadline expiry,
        RegfastException error,
        Connection source) {

    static final View NONE = new View(null, ClusterState.UNAVAILABLE, Deadline.now(), null, null);
    static final View CLOSED = NONE.withError(Errors.closed("watch"));

    /** Does not rely on the timer of the replica, which may be late after a pause. */
    ClusterState stateNow() {
        return expiry.hasPassed() ? staleState() : state;
    }

    private ClusterState staleState() {
        return snapshot == null ? ClusterState.UNAVAILABLE : ClusterState.STALE;
    }

    View now() {
        return new View(snapshot, stateNow(), expiry, error, source);
    }

    View withError(RegfastException reason) {
        return new View(snapshot, state, expiry, reason, source);
    }

    View staleBecause(RegfastException reason) {
        return new View(snapshot, staleState(), expiry, reason, null);
    }
}
