// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.World.HOP;
import static regfast.internal.exclusive.World.LIMIT;

import java.util.function.BooleanSupplier;
import regfast.internal.exclusive.Registries.Table;

/** A simulated process with a copy of one registry's table. The copy lags, and skips versions. */
class Watcher {
    final World world;
    Registries.Registry registry;
    Table table;
    long lagEnd; // until then its copy stays behind, although it seems current
    long pauseEnd;
    long cutEnd;
    boolean isCurrent;
    boolean isDead;
    private boolean isUpdating;

    Watcher(World world) {
        this.world = world;
        registry = world.registries.any();
        table = registry.table;
        isCurrent = world.now >= world.registries.outageEnd;
    }

    final void startWatching() {
        world.registries.watchers.add(this);
        update();
        observe();
    }

    /** Follows each change of the copy. */
    void observe() {}

    /** Runs an action later, unless the process is dead by then. It waits during a pause. */
    final void after(long wait, Runnable action) {
        world.after(wait, () -> runUnlessStopped(action));
    }

    private void runUnlessStopped(Runnable action) {
        if (isDead) {
            return;
        }
        if (pauseEnd > world.now) {
            after(pauseEnd - world.now + world.delay(), action);
        } else {
            action.run();
        }
    }

    /** Polls a condition, with growing pauses. */
    final void when(BooleanSupplier condition, Runnable action) {
        poll(world.now, condition, action);
    }

    private void poll(long start, BooleanSupplier condition, Runnable action) {
        if (condition.getAsBoolean()) {
            action.run();
            return;
        }
        after(
                HOP / 10 + Math.min(world.now - start, World.SECOND) / 3,
                () -> poll(start, condition, action));
    }

    final void update() {
        if (isUpdating || isDead || (isCurrent && table.equals(registry.table))) {
            return;
        }
        isUpdating = true;
        Table sent = registry.table;
        long sentAt = world.now;
        long start = Math.max(connectedAt(), Math.max(lagEnd, world.now));
        after(start - world.now + world.delay(), () -> receive(sent, sentAt));
    }

    private long connectedAt() {
        return Math.max(world.registries.outageEnd, cutEnd);
    }

    private void receive(Table sent, long sentAt) {
        isUpdating = false;
        isCurrent = world.now >= connectedAt();
        if (isCurrent) {
            boolean hasReconnected = world.now > sentAt + LIMIT / 5;
            table = hasReconnected ? registry.table : sent;
        }
        observe();
        update();
    }

    final void disconnect() {
        isCurrent = false;
        after(0, this::observe);
        update();
    }
}
