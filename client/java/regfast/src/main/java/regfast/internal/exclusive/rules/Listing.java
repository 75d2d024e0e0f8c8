// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/**
 * A process as a watch lists it.
 *
 * @param isAtRest whether the member's metadata shows nothing to hand over
 * @param pointsDigest 0 outside the ring, and otherwise any hash of the member's weight, disabled
 *     points and pins
 */
public record Listing(
        Name name,
        String address,
        State state,
        Version version,
        boolean isJoining,
        boolean isHealthy,
        boolean isAtRest,
        long pointsDigest) {
    static final Listing NONE =
            new Listing(new Name("", 0), "", State.UNLISTED, Version.NONE, false, false, false, 0);

    public enum State {
        /** This includes an instance whose id another one has taken. */
        UNLISTED,
        RUNNING,
        LEFT,
        FAILED
    }

    /**
     * The version of a member's exclusive handover. It is unknown if the metadata states none. Such
     * a member gets no messages, so its keys wait.
     */
    public enum Version {
        NONE,
        UNKNOWN,
        V2
    }

    boolean isRunning() {
        return state == State.RUNNING;
    }
}
