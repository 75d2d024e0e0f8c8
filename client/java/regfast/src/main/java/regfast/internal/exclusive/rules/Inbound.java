// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/** The state of what a peer asks of this member, and sends to it. */
final class Inbound {
    /** Says which keys the receiver has taken from a transfer. An outcome is final. */
    record Outcome(long transferNumber, Ranges takenKeys) {}

    long lastOfferNumber;
    long lastOfferAt;

    /** This is the last offer, or null once that has been answered. */
    Envelope unansweredOffer;

    /** This is the answer that is being sent, or null. */
    Message answerMessage;

    /** Says that the peer has offered itself as a fallback receiver. */
    boolean isStandby;

    /**
     * This member does not leave before this time, because the peer may still need the outcome of a
     * transfer.
     */
    long lingerUntil;

    /** These keys have been offered and accepted, but not taken yet. */
    Ranges expectedKeys = Ranges.NONE;

    /** These expected keys are authoritative here too, and wait for the peer's entries. */
    Ranges stoppedKeys = Ranges.NONE;

    /**
     * A transfer or a sample may begin only with a number above this one. So none begins twice, and
     * none begins after its outcome has been reported.
     */
    long fencedThrough;

    /** This is the transfer or the sample that is being installed, or null. */
    Arrival arrival;

    Outcome lastOutcome = new Outcome(0, Ranges.NONE);
}
