// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import regfast.internal.exclusive.rules.Listing.State;
import regfast.internal.exclusive.rules.Listing.Version;

/** Another process, with the state of the exchanges in both directions. */
public final class Peer {
    final Name name;
    String address = "";
    State state;
    Version version = Version.NONE;
    long pointsDigest;
    boolean isAtRest;
    boolean isJoining;
    boolean isLeaving;

    /**
     * Each message to the peer has this nonce, which the peer must echo. That rules out recorded
     * messages.
     */
    final long ownNonce;

    /** Says whether the peer was running when the view last listed it. */
    boolean wasRunning;

    /** The peer was last listed as running, or last sent a message, at this time. */
    long lastSeenAt;

    /** Says that any message from the peer has arrived. */
    boolean hasSentMessage;

    /** The peer last entered or left the ring, or changed its points, at this time. */
    long pointsChangedAt;

    Outbound out = new Outbound();
    final Inbound in = new Inbound();

    Peer(Name name, State state, long ownNonce, long now) {
        this.name = name;
        this.state = state;
        this.ownNonce = ownNonce;
        lastSeenAt = now;
        pointsChangedAt = now;
        out.silentSince = now;
        out.stuckSince = now;
    }

    void update(Listing listed, long now) {
        setAddress(listed.address());
        // A peer keeps its version, so a change of its metadata cannot make this member drop keys.
        if (version != Version.V2) {
            version = listed.version();
        }
        if (listed.pointsDigest() != pointsDigest) {
            pointsChangedAt = now;
        }
        pointsDigest = listed.pointsDigest();
        isAtRest = listed.isAtRest();
        state = listed.state();
        isJoining = listed.isJoining();
        wasRunning = listed.isRunning();
    }

    void setAddress(String next) {
        if (!next.equals(address)) {
            address = next;
            out.isAuthenticated = false;
        }
    }

    boolean isRunning() {
        return state == State.RUNNING;
    }

    boolean isInRing() {
        return pointsDigest != 0;
    }

    boolean hasDeparted() {
        return state == State.LEFT || state == State.FAILED;
    }

    boolean mayHaveKeys() {
        return isRunning() && !isJoining;
    }

    boolean hasOpenExchange() {
        boolean isSending =
                out.offerMessage != null || out.entriesMessage != null || in.answerMessage != null;
        return isSending || out.transfer != null || in.arrival != null;
    }

    @Override
    public String toString() {
        return name.id() + " at " + address;
    }
}
