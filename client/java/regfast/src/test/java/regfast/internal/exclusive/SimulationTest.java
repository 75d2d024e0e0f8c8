// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static regfast.internal.exclusive.World.FOREVER;
import static regfast.internal.exclusive.World.HOP;
import static regfast.internal.exclusive.World.LIMIT;
import static regfast.internal.exclusive.World.TTL;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.Listing.State;
import regfast.internal.exclusive.Listing.Version;
import regfast.internal.lifecycle.Fields;

/**
 * Runs the rules in simulated groups, with the scenarios of the Go library. The property
 * regfast.seeds sets the number of histories of each.
 */
class SimulationTest {
    private static final int SEEDS = Integer.getInteger("regfast.seeds", 2);

    private static final String PLANNED = "join leave points restart";
    private static final String MARKS = "drain pin replace rollback failover " + PLANNED;
    private static final String NETWORK =
            "pause link link isolate canary join drain drain points points pin";
    private static final String RETURNS = "hang cut partition";

    static Stream<Scenario> randomScenarios() {
        return Stream.of(
                new Scenario("one").events(4, "join leave points").gap(180 * HOP),
                new Scenario("many").events(20, PLANNED),
                new Scenario("marks").events(20, MARKS).trouble(2).installErrors(5),
                // An announcement that stays makes copies, which the other events then overtake.
                new Scenario("copies")
                        .events(40, "announce announce announce drain points points", MARKS)
                        .trouble(2)
                        .hasCopies(),
                new Scenario("ten").founders(10).events(9, "leave").gap(HOP).trouble(2),
                new Scenario("pause").events(20, MARKS).middle("pause").trouble(1),
                new Scenario("outage")
                        .events(20, MARKS)
                        .middle("outage")
                        .trouble(2)
                        .mayFailRequests(),
                new Scenario("mixed").events(20, "drain", PLANNED).hasOldMembers(),
                new Scenario("network")
                        .events(25, NETWORK)
                        .gap(LIMIT / 3)
                        .trouble(10)
                        .installErrors(10)
                        .mayFailRequests(),
                new Scenario("storm")
                        .events(80, "points points drain pin lag link")
                        .gap(LIMIT / 10)
                        .trouble(20)
                        .mayFailRequests(),
                new Scenario("crashes")
                        .events(40, "crash join drain", PLANNED)
                        .gap(LIMIT / 10)
                        .trouble(4)
                        .hasFaults(),
                new Scenario("returns")
                        .events(25, "join drain points points", RETURNS)
                        .gap(LIMIT / 2)
                        .trouble(4)
                        .hasFaults(),
                new Scenario("faults")
                        .events(30, MARKS, MARKS, NETWORK, RETURNS, "crash crash announce")
                        .gap(LIMIT / 5)
                        .middle("outage")
                        .trouble(10)
                        .installErrors(5)
                        .hasCopies()
                        .hasFaults());
    }

    static Stream<Scenario> directedScenarios() {
        return Stream.of(
                new Scenario("return")
                        .events(1, RETURNS)
                        .prepare(world -> world.hasOneVictim = true)
                        .hasFaults(),
                new Scenario("cut group")
                        .prepare(SimulationTest::cutGroup)
                        .hasFaults()
                        .losesNothing(),
                new Scenario("standby").founders(1).events(1, "replace rollback"),
                waiting("slow", world -> world.transferTime = 2 * LIMIT, 5 * LIMIT)
                        .events(1, "join leave replace"),
                waiting("stuck", SimulationTest::stickKeys, 5 * LIMIT).downtime(LIMIT / 2),
                new Scenario("canary").events(3, "canary").lasts(2 * LIMIT).downtime(HOP),
                waiting("blocked", SimulationTest::blockReceiver, 6 * LIMIT)
                        .downtime(7 * LIMIT / 2),
                waiting("old canary", SimulationTest::startOldCanary, 3 * LIMIT),
                new Scenario("forgotten")
                        .founders(2)
                        .prepare(SimulationTest::leaveWithoutListedPeers)
                        .lasts(LIMIT),
                crashing("reborn", SimulationTest::restartAtTheSameAddress, 2 * LIMIT).founders(1),
                crashing("frozen", SimulationTest::freezeReceiver, 6 * LIMIT)
                        .founders(1)
                        .losesNothing(),
                waiting("dodge", SimulationTest::dodge, 5 * LIMIT),
                waiting("no outcome", SimulationTest::loseOutcome, 4 * LIMIT).mayConflict(),
                oneCrash(),
                crashing("silence", SimulationTest::crashBesideSilence, 3 * LIMIT)
                        .downtime(LIMIT * 7 / 5));
    }

    private static Scenario waiting(String name, Consumer<World> prepare, long lasts) {
        return new Scenario(name).prepare(prepare).lasts(lasts).mayFailRequests();
    }

    private static Scenario crashing(String name, Consumer<World> prepare, long lasts) {
        return new Scenario(name).prepare(prepare).lasts(lasts).hasFaults();
    }

    private static Scenario oneCrash() {
        return crashing("crash", SimulationTest::crash, LIMIT).downtime(LIMIT / 5);
    }

    /** Lets all leases expire. The members return one after another. */
    private static void cutGroup(World world) {
        world.members.forEach(member -> member.cutOff(TTL + LIMIT + world.between(0, LIMIT / 2)));
    }

    /** Drains a member that has a key which cannot be installed, is oversized, or is busy. */
    private static void stickKeys(World world) {
        world.badKey = 0;
        world.hugeKey = 1;
        world.busyKey = 2;
        world.holder(world.busyKey).serve(world.busyKey, 4 * LIMIT);
        world.registries.drain(world.holder(world.random.nextInt(3)).name.id(), true);
    }

    /** Moves all keys to a member whose application hangs, and then to another one. */
    private static void blockReceiver(World world) {
        world.members.get(0).blockedEnd = world.now + 6 * LIMIT;
        world.registries.pinAll(world.members.get(0));
        world.after(LIMIT / 5, () -> world.registries.pinAll(world.members.get(1)));
    }

    /** Lets a joiner's lease expire while its first transfer is on the way. */
    private static void freezeReceiver(World world) {
        SimulatedMember giver = world.members.get(0);
        SimulatedMember joiner = world.start(world.ids.get(1));
        world.registries.pinAll(joiner);
        long end = world.now + LIMIT;
        while (giver.machine.giving.sending().isEmpty()) {
            assertTrue(world.now < end, "no transfer has begun");
            world.run(HOP / 10);
        }
        joiner.hang(TTL + LIMIT);
        world.after(TTL, () -> giver.cutLink(joiner, 2 * LIMIT)); // no newer one may overtake it
    }

    private static void startOldCanary(World world) {
        world.start(world.ids.get(world.ids.size() - 1), Version.V1, "canary:1").isBroken = true;
    }

    /** Stops a member whose registry has restarted, and lists no other member yet. */
    private static void leaveWithoutListedPeers(World world) {
        SimulatedMember member = world.holder(0);
        member.lagEnd = FOREVER;
        member.leave();
        member.table = Registries.Table.EMPTY.withLease(member.lease);
        member.observe();
    }

    /** Lets the ring be empty between the two instances. */
    private static void restartAtTheSameAddress(World world) {
        SimulatedMember old = world.members.get(0);
        old.crash(LIMIT / 5);
        SimulatedMember member = world.start(old.name.id(), Version.V2, old.address);
        member.life.setHealth(new Fields.Health(false, Fields.Health.ERROR, ""));
        member.step();
        world.after(LIMIT / 2, () -> member.life.setHealth(Fields.Health.PASSING));
    }

    /** Moves all keys to and fro, while a member whose watch has stopped asks for them. */
    private static void dodge(World world) {
        SimulatedMember asker = world.members.get(0);
        asker.lagEnd = world.now + 5 * LIMIT;
        world.questionDelay = LIMIT / 8;
        asker.pretend(world.members.get(1));
        world.after(LIMIT / 5, () -> asker.pretend(asker));
        for (long at = 0; at < 5 * LIMIT; at += LIMIT / 10) {
            world.after(at, () -> world.registries.pinAll(world.pick(world.members.subList(1, 4))));
        }
    }

    /** Cuts a member that leaves off from a receiver, at some point of their exchange. */
    private static void loseOutcome(World world) {
        SimulatedMember giver = world.holder(0);
        SimulatedMember receiver = world.pick(world.members);
        giver.leave();
        long wait = world.between(2 * HOP, 8 * HOP);
        world.after(wait, () -> receiver.cutLink(giver, 3 * LIMIT));
        world.after(wait, () -> giver.cutLink(receiver, 3 * LIMIT));
    }

    /** Waits until the group is at rest. */
    private static void crash(World world) {
        world.after(LIMIT / 4, () -> world.holder(0).crash(2 * HOP));
    }

    private static void crashBesideSilence(World world) {
        crash(world);
        world.pick(world.members).isolatedEnd = world.now + 3 * LIMIT;
    }

    @ParameterizedTest(name = "{0}")
    @MethodSource({"randomScenarios", "directedScenarios"})
    void historiesPassTheOracles(Scenario scenario) {
        Map<Integer, Set<String>> errorsBySeed = new LinkedHashMap<>();
        int copiesUsed = 0;
        for (int seed = 0; seed < SEEDS; seed++) {
            World world = World.simulate(scenario, seed);
            copiesUsed += world.copiesUsed;
            if (!world.errors.isEmpty()) {
                errorsBySeed.put(seed, world.errors);
            }
        }
        assertEquals(Map.of(), errorsBySeed, scenario.toString());
        assertTrue(copiesUsed > 0 || !scenario.hasCopies || scenario.hasFaults);
    }

    @Test
    @EnabledIfSystemProperty(named = "regfast.seeds", matches = "[0-9]{3,}")
    void aCrashAmong300() {
        assertEquals(Set.of(), World.simulate(oneCrash().founders(300), 0).errors);
    }

    @Test
    void tooManyUsedKeysCostOnlyTheOldestReset() {
        SimulatedMember member = World.simulate(new Scenario("idle").founders(1), 0).holder(0);
        Holding holding = member.machine.holding;
        Ranges recent = Ranges.of(1L << 63, -1);
        holding.forget(recent);
        holding.reset(recent, Reason.CRASH);
        member.used =
                Ranges.of(LongStream.range(0, Holding.MAX_USED).mapToObj(i -> 2 * i).toList());
        holding.noteUses();
        assertEquals(2, holding.labels.spans().size());
        assertEquals(recent, member.tracked);
    }

    @Test
    void theLeastIdFoundsAGroupAndTheLastMemberMayLeave() {
        World world = World.simulate(new Scenario("idle").founders(2), 0);
        for (SimulatedMember member : world.members) {
            assertEquals("0", member.machine.status.progress());
            assertEquals(
                    member.name.id().equals(world.ids.get(0)), member.machine.status.received == 0);
        }
        world.scenario.hasFaults(); // the state ends with the group
        for (SimulatedMember member : world.members) {
            member.leave();
            world.run(LIMIT);
            assertEquals(State.LEFT, member.lease.state());
            assertEquals(0, member.machine.status.stats().failed());
        }
    }
}
