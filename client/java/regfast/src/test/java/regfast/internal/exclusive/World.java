// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.PriorityQueue;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.BooleanSupplier;
import java.util.stream.IntStream;
import regfast.internal.ring.Placement;

/**
 * A simulated group with a virtual clock: a registry, members whose watches lag and skip versions,
 * and clients that write to a few keys. One seed always gives the same history.
 */
final class World {
    static final int KEYS = 8;
    static final long HOP = 20_000_000; // the mean delay of a message
    static final long LIMIT = 500 * HOP;

    /** A member as the registry has it. The shapes are bitmaps of disabled points, or OUT. */
    record Listing(SimulatedMember member, Peer.State state, boolean joining, int shape, int next) {
        static final int OUT = -1;
        static final int NONE = -2; // no next shape is announced
    }

    private record Event(long time, long number, SimulatedMember actor, Runnable action) {}

    final Random random;
    final List<SimulatedMember> members = new ArrayList<>();
    final Set<String> errors = new TreeSet<>();
    final int[] acknowledged = new int[KEYS];

    /** The listings by id. Each change makes a new map. */
    Map<String, Listing> registry = Map.of();

    long now;
    boolean losesMessages;
    boolean hasFaults;
    int resets;
    int copiesUsed;

    private final PriorityQueue<Event> events =
            new PriorityQueue<>(Comparator.comparing(Event::time).thenComparing(Event::number));
    private final List<List<Character>> preferences = new ArrayList<>();
    private long counter;

    World(long seed) {
        random = new Random(seed);
        for (int key = 0; key < KEYS; key++) {
            List<Character> ids = new ArrayList<>(List.of('a', 'b', 'c', 'd', 'e', 'f'));
            Collections.shuffle(ids, random);
            preferences.add(ids);
        }
    }

    static long position(int key) {
        return (long) key << 61 | (long) key << 32;
    }

    long delay() {
        return (random.nextInt(20) == 0 ? 6 : 1) * random.nextLong(HOP / 5, HOP * 7 / 5);
    }

    boolean hasTrouble() {
        return losesMessages && random.nextInt(15) == 0;
    }

    /** Runs an action later, unless its actor is dead by then. It waits while that is paused. */
    void after(long delay, SimulatedMember actor, Runnable action) {
        events.add(new Event(now + delay, counter++, actor, action));
    }

    void when(SimulatedMember actor, BooleanSupplier condition, Runnable action) {
        if (condition.getAsBoolean()) {
            action.run();
        } else {
            after(HOP / 2, actor, () -> when(actor, condition, action));
        }
    }

    void run(long duration) {
        long end = now + duration;
        while (!events.isEmpty() && events.peek().time() <= end) {
            Event event = events.remove();
            now = event.time();
            SimulatedMember actor = event.actor();
            if (actor == null || (!actor.isDead && actor.pausedUntil <= now)) {
                event.action().run();
            } else if (!actor.isDead) {
                after(actor.pausedUntil - now + delay(), actor, event.action());
            }
        }
        now = end;
    }

    SimulatedMember start(String id) {
        SimulatedMember member = new SimulatedMember(this, new Name(id, ++counter));
        members.add(member);
        member.join();
        return member;
    }

    /** Of two instances with one id, the registry lists the newer one. */
    void store(Listing listing) {
        Name name = listing.member().name;
        Listing old = registry.get(name.id());
        if (old == null || old.member().name.instance() <= name.instance()) {
            Map<String, Listing> next = new TreeMap<>(registry);
            next.put(name.id(), listing);
            registry = next;
            members.forEach(SimulatedMember::update);
        }
    }

    /** Returns the first member in the key's order, preferably one without a disabled point. */
    SimulatedMember owner(Map<String, Listing> copy, int key, boolean isNext) {
        SimulatedMember fallback = null;
        for (char id : preferences.get(key)) {
            Listing listing = copy.get(String.valueOf(id));
            if (listing == null || listing.state() != Peer.State.RUNNING) {
                continue;
            }
            int shape = isNext && listing.next() != Listing.NONE ? listing.next() : listing.shape();
            if ((shape >> key & 1) == 0) {
                return listing.member();
            }
            if (shape != Listing.OUT && fallback == null) {
                fallback = listing.member();
            }
        }
        return fallback;
    }

    List<SimulatedMember> owners(Map<String, Listing> copy, boolean isNext) {
        return IntStream.range(0, KEYS).mapToObj(key -> owner(copy, key, isNext)).toList();
    }

    static Arcs arcs(List<SimulatedMember> owners) {
        if (owners.get(0) == null) {
            return Arcs.EMPTY;
        }
        List<SimulatedMember> distinct = owners.stream().distinct().toList();
        long[] lasts = new long[KEYS];
        Arrays.setAll(lasts, key -> ((key + 1L) << 61) - 1);
        return new Arcs(
                Placement.V2,
                distinct.stream().map(m -> m.peer(Peer.State.RUNNING, false)).toList(),
                lasts,
                owners.stream().mapToInt(distinct::indexOf).toArray());
    }

    List<SimulatedMember> holding(int key) {
        return members.stream().filter(member -> !member.isDead && member.holds(key)).toList();
    }

    /** Keeps writing to a key, at any member that admits the request. */
    void write(int key, long until) {
        if (now >= until) {
            return;
        }
        List<SimulatedMember> holding = holding(key);
        if (holding.size() > 1 && !hasFaults) {
            errors.add("two members hold a key");
        }
        holding.stream().filter(m -> m.pausedUntil <= now).forEach(member -> member.serve(key));
        // Most keys are written rarely, so that their first copies stay valid.
        after(random.nextLong(key % 4 == 0 ? 4 * HOP : 100 * HOP), null, () -> write(key, until));
    }

    /** Checks the state after everything has ended. */
    void judge() {
        for (int key = 0; key < KEYS; key++) {
            SimulatedMember owner = owner(registry, key, false);
            if (!holding(key).equals(Collections.singletonList(owner))) {
                errors.add("the group has not settled");
            } else if (owner.counts[key] != acknowledged[key] && !owner.wasReset[key]) {
                errors.add("the count is wrong, and no reset has reported that");
            }
            for (SimulatedMember member : members) {
                if (!member.isDead && !member.holds(key) && member.counts[key] != 0) {
                    errors.add("entries are left behind");
                }
            }
        }
        if (resets > 0 && !hasFaults) {
            errors.add("keys were reset without a fault");
        }
    }
}
