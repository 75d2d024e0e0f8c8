// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static regfast.internal.exclusive.World.HOP;
import static regfast.internal.exclusive.World.KEYS;
import static regfast.internal.exclusive.World.LIMIT;
import static regfast.internal.exclusive.World.position;

import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Consumer;
import regfast.Exclusive.Reason;
import regfast.RegfastException;
import regfast.internal.exclusive.World.Listing;
import regfast.internal.lifecycle.Fields;
import regfast.internal.lifecycle.Group;
import regfast.internal.lifecycle.Lifecycle;
import regfast.internal.lifecycle.Options;
import regfast.internal.ring.Placement;

/**
 * The host of a machine in a {@link World}, with a counter for each key. Its lifecycle carries a
 * shape as a weight that is greater by one, so that OUT is the weight 0.
 */
final class SimulatedMember implements Host {
    private static final long DRAIN_DELAY = 50 * HOP;

    final Name name;
    final Machine machine;
    final int[] counts = new int[KEYS];
    final boolean[] wasReset = new boolean[KEYS]; // moves with the count
    final int[] requests = new int[KEYS];
    boolean isDead;
    long pausedUntil;

    private final World world;
    private final Set<Outgoing> aborted = new HashSet<>();
    private final Lifecycle life;
    private Group group = Group.UNREAD;
    private Listing listing;
    private Map<String, Listing> copy = Map.of();
    private List<SimulatedMember> owners = List.of();
    private Arcs ring = Arcs.EMPTY;
    private KeySet held = new KeySet(Placement.V2, Ranges.NONE);
    private BitSet noted;
    private boolean isUpdating;
    private long wakeAt;

    SimulatedMember(World world, Name name) {
        this.world = world;
        this.name = name;
        machine = new Machine(this, "group", name, LIMIT);
        boolean hasFirstCopies = world.random.nextBoolean();
        life = new Lifecycle(new Options(1, true, hasFirstCopies, LIMIT, 0, false));
    }

    Peer peer(Peer.State state, boolean isJoining) {
        return new Peer(name, name.toString(), state, true, isJoining, true);
    }

    void join() {
        observe(world.registry);
    }

    /** Returns whether it is neither joining, nor leaving, nor changing its points. */
    boolean isIdle() {
        return life.phase() == Lifecycle.Phase.SERVING;
    }

    void change(int shape) {
        life.setWeight(shape + 1, true);
        step();
    }

    /** Also asks for a weight during the drain. */
    void leave() {
        life.leave(DRAIN_DELAY, 0);
        step();
        world.after(
                world.random.nextLong(DRAIN_DELAY),
                this,
                () -> assertThrows(RegfastException.class, () -> change(0)));
    }

    private void deregister() {
        boolean hasCrashed = life.outcome() == Lifecycle.Outcome.CRASHED;
        if (hasCrashed && !world.hasFaults) {
            world.errors.add("a member has left with keys");
        }
        machine.leave();
        isDead = true;
        world.store(ended(hasCrashed ? Peer.State.FAILED : Peer.State.LEFT));
    }

    void crash() {
        isDead = true;
        world.after(2 * HOP, null, () -> world.store(ended(Peer.State.FAILED)));
    }

    /** Pauses for longer than the lease lasts. */
    void freeze() {
        pausedUntil = world.now + 2 * LIMIT;
        world.after(LIMIT, null, () -> world.store(ended(Peer.State.FAILED)));
        world.after(LIMIT, this, () -> world.store(listing));
    }

    private Listing ended(Peer.State state) {
        return new Listing(this, state, false, Listing.OUT, Listing.NONE);
    }

    /** Writes the lifecycle's fields if they have changed. */
    private void publish() {
        Fields.Weights weights = life.fields().weights();
        boolean isJoining = life.fields().status().equals(Fields.JOINING);
        Listing next =
                new Listing(
                        this,
                        Peer.State.RUNNING,
                        isJoining,
                        weights.weight() - 1,
                        weights.next() - 1);
        if (next.equals(listing)) {
            return;
        }
        listing = next;
        world.store(next);
        world.after(
                world.delay(),
                this,
                () -> {
                    life.stored(weights, world.registry.get(name.id()).member() != this);
                    step();
                });
    }

    void update() {
        Map<String, Listing> sent = world.registry;
        if (!isUpdating && !sent.equals(copy)) {
            isUpdating = true;
            world.after(
                    world.delay(),
                    this,
                    () -> {
                        isUpdating = false;
                        observe(sent);
                        update();
                    });
        }
    }

    private void observe(Map<String, Listing> next) {
        copy = next;
        group = new Group(describeCopy(), false, null);
        if (!owners.equals(world.owners(copy, false))) {
            owners = world.owners(copy, false);
            ring = World.arcs(owners);
        }
        Map<String, Peer> peers = new TreeMap<>();
        copy.forEach((id, l) -> peers.put(id, l.member().peer(l.state(), l.joining())));
        machine.observe(
                world.now, new View(true, peers, ring, World.arcs(world.owners(copy, true))));
        step();
    }

    private Group.Copy describeCopy() {
        Group.Entry self = Group.Entry.UNLISTED;
        boolean hasTwin = false;
        List<Group.Entry> others = new ArrayList<>();
        for (Listing listed : copy.values()) {
            var entry =
                    new Group.Entry(true, listed.shape() != Listing.OUT, false, listed.next() + 1);
            if (listed.member() == this) {
                self = entry;
            } else if (listed.member().name.id().equals(name.id())) {
                hasTwin = listed.state() == Peer.State.RUNNING;
            } else {
                others.add(entry);
            }
        }
        return new Group.Copy(1, Group.USUAL_WEIGHT, self, hasTwin, others);
    }

    void step() {
        long transfersDue = machine.step(world.now);
        life.observe(group, machine.transfers(group));
        long due = Math.min(transfersDue, life.step(world.now));
        if (life.phase() == Lifecycle.Phase.LEFT) {
            deregister();
            return;
        }
        publish();
        if (due < wakeAt || wakeAt <= world.now) {
            wakeAt = due;
            world.after(
                    due - world.now,
                    this,
                    () -> {
                        if (wakeAt == due) {
                            step();
                        }
                    });
        }
    }

    boolean holds(int key) {
        return held.contains(position(key));
    }

    /** Takes a while, and writes at its end. */
    void serve(int key) {
        requests[key]++;
        world.after(2 * world.delay(), this, () -> finish(key));
    }

    void finish(int key) {
        counts[key]++;
        world.acknowledged[key]++;
        if (noted != null) {
            noted.set(KeySet.bitOf(position(key)));
        }
        requests[key]--;
        if (!holds(key)) {
            step();
        }
    }

    @Override
    public void hold(KeySet keys) {
        held = keys;
    }

    @Override
    public Ranges busy(Ranges keys) {
        Ranges.Builder busy = new Ranges.Builder();
        for (int key = 0; key < KEYS; key++) {
            if (requests[key] > 0 && keys.contains(position(key))) {
                busy.add(position(key), position(key));
            }
        }
        return busy.build();
    }

    @Override
    public void note(boolean isOn) {
        noted = isOn ? new BitSet() : null;
    }

    @Override
    public BitSet noted() {
        return (BitSet) noted.clone();
    }

    @Override
    public void clear(Cleanup cleanup) {
        world.after(world.delay() / 4, this, () -> drop(cleanup));
    }

    private void drop(Cleanup cleanup) {
        boolean isLoss = cleanup.reason != null && cleanup.reason != Reason.NEW_GROUP;
        world.resets += isLoss ? 1 : 0;
        for (int key = 0; key < KEYS; key++) {
            if (cleanup.keys.contains(position(key))) {
                if (holds(key) || requests[key] > 0) {
                    world.errors.add("a key is dropped while it is served");
                }
                counts[key] = 0;
                wasReset[key] = isLoss;
            }
        }
        machine.cleared(cleanup);
        step();
    }

    @Override
    public void gave(Peer receiver, Ranges keys, String problem) {}

    @Override
    public void abort(Outgoing message) {
        aborted.add(message);
    }

    /** Packs a little later. The message may be late, break off, or lose its reply. */
    @Override
    public void send(Outgoing message) {
        Consumer<Reply> replied =
                reply -> {
                    machine.replied(world.now, message, reply);
                    step();
                };
        world.after(25 * HOP, this, () -> replied.accept(Reply.RETRY));
        world.after(world.delay() / 4, this, () -> pack(message, replied));
    }

    private void pack(Outgoing message, Consumer<Reply> replied) {
        boolean breaks = aborted.contains(message) || world.hasTrouble();
        Delivery delivery =
                new Delivery(
                        message.ticket,
                        counts.clone(),
                        wasReset.clone(),
                        breaks ? world.random.nextInt(KEYS + 1) : -1,
                        reply -> {
                            if (!world.hasTrouble()) {
                                world.after(world.delay(), this, () -> replied.accept(reply));
                            }
                        });
        long latency = world.delay() + (world.hasTrouble() ? 30 * HOP : 0);
        for (SimulatedMember receiver : world.members) {
            if (receiver.name.equals(message.ticket.receiver())) {
                world.after(latency, receiver, () -> receiver.receive(delivery));
            }
        }
    }

    @SuppressWarnings("ArrayRecordComponent")
    private record Delivery(
            Ticket ticket, int[] counts, boolean[] wasReset, int breaksAt, Consumer<Reply> reply) {}

    private void receive(Delivery delivery) {
        Arrival arrival = machine.begin(world.now, delivery.ticket());
        step();
        if (arrival.reply != null) {
            delivery.reply().accept(arrival.reply);
        } else {
            world.when(this, arrival::isReady, () -> install(delivery, arrival, 0));
        }
    }

    private void install(Delivery delivery, Arrival arrival, int key) {
        if (key == KEYS || key == delivery.breaksAt()) {
            Reply reply = machine.end(world.now, arrival, key != delivery.breaksAt());
            step();
            world.copiesUsed += reply == Reply.OK && delivery.ticket().copy() != 0 ? 1 : 0;
            delivery.reply().accept(reply);
            return;
        }
        if (delivery.ticket().keys().contains(position(key)) && arrival.wants(position(key))) {
            counts[key] += delivery.counts()[key]; // shows old entries that have not been dropped
            wasReset[key] = delivery.wasReset()[key];
        }
        world.after(world.delay() / KEYS, this, () -> install(delivery, arrival, key + 1));
    }
}
