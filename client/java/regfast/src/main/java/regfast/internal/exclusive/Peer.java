// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import regfast.internal.exclusive.Listing.State;
import regfast.internal.exclusive.Listing.Version;

/** Another process, with the state of both directions. */
final class Peer {
    final Name name;
    final long ownNonce;
    final Inbound in = new Inbound();
    Outbound out = new Outbound();

    String address = "";
    State state;
    Version version = Version.NONE;
    boolean isJoining;
    boolean isLeaving;
    boolean wasRunning; // when it was last listed
    long seenAt; // when it was last listed as running, or sent a message

    Peer(Name name, State state, long ownNonce, long now) {
        this.name = name;
        this.state = state;
        this.ownNonce = ownNonce;
        seenAt = now;
        out.silentSince = now;
        out.stuckSince = now;
    }

    void update(Listing listed) {
        setAddress(listed.address());
        // A change of its metadata must not make this member drop its keys.
        if (version != Version.V2) {
            version = listed.version();
        }
        state = listed.state();
        isJoining = listed.isJoining();
        wasRunning = listed.isRunning();
    }

    void setAddress(String next) {
        if (!next.equals(address)) {
            address = next;
            out.isProven = false;
        }
    }

    boolean isRunning() {
        return state == State.RUNNING;
    }

    boolean hasDeparted() {
        return state == State.LEFT || state == State.FAILED;
    }

    boolean mayHaveKeys() {
        return isRunning() && !isJoining;
    }

    boolean isInUse() {
        return out.offer != null
                || out.message != null
                || out.transfer != null
                || in.answer != null
                || in.arrival != null;
    }
}
