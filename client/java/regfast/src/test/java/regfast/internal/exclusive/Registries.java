// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.World.KEYS;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import regfast.internal.exclusive.Listing.State;
import regfast.internal.lifecycle.Fields;

/** The three registries of a simulation, which pass their writes on with a delay. */
final class Registries {
    static final int COUNT = 3;

    /** A weight above 0 stands for a shape: one less has a bit for each disabled point. */
    record Lease(
            SimulatedMember member,
            State state,
            boolean isJoining,
            boolean isHealthy,
            Fields.Weights weights) {
        Lease asFailed() {
            return new Lease(member, State.FAILED, isJoining, isHealthy, weights);
        }

        /** Reports whether a registry lists this instance of an id instead of another one. */
        boolean hides(Lease other) {
            if ((state == State.RUNNING) != (other.state == State.RUNNING)) {
                return state == State.RUNNING;
            }
            if (isHealthy != other.isHealthy) {
                return isHealthy;
            }
            return member.name.instance() > other.member.name.instance();
        }
    }

    /** One version of what a registry lists. It never changes. */
    record Table(
            Map<String, Lease> listed, Map<String, Boolean> drains, Map<Integer, String> pins) {
        static final Table EMPTY = new Table(Map.of(), Map.of(), Map.of());

        Table withLease(Lease lease) {
            return new Table(with(listed, lease.member.name.id(), lease), drains, pins);
        }

        Table withDrain(String id, boolean isOn) {
            return new Table(listed, with(drains, id, isOn), pins);
        }

        Table withPin(int key, String id) {
            return new Table(listed, drains, with(pins, key, id));
        }

        boolean isDrained(String id) {
            return drains.getOrDefault(id, false);
        }

        boolean lists(SimulatedMember member) {
            Lease lease = listed.get(member.name.id());
            return lease != null && lease.member == member;
        }

        private static <K, V> Map<K, V> with(Map<K, V> map, K key, V value) {
            Map<K, V> changed = new HashMap<>(map);
            changed.put(key, value);
            return changed;
        }
    }

    static final class Registry {
        private final Map<Object, Long> stamps = new HashMap<>();
        private final Map<Name, Lease> leases = new HashMap<>(); // including the standbys
        Table table = Table.EMPTY;

        private Table withLease(Lease lease) {
            leases.put(lease.member.name, lease);
            Lease listed = lease;
            for (Lease other : leases.values()) {
                if (other.member.name.id().equals(lease.member.name.id()) && other.hides(listed)) {
                    listed = other;
                }
            }
            return table.withLease(listed);
        }
    }

    private record Update(Object subject, long stamp, Function<Registry, Table> change) {}

    private final World world;
    private final List<Registry> all = Stream.generate(Registry::new).limit(COUNT).toList();
    final List<Watcher> watchers = new ArrayList<>();
    long outageEnd;

    Registries(World world) {
        this.world = world;
    }

    Registry any() {
        return world.pick(all);
    }

    Table table() {
        return all.get(0).table;
    }

    void drain(String id, boolean isOn) {
        store(new Update(id, world.next(), r -> r.table.withDrain(id, isOn)), null, null);
    }

    void pin(int key, String id) {
        store(new Update(key, world.next(), r -> r.table.withPin(key, id)), null, null);
    }

    void pinAll(SimulatedMember member) {
        IntStream.range(0, KEYS).forEach(key -> pin(key, member.name.id()));
    }

    /** A writer, unless it is null, gets a reply with its registry's table. */
    void store(Lease lease, Watcher writer, Consumer<Table> reply) {
        store(new Update(lease.member.name, world.next(), r -> r.withLease(lease)), writer, reply);
    }

    private void store(Update update, Watcher writer, Consumer<Table> reply) {
        Registry first = writer == null ? any() : writer.registry;
        long start = Math.max(outageEnd, writer == null ? 0 : writer.cutEnd);
        world.after(
                Math.max(start - world.now, 0) + world.delay(),
                () -> {
                    apply(first, update);
                    Table table = first.table;
                    if (writer != null) {
                        writer.after(world.delay(), () -> reply.accept(table));
                    }
                    all.forEach(other -> world.after(world.delay(), () -> apply(other, update)));
                });
    }

    private void apply(Registry registry, Update update) {
        if (update.stamp > registry.stamps.getOrDefault(update.subject, 0L)) {
            registry.stamps.put(update.subject, update.stamp);
            registry.table = update.change.apply(registry);
            watchers.forEach(Watcher::update);
        }
    }
}
