// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.Ranges.isBelow;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.Listing.State;
import regfast.internal.exclusive.Listing.Version;

/** Asks the others for the keys that this member owns but does not hold, and resets the rest. */
final class MissingKeys {
    /**
     * Bounds the unanswered questions. Each counts for a twentieth of the window at most, so that
     * silent members cannot keep the others from being asked.
     */
    private static final int MAX_QUESTIONS = 32;

    static final class Gap {
        final Reason reason;
        final long delay; // until the keys are due
        Ranges keys;
        long since;

        Gap(Ranges keys, Reason reason, long since, long delay) {
            this.keys = keys;
            this.reason = reason;
            this.since = since;
            this.delay = delay;
        }
    }

    /** One peer's part in a round. */
    static final class Question {
        boolean isNeeded;
        boolean isAsked;
        boolean isAnswered;
        long askedAt;
        long after; // only offers with greater numbers have it

        boolean isOpen() {
            return isAsked && !isAnswered;
        }
    }

    /** Keys that have just moved on. A round could otherwise miss them at both members. */
    private record Given(Ranges keys, long at) {}

    private final Machine machine;
    private final Timers timers;
    private final List<Given> given = new ArrayList<>();
    private long currentAt; // when the view was last current; 0 if it never was
    private long askAt; // no round starts before
    private Ranges roundKeys = Ranges.NONE; // empty between rounds
    private long roundStart;
    private long roundPause; // grows while keys stay due

    /** An earlier element takes precedence. */
    final List<Gap> gaps = new ArrayList<>();

    /** The keys of the round that are still due, and that nobody has claimed. */
    Ranges asked = Ranges.NONE;

    MissingKeys(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    void add(Ranges keys, Reason reason, long delay) {
        gaps.add(0, new Gap(keys, reason, timers.now, delay));
    }

    void found(Ranges keys) {
        asked = asked.minus(keys);
    }

    void clear() {
        gaps.clear();
        given.clear();
    }

    /** Includes the keys in this member's transfers, because they may become spares. */
    private Ranges lacking() {
        return machine.owned.minus(machine.holding.held.minus(machine.giving.sending()));
    }

    /** Notes the new keys whose previous owners will not send them. */
    void findOrphans(View old) {
        for (Arcs.Part part : old.ring().split(lacking())) {
            Listing owner = part.owner();
            if (machine.view.find(owner.name()).state() == State.FAILED) {
                add(part.keys(), Reason.CRASH, 0);
            } else if (owner.version() == Version.NONE) {
                add(part.keys(), Reason.NOT_EXCLUSIVE, 0);
            } else if (isPredecessor(owner) && old.isCurrent() && machine.view.isCurrent()) {
                // It may have handed its keys over, and left a moment ago.
                add(part.keys(), Reason.CRASH, timers.limit / 10);
            }
        }
    }

    /** Two running processes cannot have one address. */
    private boolean isPredecessor(Listing other) {
        Name self = machine.options.self();
        return other.name().id().equals(self.id())
                && !other.name().equals(self)
                && other.address().equals(machine.address());
    }

    void restartSearch() {
        endRound();
        for (Gap gap : gaps) {
            gap.since = timers.now;
        }
    }

    void noteCurrentView() {
        if (currentAt != 0 && timers.now - currentAt > timers.limit) {
            askAt = timers.now + timers.limit; // the other members may be returning too
        }
        currentAt = timers.now;
    }

    /** Brings the list of missing keys up to date. */
    private Ranges dueKeys() {
        Ranges due = Ranges.NONE;
        Ranges rest = lacking();
        for (Gap gap : gaps) {
            gap.keys = gap.keys.intersect(rest);
            rest = rest.minus(gap.keys);
            if (timers.isDue(gap.since + gap.delay)) {
                due = due.plus(gap.keys);
            }
        }
        gaps.add(new Gap(rest, Reason.TIMEOUT, timers.now, timers.limit));
        gaps.removeIf(gap -> gap.keys.isEmpty());
        if (due.isEmpty() || !machine.view.isCurrent() || machine.leaving.isLeaving) {
            return Ranges.NONE;
        }
        return due.minus(machine.answering.expected())
                .minus(machine.receiving.arriving())
                .minus(machine.giving.sending());
    }

    void takeMissing() {
        given.removeIf(each -> timers.now > each.at + timers.limit);
        Ranges due = dueKeys();
        if (!roundKeys.isEmpty()) {
            asked = asked.intersect(due);
            continueRound(due);
        }
        due = due.minus(machine.holding.held);
        if (due.isEmpty()) {
            roundPause = 0;
        } else if (roundKeys.isEmpty() && timers.isDue(askAt)) {
            roundKeys = due;
            asked = due;
            roundPause = Math.min(roundPause + timers.interval / 4, timers.window);
            roundStart = timers.now;
            askAt = timers.now + roundPause;
            continueRound(due);
        }
    }

    private void continueRound(Ranges due) {
        boolean hasSilent = false;
        for (Peer peer : machine.peers) {
            Question question = peer.out.question;
            boolean isNeeded = peer.mayHaveKeys() && peer.version == Version.V2;
            if (question.isNeeded && !question.isAnswered && !isNeeded) {
                asked = Ranges.NONE; // it may have passed keys to a member that has answered
            }
            question.isNeeded = isNeeded;
            hasSilent |= isNeeded && !question.isAnswered;
        }
        boolean isLate = timers.isDue(roundStart + timers.window);
        if (isLate || !hasSilent) {
            resetUnclaimed(hasSilent);
        }
        // A late round goes on unless other keys wait for the next one, so that an overloaded
        // group gets no further load.
        if (asked.isEmpty()
                || (isLate && !roundKeys.covers(due))
                || timers.isDue(roundStart + timers.limit)) {
            endRound();
            return;
        }
        ask();
    }

    private void resetUnclaimed(boolean hasSilent) {
        for (Gap gap : gaps) {
            Ranges keys = gap.keys.intersect(asked);
            boolean isTimeout = gap.reason == Reason.TIMEOUT;
            if (keys.isEmpty()
                    || (hasSilent && (isTimeout || !timers.isDue(gap.since + timers.limit)))) {
                continue;
            }
            asked = asked.minus(keys);
            machine.holding.reset(keys, gap.reason);
        }
    }

    private void ask() {
        int count = 0;
        for (Peer peer : machine.peers) {
            Question question = peer.out.question;
            if (question.isNeeded && !question.isAsked && count < MAX_QUESTIONS) {
                question.isAsked = true;
                question.askedAt = timers.now;
                question.after = machine.number;
                peer.out.offerAt = 0;
            }
            if (question.isOpen() && !timers.isDue(question.askedAt + timers.window / 20)) {
                count++;
            }
        }
    }

    void endRound() {
        roundKeys = Ranges.NONE;
        asked = Ranges.NONE;
        for (Peer peer : machine.peers) {
            peer.out.question = new Question();
        }
    }

    void takeClaims(Peer peer, Ticket answer) {
        Question question = peer.out.question;
        if (question.isOpen() && answer.number > question.after) {
            question.isAnswered = true;
            if (!isBelow(TimeUnit.NANOSECONDS.toMillis(timers.now - roundStart), answer.coverage)) {
                asked = Ranges.NONE; // it may have passed keys on during the round
            }
        }
        // A late claim counts too, so that a slow holder is not taken for a silent one.
        asked = asked.minus(answer.claimed);
        for (Gap gap : List.copyOf(gaps)) {
            Ranges keys = gap.keys.intersect(answer.claimed);
            if (!keys.isEmpty() && gap.reason != Reason.TIMEOUT) {
                add(keys, gap.reason, 0);
            }
        }
    }

    /**
     * Puts those of the keys into an answer that another member must not reset. That includes the
     * keys of this member's own round, so that two members with different rings do not both reset
     * them.
     */
    void claim(Ranges keys, Ticket answer) {
        if (keys.isEmpty()) {
            return;
        }
        List<Ranges> own = List.of(machine.holding.kept, machine.receiving.arriving(), asked);
        answer.claimed = Ranges.unionOf(own, keys::intersect);
        long age = timers.limit;
        for (Given each : given) {
            if (timers.now - each.at <= timers.window) {
                answer.claimed = answer.claimed.plus(keys.intersect(each.keys));
            } else if (each.keys.overlaps(keys)) {
                age = Math.min(age, timers.now - each.at);
            }
        }
        answer.coverage = TimeUnit.NANOSECONDS.toMillis(age);
    }

    void dropGiven(Ranges keys) {
        machine.holding.drop(keys);
        given.add(new Given(keys, timers.now));
    }
}
