// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.World.HOP;
import static regfast.internal.exclusive.World.LIMIT;
import static regfast.internal.exclusive.World.positionOf;

import java.util.Optional;

/** Writes to one key, and repeats a request until a member admits it. */
final class SimulatedClient extends Watcher {
    private final int key;
    private long startedAt;

    SimulatedClient(World world, int key) {
        super(world);
        this.key = key;
    }

    void writeLater() {
        long pause = 80 * HOP;
        if (world.now < world.busyUntil && (key % 2 == 1 || !world.scenario.hasCopies)) {
            pause = 4 * HOP; // a first copy stays valid for the other keys
        }
        if (world.scenario.hasFaults && key % 4 == 0) {
            pause = 8 * LIMIT; // so that the key often stays unused after a reset
        }
        startedAt = world.now + world.between(0, pause);
        after(startedAt - world.now, this::request);
    }

    private void request() {
        if (world.now >= world.repairAt) {
            return;
        }
        if (world.now > startedAt + LIMIT * 9 / 10) {
            world.check(
                    world.scenario.mayFailRequests || world.scenario.hasFaults,
                    "a request has failed");
            writeLater();
            return;
        }
        // Some requests come from the other side of a partition.
        Optional<SimulatedMember> cutOff =
                world.members.stream().filter(member -> member.cutEnd > world.now).findFirst();
        Watcher side = cutOff.isPresent() && world.oneIn(3) ? cutOff.get() : this;
        SimulatedMember member = world.owner(side.table, key, false);
        after(world.delay(), () -> arrive(member));
    }

    private void arrive(SimulatedMember member) {
        long end = world.now + 25 * HOP;
        world.awaitedAt[key] = member;
        when(() -> world.now >= end || !mustWait(member), () -> decide(member));
    }

    private boolean isAvailable(SimulatedMember member) {
        return member != null && !member.isDead && member.pauseEnd <= world.now;
    }

    private boolean mustWait(SimulatedMember member) {
        return isAvailable(member)
                && !member.holds(key)
                && member.machine.holding.awaits(positionOf(key));
    }

    private void decide(SimulatedMember member) {
        world.awaitedAt[key] = null;
        if (!isAvailable(member) || !member.holds(key)) {
            after(world.delay() + (world.now - startedAt) / 10, this::request);
            return;
        }
        long duration = world.between(1, 2 * world.delay());
        member.serve(key, duration);
        after(duration, this::writeLater);
    }
}
