// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.ArrayList;
import java.util.List;
import regfast.internal.exclusive.rules.Problem.Cause;

/** The state of what this member asks of a peer, and sends to it. */
final class Outbound {
    /** A state in the diagram of {@link Transferring}. */
    enum SendPhase {
        IDLE,
        SENDING_SAMPLE,
        DRAINING_REQUESTS,
        SENDING_ENTRIES,
        AWAITING_OUTCOME
    }

    /** This is the offer that is being sent, or null. */
    Message offerMessage;

    long lastOfferNumber;
    long lastOfferAt;
    Ranges lastOfferKeys = Ranges.NONE;

    /** The reply is null if the transport has failed. */
    Reply lastOfferReply;

    /** The last offer took this time to get its reply, or to fail. */
    long lastOfferLatency;

    /** The time is 0 if an offer is due at once. */
    long nextOfferAt;

    /** Counts the offers in a row that have failed, or have not got the answer that was needed. */
    int offerRetries;

    /** An acceptance counts only for an offer with a number above this one. */
    long withdrawnThrough;

    /** The peer may expect keys from this member until this time. */
    long peerExpectsUntil;

    long lastAnswerNumber;
    long peerNonce;

    /** This is the time of the last answer, or the last time when none was needed. */
    long silentSince;

    /**
     * Says that the peer has proved the secret at its address since the last message with entries.
     * Entries are packed only then, because another process may have taken the address.
     */
    boolean isAuthenticated;

    /** Says that the last answer accepts the offered keys. */
    boolean hasAccepted;

    /** These keys have requests that wait at the peer. */
    Ranges awaitedKeys = Ranges.NONE;

    /** Says that the last answer allows large values. */
    boolean readsLargeValues;

    /** These pending keys have a large value. Each follows in a transfer of its own. */
    Ranges largeKeys = Ranges.NONE;

    Recovery.Question question = new Recovery.Question();

    /**
     * These keys are stored here and owned by the peer. They are offered even while they go to a
     * fallback receiver, so that the peer does not reset them.
     */
    Ranges owedKeys = Ranges.NONE;

    /** These keys should go to the peer, and are in no transfer yet. */
    Ranges pendingKeys = Ranges.NONE;

    /** The next transfer will have these pending keys, once their requests have finished. */
    Ranges stoppedKeys = Ranges.NONE;

    /** Says that a batch has been stopped, and waits for its requests until the drain deadline. */
    boolean isDraining;

    long drainDeadline;

    /** The next batch has this fraction of all positions. It is 0 before the first batch. */
    double batchShare;

    /**
     * Says that each batch should have fewer than {@link Arrival#MAX_FAILED_KEYS} entries, because
     * many fail to install.
     */
    boolean limitsEntries;

    /** This is the transfer or the sample that is being sent, or null. */
    Message entriesMessage;

    /**
     * The transfer is set from its start until its outcome is known, so it outlives its message.
     */
    Transferring.Transfer transfer;

    long lastTransferNumber;
    boolean wantsSample;

    /** The peer has not taken these pending keys from earlier transfers. The oldest come first. */
    final List<Ranges> failedBatches = new ArrayList<>();

    /** Counts the transfers and samples that have failed in a row. */
    int failureCount;

    /** No failed batch and no sample is sent before this time. */
    long backoffUntil;

    /** The cause is null unless the peer has left out keys of the last transfer. */
    Cause lastFailure;

    /** The peer last took a key, or had none to take, at this time. */
    long stuckSince;

    SendPhase phase() {
        if (transfer != null) {
            return entriesMessage != null ? SendPhase.SENDING_ENTRIES : SendPhase.AWAITING_OUTCOME;
        }
        if (entriesMessage != null) {
            return SendPhase.SENDING_SAMPLE;
        }
        return isDraining ? SendPhase.DRAINING_REQUESTS : SendPhase.IDLE;
    }

    /** Returns whether the peer counts toward the maximum number of receivers. */
    boolean isActiveReceiver() {
        return phase() != SendPhase.IDLE && phase() != SendPhase.AWAITING_OUTCOME;
    }

    boolean isMovingKeys() {
        return !pendingKeys.isEmpty() || transfer != null;
    }

    Ranges sendingKeys() {
        return transfer == null ? Ranges.NONE : transfer.keys;
    }

    /**
     * Returns whether the keys need a new offer at once. While a transfer is being sent, only
     * further keys do, because an offer follows the transfer anyway. Otherwise each batch would
     * cost two offers.
     */
    boolean isOfferOutdated(Ranges keys) {
        if (phase() == SendPhase.SENDING_ENTRIES) {
            return !lastOfferKeys.covers(keys);
        }
        return !keys.equals(lastOfferKeys);
    }

    /**
     * Returns whether a transfer of some keys should allow large values. It then has no other keys,
     * so that those share neither its time nor its failure.
     */
    boolean areLarge(Ranges keys) {
        return readsLargeValues && !keys.isEmpty() && largeKeys.covers(keys);
    }

    boolean isSendingLargeValues() {
        return entriesMessage != null
                && entriesMessage.envelope.has(Envelope.Flag.ALLOWS_LARGE_VALUES);
    }
}
