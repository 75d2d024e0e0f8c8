// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/** A process as a watch lists it. */
public record Listing(
        Name name,
        String address,
        State state,
        Version version,
        boolean isJoining,
        boolean isHealthy) {
    static final Listing NONE =
            new Listing(new Name("", 0), "", State.UNLISTED, Version.NONE, false, false);

    public enum State {
        /** This includes an instance whose id another one has taken. */
        UNLISTED,
        RUNNING,
        LEFT,
        FAILED
    }

    /**
     * The version of a member's exclusive handover. Members of regfast 0.2 have V1, which this
     * library does not speak, so their keys wait.
     */
    public enum Version {
        NONE,
        V1,
        V2
    }

    boolean isRunning() {
        return state == State.RUNNING;
    }
}
