// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.PriorityQueue;
import java.util.Random;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import regfast.internal.exclusive.Listing.State;
import regfast.internal.exclusive.Listing.Version;
import regfast.internal.lifecycle.Fields;

/** One history of a simulated group, with its clock and its events. */
final class World {
    static final long SECOND = TimeUnit.SECONDS.toNanos(1);
    static final long HOP = SECOND / 50; // the mean delay of a message
    static final long LIMIT = 10 * SECOND;
    static final long DRAIN_DELAY = SECOND;
    static final long TTL = 3 * LIMIT;
    static final long FOREVER = 3600 * SECOND;
    static final int KEYS = 8;
    static final int NO_KEY = -1;

    private static final int SPARE_IDS = 8; // besides those of the founders

    private record Task(long at, long number, Runnable action) {}

    private final PriorityQueue<Task> queue =
            new PriorityQueue<>(Comparator.comparingLong(Task::at).thenComparingLong(Task::number));
    private final List<List<String>> ranks = new ArrayList<>(); // of the ids, by key
    private long counter;
    private long faultsEnd; // of those that end by themselves

    final Scenario scenario;
    final Random random;
    final int batchBudget;
    final Registries registries = new Registries(this);
    final Oracle oracle = new Oracle(this);
    final Watcher operator; // never fails
    final List<String> ids = new ArrayList<>();
    final List<SimulatedMember> members = new ArrayList<>();
    final SimulatedMember[] awaitedAt = new SimulatedMember[KEYS];
    final Set<String> errors = new TreeSet<>();
    long now;
    long busyUntil;
    long repairAt = FOREVER; // the end of the faults, and of the requests
    int copiesUsed;

    long transferTime;
    long questionDelay;
    int badKey = NO_KEY;
    int hugeKey = NO_KEY;
    int busyKey = NO_KEY;
    boolean hasOneVictim;

    private World(Scenario scenario, long seed) {
        this.scenario = scenario;
        random = new Random(new SplittableRandom(seed).nextLong());
        batchBudget = seed % 2 == 0 ? 0 : 2 * Batches.ENTRY_COST * Batches.MIN_DIVISOR;
        operator = new Watcher(this);
    }

    static World simulate(Scenario scenario, long seed) {
        World world = new World(scenario, seed);
        world.found();
        world.disturb();
        world.repair();
        world.oracle.judge();
        return world;
    }

    static long positionOf(int key) {
        return ((long) key << 61) | ((long) key << 32);
    }

    static Ranges pointOf(int key) {
        return Ranges.of(positionOf(key), positionOf(key));
    }

    long next() {
        return ++counter;
    }

    long between(long low, long high) {
        return random.nextLong(low, high);
    }

    boolean oneIn(int count) {
        return random.nextInt(count) == 0;
    }

    <T> T pick(List<T> items) {
        return items.get(random.nextInt(items.size()));
    }

    long delay() {
        return (oneIn(20) ? 6 : 1) * between(HOP / 5, HOP * 7 / 5);
    }

    boolean fails(int percent) {
        return now < repairAt && random.nextInt(100) < percent;
    }

    boolean hasTrouble() {
        return fails(scenario.trouble);
    }

    /** Returns the end of a fault that begins now. */
    long endOfFault(long duration) {
        faultsEnd = Math.max(faultsEnd, now + duration);
        return now + duration;
    }

    void after(long wait, Runnable action) {
        queue.add(new Task(now + Math.max(wait, 0), next(), action));
    }

    void check(boolean isRight, String error) {
        if (!isRight) {
            errors.add(error);
        }
    }

    List<SimulatedMember> living() {
        return members.stream().filter(member -> !member.isDead).toList();
    }

    List<SimulatedMember> holding(int key) {
        return members.stream().filter(member -> !member.isDead && member.holds(key)).toList();
    }

    SimulatedMember holder(int key) {
        return holding(key).get(0);
    }

    /** Ranks the members in a fixed order for each key, apart from pins and disabled points. */
    SimulatedMember owner(Registries.Table table, int key, boolean isNext) {
        SimulatedMember enabled = null;
        SimulatedMember disabled = null;
        String pinned = table.pins().get(key);
        for (String id : ranks.get(key)) {
            Registries.Lease lease = table.listed().get(id);
            if (lease == null || lease.state() != State.RUNNING || !lease.isHealthy()) {
                continue;
            }
            int next = isNext ? lease.weights().next() : Fields.NONE;
            int weight = next == Fields.NONE ? lease.weights().weight() : next;
            if (weight == 0 || table.isDrained(id)) {
                continue;
            }
            if (id.equals(pinned)) {
                return lease.member();
            }
            if (((weight - 1) & (1 << key)) == 0) {
                enabled = Objects.requireNonNullElse(enabled, lease.member());
            } else {
                disabled = Objects.requireNonNullElse(disabled, lease.member());
            }
        }
        return enabled != null ? enabled : disabled;
    }

    SimulatedMember start(String id) {
        Version version = scenario.hasOldMembers && oneIn(2) ? Version.V1 : Version.V2;
        return start(id, version, id + ":" + next());
    }

    SimulatedMember start(String id, Version version, String address) {
        SimulatedMember member = new SimulatedMember(this, new Name(id, next()), version, address);
        members.add(member);
        member.startWatching();
        return member;
    }

    private boolean isRunning(String id) {
        return living().stream().anyMatch(member -> member.name.id().equals(id));
    }

    void join(String id) {
        if (!isRunning(id)) {
            start(id);
        }
    }

    private void happen(String event) {
        String id = pick(ids);
        switch (event) {
            case "join" -> join(id);
            case "canary" -> {
                // A replaced instance that is cut off counts as failed.
                if (!isRunning(id) || scenario.hasFaults || scenario.trouble == 0) {
                    start(id).breakDown();
                }
            }
            case "pin" -> registries.pin(random.nextInt(KEYS), ids.get(random.nextInt(6)));
            case "outage" -> {
                registries.outageEnd = endOfFault(between(LIMIT, 4 * LIMIT));
                registries.watchers.forEach(Watcher::disconnect);
                strike("leave");
            }
            default -> strike(event);
        }
    }

    /** The first id keeps the ring from becoming empty. */
    private void strike(String event) {
        List<SimulatedMember> idle = new ArrayList<>(living());
        idle.removeIf(member -> !member.isIdle());
        if (List.of("leave", "restart", "drain", "crash").contains(event)) {
            idle.removeIf(member -> member.name.id().equals(ids.get(0)));
        }
        if (!idle.isEmpty()) {
            pick(idle).suffer(event);
        }
    }

    private void script(int done) {
        if (done == scenario.count) {
            repairAt = Math.max(now + scenario.lasts, faultsEnd) + LIMIT / 2;
            return;
        }
        happen(pick(scenario.events));
        long wait =
                scenario.gap != 0
                        ? between(0, scenario.gap)
                        : pick(List.of(HOP / 2, 2 * HOP, 5 * HOP, 20 * HOP));
        if (done == scenario.count / 2 && scenario.middle != null) {
            happen(scenario.middle);
        }
        after(Math.max(wait, registries.outageEnd - now), () -> script(done + 1));
    }

    void run(long duration) {
        long end = now + duration;
        while (!queue.isEmpty() && queue.element().at <= end) {
            Task task = queue.remove();
            now = task.at;
            task.action.run();
        }
        now = end;
    }

    /** Waits until the group has been at rest for a second, so that no change is on its way. */
    private void settle() {
        long end = now + 20 * LIMIT;
        long unsettledAt = now;
        while (now <= Math.min(end, unsettledAt + SECOND)) {
            run(SECOND / 2);
            if (!oracle.isSettled()) {
                unsettledAt = now;
            }
        }
    }

    /** Starts the first members and the clients, and waits until each key has a write. */
    private void found() {
        for (int i = 0; i < scenario.founders + SPARE_IDS; i++) {
            ids.add("m" + (1000 + i));
        }
        for (String id : ids.subList(0, scenario.founders)) {
            after(between(0, 10 * HOP), () -> start(id));
        }
        for (int key = 0; key < KEYS; key++) {
            ranks.add(new ArrayList<>(ids));
            Collections.shuffle(ranks.get(key), random);
            SimulatedClient client = new SimulatedClient(this, key);
            client.startWatching();
            client.writeLater();
        }
        settle();
        IntStream.range(0, KEYS).forEach(key -> holder(key).serve(key, 0));
        settle();
    }

    private void disturb() {
        busyUntil = now + LIMIT / 2;
        scenario.prepare.accept(this);
        if (scenario.downtime != 0) {
            oracle.watchAvailability();
        }
        script(0);
        while (now < repairAt) {
            run(SECOND / 2);
        }
    }

    private void repair() {
        badKey = NO_KEY;
        hugeKey = NO_KEY;
        transferTime = 0;
        questionDelay = 0;
        for (SimulatedMember member : living()) {
            member.repair();
            registries.drain(member.name.id(), false);
        }
        settle();
    }
}
