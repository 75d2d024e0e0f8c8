// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static regfast.internal.exclusive.rules.Ranges.isBelow;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.rules.Listing.State;
import regfast.internal.exclusive.rules.Listing.Version;
import regfast.internal.exclusive.rules.Machine.Phase;

/**
 * Recovers missing keys: those that this member owns, but that are not authoritative here.
 *
 * <pre>{@code
 *          nobody offers it in time        a round starts               all peers have answered
 * missing -------------------------> due ----------------> unclaimed --------------------------> reset
 *                                     ^                        |
 *                                     +------------------------+
 *                               a peer claims it, or the round has become invalid
 * }</pre>
 *
 * <p>In a round, the member asks each peer that may have the keys: see {@link Steadiness}. The
 * peers answer at different times, so a key could escape by moving from one that has not answered
 * to one that has. A round in which that was possible is invalid.
 */
final class Recovery {
    /**
     * Bounds the unanswered questions. Each counts for at most a twentieth of the silence timeout,
     * so that silent peers cannot keep the others from being asked.
     */
    private static final int MAX_OPEN_QUESTIONS = 32;

    /** These keys become due when they have been missing for their delay. */
    static final class MissingKeys {
        final Reason reason;
        final long delay;
        Ranges keys;
        long since;

        MissingKeys(Ranges keys, Reason reason, long since, long delay) {
            this.keys = keys;
            this.reason = reason;
            this.since = since;
            this.delay = delay;
        }
    }

    /**
     * These keys have just moved to another member. A peer's round could otherwise miss them at
     * both members.
     */
    record SentKeys(Ranges keys, long at) {}

    /**
     * This member's answer to the question of a peer.
     *
     * @param keys those of the asked keys that the peer must not reset
     * @param coverageMillis for how long this member has had none of the other asked keys
     */
    record Claim(Ranges keys, long coverageMillis) {}

    private enum QuestionState {
        UNASKED,
        OPEN,
        ANSWERED
    }

    /** One peer's part in a round. */
    static final class Question {
        /** Says that the round needs the peer's answer. */
        private boolean isNeeded;

        private QuestionState state = QuestionState.UNASKED;
        private long askedAt;

        /** Only the offers with a number above this one carry the question. */
        private long askedAfter;

        boolean isOpen() {
            return state == QuestionState.OPEN;
        }

        boolean isOutstanding() {
            return isNeeded && state != QuestionState.ANSWERED;
        }
    }

    private final Machine machine;
    private final Timers timers;

    /** If a key is in several elements of this list, the first one counts. */
    final List<MissingKeys> missing = new ArrayList<>();

    final List<SentKeys> recentlySent = new ArrayList<>();

    /** The view was last current at this time, which is 0 if it never was. */
    long viewCurrentAt;

    /** This is when keys will have waited for a current view for the timeout, or 0 if none wait. */
    private long reportWaitAt;

    /** Says that such a wait has been logged since the view was last current. */
    private boolean hasReportedWait;

    /** These keys were due when the present round started. The set is empty between rounds. */
    private Ranges roundKeys = Ranges.NONE;

    /** These keys of the round are still due, and no peer has claimed them. */
    Ranges unclaimedKeys = Ranges.NONE;

    private long roundStartedAt;
    long nextRoundAt;

    /** This is the least time from one round to the next. It grows while keys stay due. */
    private long roundBackoff;

    Recovery(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /** Replaces the reason and the timer of keys. */
    void addMissing(Ranges keys, Reason reason, long delay) {
        missing.add(0, new MissingKeys(keys, reason, timers.now, delay));
    }

    /** Includes the owned keys in this member's transfers, because those may end up in doubt. */
    private Ranges allMissingKeys() {
        Ranges staying = machine.keys.authoritative.minus(machine.transferring.sendingKeys());
        return machine.owned.minus(staying);
    }

    /**
     * Finds the missing keys whose previous owners will not send them, and makes them due early.
     */
    void findOrphans(View previous) {
        for (Arcs.OwnedKeys part : previous.ring().splitByOwner(allMissingKeys())) {
            Listing owner = part.owner();
            if (machine.view.find(owner.name()).state() == State.FAILED) {
                addMissing(part.keys(), Reason.CRASH, 0);
            } else if (owner.version() == Version.NONE) {
                addMissing(part.keys(), Reason.NOT_EXCLUSIVE, 0);
            } else if (isPredecessor(owner) && previous.isCurrent() && machine.view.isCurrent()) {
                // The predecessor may have handed its keys over a moment ago, so their receivers
                // get time to offer them.
                addMissing(part.keys(), Reason.CRASH, timers.timeout / 10);
            }
        }
    }

    /** Two running processes cannot have one address, so a predecessor has ended. */
    private boolean isPredecessor(Listing other) {
        Name self = machine.options.self();
        return other.name().id().equals(self.id())
                && !other.name().equals(self)
                && other.address().equals(machine.ownAddress());
    }

    void restartRecovery() {
        endRound();
        for (MissingKeys part : missing) {
            part.since = timers.now;
        }
    }

    void recoverMissingKeys() {
        recentlySent.removeIf(sent -> timers.now > sent.at + timers.timeout);
        machine.steadiness.checkSteadiness();
        reportWaitForMajority();
        Ranges due = updateMissingKeys();
        if (!roundKeys.isEmpty()) {
            unclaimedKeys = unclaimedKeys.intersect(due);
            continueRound(due);
        }
        Ranges stillDue = due.minus(machine.keys.authoritative);
        if (stillDue.isEmpty()) {
            roundBackoff = 0;
        } else if (roundKeys.isEmpty() && timers.isDue(nextRoundAt)) {
            startRound(stillDue);
        }
    }

    /** Brings the list of missing keys up to date, and returns those that are due. */
    private Ranges updateMissingKeys() {
        Ranges due = Ranges.NONE;
        Ranges unlisted = allMissingKeys();
        for (MissingKeys part : missing) {
            part.keys = part.keys.intersect(unlisted);
            unlisted = unlisted.minus(part.keys);
            if (timers.isDue(part.since + part.delay)) {
                due = due.union(part.keys);
            }
        }
        missing.add(new MissingKeys(unlisted, Reason.TIMEOUT, timers.now, timers.timeout));
        missing.removeIf(part -> part.keys.isEmpty());
        if (due.isEmpty() || !machine.view.isCurrent() || machine.leaving.isLeaving) {
            return Ranges.NONE;
        }
        return withoutMovingKeys(due);
    }

    private Ranges withoutMovingKeys(Ranges keys) {
        return keys.minus(machine.answering.expectedKeys())
                .minus(machine.receiving.arrivingKeys())
                .minus(machine.transferring.sendingKeys());
    }

    /** Logs once in each outage that keys wait. In a current view they would be due by then. */
    private void reportWaitForMajority() {
        if (machine.view.isCurrent()) {
            reportWaitAt = 0;
            hasReportedWait = false;
            return;
        }
        Ranges keys = keysAwaitingReset();
        if (keys.isEmpty()) {
            reportWaitAt = 0;
            return;
        }
        if (reportWaitAt == 0) {
            reportWaitAt = timers.now + timers.timeout;
        }
        if (!hasReportedWait && timers.isDue(reportWaitAt)) {
            hasReportedWait = true;
            machine.host.log(Event.AWAITS_MAJORITY, null, keys);
        }
    }

    /**
     * Returns the missing keys that nobody offers, or all keys if the group has yet to be
     * bootstrapped.
     */
    private Ranges keysAwaitingReset() {
        if (machine.leaving.isLeaving) {
            return Ranges.NONE;
        }
        if (machine.phase() == Phase.STARTING && machine.self().isRunning()) {
            return Ranges.ALL;
        }
        return withoutMovingKeys(allMissingKeys());
    }

    private void startRound(Ranges due) {
        roundKeys = due;
        unclaimedKeys = due;
        roundStartedAt = timers.now;
        roundBackoff = Math.min(roundBackoff + timers.retryInterval / 4, timers.silenceTimeout);
        nextRoundAt = timers.now + roundBackoff;
        continueRound(due);
    }

    private void continueRound(Ranges due) {
        updateNeededPeers();
        boolean lacksAnswers = machine.hasPeer(peer -> peer.out.question.isOutstanding());
        boolean isLate = timers.isDue(roundStartedAt + timers.silenceTimeout);
        if (isLate || !lacksAnswers) {
            resetUnclaimedKeys(lacksAnswers);
        }
        // A late round goes on unless other keys wait for the next one, so that an overloaded
        // group gets no further load.
        boolean holdsUpOtherKeys = isLate && !roundKeys.covers(due);
        if (unclaimedKeys.isEmpty()
                || holdsUpOtherKeys
                || timers.isDue(roundStartedAt + timers.timeout)) {
            endRound();
            return;
        }
        askPeers();
    }

    private void updateNeededPeers() {
        boolean isAfterCrash = machine.steadiness.isRoundAfterCrash();
        for (Peer peer : machine.peers) {
            Question question = peer.out.question;
            boolean maySkip =
                    isAfterCrash && !question.isNeeded && machine.steadiness.isSteadyWith(peer);
            boolean isNeeded = peer.mayHaveKeys() && peer.version == Version.V2 && !maySkip;
            // A peer that departs without an answer may have passed keys to one that has answered.
            if (question.isOutstanding() && !isNeeded) {
                invalidateRound();
            }
            question.isNeeded = isNeeded;
        }
    }

    /** Keeps the round from resetting any key. The keys stay due for the next round. */
    private void invalidateRound() {
        unclaimedKeys = Ranges.NONE;
    }

    private void resetUnclaimedKeys(boolean hasSilentPeer) {
        for (MissingKeys part : missing) {
            Ranges keys = part.keys.intersect(unclaimedKeys);
            if (keys.isEmpty()) {
                continue;
            }
            if (hasSilentPeer && !mayIgnoreSilentPeers(part)) {
                continue;
            }
            unclaimedKeys = unclaimedKeys.minus(keys);
            machine.keys.reset(keys, part.reason);
        }
    }

    /**
     * Returns false for the reason TIMEOUT, because nothing then suggests that the entries are
     * gone. It is also false while a silent peer shows keys to hand over, because those may be the
     * missing ones.
     */
    private boolean mayIgnoreSilentPeers(MissingKeys part) {
        boolean hasSilentHolder =
                machine.hasPeer(peer -> peer.out.question.isOutstanding() && !peer.isAtRest);
        if (part.reason == Reason.TIMEOUT || hasSilentHolder) {
            return false;
        }
        return timers.isDue(part.since + timers.timeout);
    }

    /** Opens further questions, which the next offers carry. */
    private void askPeers() {
        int openCount = 0;
        for (Peer peer : machine.peers) {
            Question question = peer.out.question;
            boolean mustAsk = question.isNeeded && question.state == QuestionState.UNASKED;
            if (mustAsk && openCount < MAX_OPEN_QUESTIONS) {
                question.state = QuestionState.OPEN;
                question.askedAt = timers.now;
                question.askedAfter = machine.lastMessageNumber;
                peer.out.nextOfferAt = 0;
            }
            if (question.isOpen() && !timers.isDue(question.askedAt + timers.silenceTimeout / 20)) {
                openCount++;
            }
        }
    }

    void endRound() {
        roundKeys = Ranges.NONE;
        unclaimedKeys = Ranges.NONE;
        for (Peer peer : machine.peers) {
            peer.out.question = new Question();
        }
    }

    void handleClaims(Peer peer, Envelope answer) {
        Question question = peer.out.question;
        if (question.isOpen() && answer.number > question.askedAfter) {
            question.state = QuestionState.ANSWERED;
            // Unless the answer covers the whole round, the peer may have passed keys to one that
            // had answered already.
            long roundMillis = TimeUnit.NANOSECONDS.toMillis(timers.now - roundStartedAt);
            if (!isBelow(roundMillis, answer.coverageMillis)) {
                invalidateRound();
            }
        }
        // A claim from an earlier round counts too, and restarts the timers, so that a slow peer is
        // not taken for a silent one.
        unclaimedKeys = unclaimedKeys.minus(answer.claimedKeys);
        for (MissingKeys part : List.copyOf(missing)) {
            Ranges claimed = part.keys.intersect(answer.claimedKeys);
            if (!claimed.isEmpty() && part.reason != Reason.TIMEOUT) {
                addMissing(claimed, part.reason, 0);
            }
        }
    }

    /**
     * Answers a question. The member also claims the keys of its own round, so that two members
     * with different rings do not both reset them.
     */
    Claim claim(Ranges asked) {
        if (asked.isEmpty()) {
            return new Claim(Ranges.NONE, 0);
        }
        List<Ranges> own =
                List.of(machine.keys.stored, machine.receiving.arrivingKeys(), unclaimedKeys);
        Ranges claimed = Ranges.unionOf(own, asked::intersect);
        long coverage = timers.timeout;
        for (SentKeys sent : recentlySent) {
            long age = timers.now - sent.at;
            if (age <= timers.silenceTimeout) {
                claimed = claimed.union(asked.intersect(sent.keys));
            } else if (sent.keys.overlaps(asked)) {
                coverage = Math.min(coverage, age);
            }
        }
        return new Claim(claimed, TimeUnit.NANOSECONDS.toMillis(coverage));
    }

    /** Drops keys that have moved to a peer, and remembers them for {@link #claim}. */
    void dropSentKeys(Ranges keys) {
        machine.keys.drop(keys);
        recentlySent.add(new SentKeys(keys, timers.now));
    }
}
