// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.World.HOP;
import static regfast.internal.exclusive.World.KEYS;
import static regfast.internal.exclusive.World.LIMIT;
import static regfast.internal.exclusive.World.positionOf;

import java.util.ArrayList;
import java.util.List;
import java.util.function.Predicate;
import java.util.stream.Stream;
import regfast.Exclusive.Reason;

/** Judges a history of the simulation. It excuses only what docs/guarantees.md lists. */
final class Oracle {
    /** Extends the entries of a key, which are the chain of its predecessors. */
    static final class Write {
        final Write previous;
        final int length;
        final long at;
        final SimulatedMember member;
        boolean isFinal; // the key has it in the end
        boolean hasDied; // with a member
        boolean isHidden; // that member was one of two holders, so nobody can report it

        Write(Write previous, SimulatedMember member) {
            this.previous = previous;
            this.member = member;
            length = previous == null ? 0 : previous.length + 1;
            at = member.world.now;
        }
    }

    /** What has happened to one key. */
    private static final class History {
        final List<Write> writes = new ArrayList<>();
        long reportedAt; // by the last reset or conflict
        long availableAt;
        boolean isSplit; // it was reset for a good reason while another member had it
    }

    private final World world;
    private final List<History> histories = Stream.generate(History::new).limit(KEYS).toList();

    Oracle(World world) {
        this.world = world;
    }

    private static boolean includes(Write entries, Write write) {
        Write each = entries;
        while (each != null && each.length > write.length) {
            each = each.previous;
        }
        return each == write;
    }

    Write write(SimulatedMember member, int key) {
        Write write = new Write(member.entries[key], member);
        histories.get(key).writes.add(write);
        return write;
    }

    void noteReport(int key) {
        histories.get(key).reportedAt = world.now;
    }

    void checkRequest(int key) {
        world.check(
                histories.get(key).isSplit || world.holding(key).size() == 1,
                "two members hold a key");
    }

    /** Follows a step in which a member has begun to hold a key. */
    void checkReset(SimulatedMember member, int key) {
        History history = histories.get(key);
        long position = positionOf(key);
        boolean isCrash =
                member.machine.missing.gaps.stream()
                        .anyMatch(gap -> gap.reason == Reason.CRASH && gap.keys.contains(position));
        boolean mayBeSilent = isCrash && world.now - member.lacksSince[key] >= LIMIT;
        for (SimulatedMember other : world.living()) {
            boolean isExpected = other.machine.answering.expected().contains(position);
            if (other == member || (!other.keeps(key) && !isExpected)) {
                continue;
            }
            Listing listed = member.machine.view.find(other.name);
            history.isSplit |=
                    world.scenario.hasFaults
                            && (!listed.isRunning() || listed.isJoining() || mayBeSilent);
            world.check(
                    history.isSplit || !other.holds(key),
                    "a key is reset while a running member holds it");
        }
    }

    /** Notes the writes that end with a member. Returns whether no other has some of them. */
    boolean kill(SimulatedMember member) {
        member.isDead = true;
        boolean hadOnlyCopy = false;
        for (int key = 0; key < KEYS; key++) {
            Write last = member.entries[key];
            if (last == null || !member.keeps(key)) {
                continue;
            }
            hadOnlyCopy |= member.holds(key) && !isKept(key, last);
            for (Write each = last; each != null; each = each.previous) {
                each.hasDied = true;
                each.isHidden |= histories.get(key).isSplit;
            }
        }
        return hadOnlyCopy;
    }

    private boolean isKept(int key, Write write) {
        return world.living().stream()
                .anyMatch(member -> member.keeps(key) && includes(member.entries[key], write));
    }

    void watchAvailability() {
        for (int key = 0; key < KEYS; key++) {
            SimulatedMember owner = world.owner(world.registries.table(), key, false);
            History history = histories.get(key);
            boolean isStuck = key == world.badKey || key == world.hugeKey || key == world.busyKey;
            boolean isExcused = isStuck || owner.isDead || owner.isolatedEnd > world.now;
            if (isExcused || owner.holds(key) || history.availableAt == 0) {
                history.availableAt = world.now;
            }
            world.check(
                    world.now - history.availableAt <= world.scenario.downtime,
                    "a key is unavailable for too long");
        }
        if (world.now + 4 * HOP < world.repairAt) {
            world.after(4 * HOP, this::watchAvailability);
        }
    }

    boolean isSettled() {
        for (int key = 0; key < KEYS; key++) {
            SimulatedMember owner = world.owner(world.registries.table(), key, false);
            if (owner == null || !world.holding(key).equals(List.of(owner))) {
                return false;
            }
        }
        return world.living().stream().allMatch(this::isAtRest);
    }

    private boolean isAtRest(SimulatedMember member) {
        Machine machine = member.machine;
        return member.isServing()
                && machine.status.isSettled()
                && machine.holding.cleanups.isEmpty()
                && (!machine.status.problem.exists() || world.scenario.hasFaults);
    }

    void judge() {
        if (!isSettled()) {
            world.check(
                    world.living().isEmpty() && world.scenario.hasFaults,
                    "the group has not settled");
            return;
        }
        for (int key = 0; key < KEYS; key++) {
            for (Write each = world.holder(key).entries[key]; each != null; each = each.previous) {
                each.isFinal = true;
            }
            History history = histories.get(key);
            history.writes.stream()
                    .filter(write -> !write.isFinal)
                    .forEach(lost -> judgeLoss(history, lost));
        }
        for (SimulatedMember member : world.living()) {
            world.check(
                    member.isReady() || !world.registries.table().lists(member),
                    "a sound member is not ready");
            boolean hasCopies = !member.machine.receiving.arrivals.isEmpty();
            for (int key = 0; key < KEYS; key++) {
                world.check(
                        member.entries[key] == null || member.holds(key) || hasCopies,
                        "entries are left behind");
            }
        }
    }

    private void judgeLoss(History history, Write lost) {
        Predicate<Write> isFork = other -> !includes(other, lost) && !includes(lost, other);
        boolean isExcused =
                lost.hasDied || (history.isSplit && history.writes.stream().anyMatch(isFork));
        world.check(
                world.scenario.hasFaults && !world.scenario.losesNothing && isExcused,
                "a write is lost");
        world.check(
                history.reportedAt >= lost.at || lost.isHidden,
                "nothing has reported a lost write");
        world.check(
                !world.hasOneVictim
                        || lost.member.wasFailed
                        || includes(lost, history.writes.get(0)),
                "a returning member has erased a write of its successor");
    }
}
