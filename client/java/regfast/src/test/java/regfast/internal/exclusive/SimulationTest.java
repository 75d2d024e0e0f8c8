// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static regfast.internal.exclusive.World.HOP;
import static regfast.internal.exclusive.World.KEYS;
import static regfast.internal.exclusive.World.LIMIT;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Runs the rules in simulated groups. The property regfast.seeds sets the number of histories. */
class SimulationTest {
    private static final int SEEDS = Integer.getInteger("regfast.seeds", 10);
    private static final List<String> PLANNED =
            List.of("join", "join", "leave", "points", "points", "replace", "pause");

    private static World founded(long seed, String... ids) {
        World world = new World(seed);
        for (String id : ids) {
            world.start(id);
        }
        world.run(200 * HOP);
        return world;
    }

    private static void happen(World world, String event) {
        String id = String.valueOf((char) ('a' + world.random.nextInt(6)));
        List<SimulatedMember> running =
                world.members.stream().filter(m -> !m.isDead && m.name.id().equals(id)).toList();
        if (running.isEmpty()) {
            world.start(id);
            return;
        }
        SimulatedMember member = running.get(0);
        boolean keepsRing = id.equals("a") && !event.equals("points");
        if (!member.isIdle() || member.pausedUntil > world.now - 50 * HOP || keepsRing) {
            return;
        }
        switch (event) {
            case "leave" -> member.leave();
            case "points" -> member.change(world.random.nextInt(256));
            case "pause" -> member.pausedUntil = world.now + LIMIT / 4;
            case "crash" -> member.crash();
            case "freeze" -> member.freeze();
            case "replace" -> {
                world.start(id);
                member.leave();
            }
            default -> {}
        }
    }

    private static List<World> simulate(List<String> events, boolean hasFaults) {
        List<World> worlds = new ArrayList<>();
        for (int seed = 0; seed < SEEDS; seed++) {
            World world = founded(seed, "c", "a", "b");
            world.losesMessages = true;
            world.hasFaults = hasFaults;
            IntStream.range(0, KEYS).forEach(key -> world.write(key, 2 * LIMIT));
            for (int i = 0; i < 40; i++) {
                happen(world, events.get(world.random.nextInt(events.size())));
                world.run(
                        List.of(HOP / 2, 2 * HOP, 5 * HOP, 40 * HOP).get(world.random.nextInt(4)));
            }
            world.run(8 * LIMIT);
            world.judge();
            assertEquals(Set.of(), world.errors, "seed " + seed);
            worlds.add(world);
        }
        return worlds;
    }

    @Test
    void plannedChangesLoseNoWriteThoughMessagesAreLost() {
        assertTrue(simulate(PLANNED, false).stream().anyMatch(world -> world.copiesUsed > 0));
    }

    @Test
    void aResetReportsEveryLossAfterAFault() {
        List<String> events = new ArrayList<>(PLANNED);
        events.addAll(List.of("crash", "freeze"));
        assertTrue(simulate(events, true).stream().anyMatch(world -> world.resets > 0));
    }

    /** Leaves a request running at the only member, and makes another one the owner of all keys. */
    private static World withStuckRequest() {
        World world = founded(1, "a");
        world.hasFaults = true;
        SimulatedMember a = world.members.get(0);
        IntStream.range(0, KEYS).forEach(a::serve);
        world.run(50 * HOP);
        a.requests[0]++;
        return world;
    }

    private static void assertOnlyTheStuckKeyIsMissing(World world, SimulatedMember member) {
        assertFalse(member.holds(0));
        IntStream.range(1, KEYS).forEach(key -> assertTrue(member.holds(key)));
        member.finish(0);
        world.run(3 * LIMIT);
        world.judge();
        assertEquals(Set.of(), world.errors);
    }

    @Test
    void aStuckRequestCostsOnlyItsKeyAlsoWhenTheKeysReturn() {
        World world = withStuckRequest();
        SimulatedMember a = world.members.get(0);
        SimulatedMember b = world.start("b");
        a.change(255);
        world.run(3 * LIMIT);
        assertEquals(List.of(b), world.holding(0));
        b.leave();
        world.run(3 * LIMIT);
        IntStream.range(1, KEYS).forEach(key -> assertEquals(1, a.counts[key]));
        assertOnlyTheStuckKeyIsMissing(world, a);
    }

    @Test
    void aStuckRequestBlocksOnlyItsKeyWhenTheReceiverCrashes() {
        World world = withStuckRequest();
        SimulatedMember a = world.members.get(0);
        SimulatedMember b = world.start("b");
        a.change(255);
        world.when(null, () -> !a.holds(0), b::crash);
        world.run(3 * LIMIT);
        assertOnlyTheStuckKeyIsMissing(world, a);
    }

    @Test
    void theLeastIdFoundsAGroupAndTheLastMemberMayLeave() {
        World world = new World(1);
        SimulatedMember b = world.start("b");
        SimulatedMember a = world.start("a");
        world.run(45 * HOP);
        assertFalse(a.machine.isFounded());
        world.when(null, a.machine::isFounded, () -> assertFalse(b.machine.isFounded()));
        world.run(LIMIT);
        assertTrue(a.machine.isSettled() && b.machine.isSettled());
        assertEquals("0", a.machine.progress());
        a.leave();
        world.run(LIMIT);
        b.leave();
        world.run(LIMIT);
        assertTrue(a.isDead && b.isDead);
        assertEquals("empty", a.machine.progress());
    }
}
