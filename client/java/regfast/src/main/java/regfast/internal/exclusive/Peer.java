// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

/** A member as a watch lists it. */
record Peer(
        Name name,
        String address,
        State state,
        boolean isExclusive,
        boolean isJoining,
        boolean isHealthy) {
    enum State {
        /** This includes an instance whose id another one has taken. */
        UNLISTED,
        RUNNING,
        LEFT,
        FAILED
    }

    boolean isRunning() {
        return state == State.RUNNING;
    }

    boolean hasFailed() {
        return state == State.FAILED;
    }

    boolean hasDeparted() {
        return state == State.LEFT || state == State.FAILED;
    }
}
