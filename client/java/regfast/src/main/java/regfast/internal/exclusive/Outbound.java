// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayList;
import java.util.List;
import regfast.internal.exclusive.Problem.Cause;

/** What this member asks of a peer, and sends to it. */
final class Outbound {
    Outgoing offer; // that is being sent, or null
    long offerNumber; // of the last one
    Ranges offered = Ranges.NONE; // by the last one
    long withdrawn; // no offer up to this number counts as accepted
    long offerAt;
    int refusals; // of offers, since the last success
    long expectsUntil; // the peer may expect keys until then
    Reply reply; // to the last offer, or null
    long silentSince; // its last answer, or when none was needed

    long answered; // the number in its last answer
    long nonce; // of the peer
    boolean isProven; // it has answered from its address since the last message with entries
    boolean isAccepted; // by that answer
    Ranges awaited = Ranges.NONE;
    MissingKeys.Question question = new MissingKeys.Question();

    /** The keys that it owns. They are offered even while they go elsewhere, so that it waits. */
    Ranges owed = Ranges.NONE;

    Ranges keys = Ranges.NONE; // that it should get, apart from those in transfers
    Ranges stopped = Ranges.NONE; // those of them that the next transfer has, once they are idle
    double batchShare; // of all positions, for the next batch; 0 before the first one
    long lastTransfer; // the number of the last one
    boolean isGathering;
    long idleBy;
    final List<Ranges> retries = new ArrayList<>(); // the keys that it has not taken, oldest first
    int failures; // of messages with entries, since the last success
    long resumeAt;
    Cause obstacle; // of the last failure, or null
    long stuckSince;

    Outgoing message; // with entries, that is being sent, or null
    Giving.Transfer transfer; // until its outcome is known, or null
    boolean wantsSample;

    Ranges sending() {
        return transfer == null ? Ranges.NONE : transfer.keys;
    }

    /**
     * Returns whether keys need an offer at once. While a transfer is being sent, only new ones do,
     * because an offer follows it. Otherwise each batch would cost two offers.
     */
    boolean mustAnnounce(Ranges current) {
        if (transfer != null && message != null) {
            return !offered.covers(current);
        }
        return !current.equals(offered);
    }

    boolean hasKeys() {
        return !keys.isEmpty() || transfer != null;
    }

    boolean isActive() {
        return message != null || isGathering;
    }
}
