// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.World.HOP;
import static regfast.internal.exclusive.World.KEYS;
import static regfast.internal.exclusive.World.LIMIT;
import static regfast.internal.exclusive.World.position;

import java.util.BitSet;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Consumer;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.World.Listing;
import regfast.internal.ring.Placement;

/** The host of a machine in a {@link World}, with a counter for each key. */
final class SimulatedMember implements Host {
    final Name name;
    final Machine machine;
    final int[] counts = new int[KEYS];
    final boolean[] wasReset = new boolean[KEYS]; // moves with the count
    final int[] requests = new int[KEYS];
    boolean isDead;
    boolean isIdle; // it is neither joining, nor leaving, nor changing its points
    long pausedUntil;

    private final World world;
    private final Set<Outgoing> aborted = new HashSet<>();
    private Listing listing = new Listing(this, Peer.State.RUNNING, true, Listing.OUT, Listing.OUT);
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
    }

    Peer peer(Peer.State state, boolean isJoining) {
        return new Peer(name, name.toString(), state, true, isJoining, true);
    }

    void join() {
        observe(world.registry);
        if (!machine.isFounded()) {
            world.store(listing);
        }
        world.when(this, machine::isFounded, () -> change(0, () -> isIdle = true));
    }

    /** Takes a shape, and half of the time waits for first copies before. */
    void change(int shape, Runnable then) {
        isIdle = false;
        Listing old = world.registry.get(name.id());
        boolean replaces = old != null && old.member() != this;
        long deadline = world.now + (replaces || world.random.nextBoolean() ? 0 : LIMIT / 5);
        if (deadline > world.now) {
            store(new Listing(this, Peer.State.RUNNING, listing.joining(), listing.shape(), shape));
        }
        world.when(
                this,
                () -> world.now >= deadline || (isListed() && machine.hasCopies()),
                () -> {
                    store(new Listing(this, Peer.State.RUNNING, false, shape, shape));
                    then.run();
                });
    }

    private boolean isListed() {
        return listing.equals(copy.get(name.id()));
    }

    void leave() {
        change(Listing.OUT, () -> world.after(50 * HOP, this, this::deregister));
    }

    private void deregister() {
        world.when(
                this,
                () -> !machine.isInRing() && machine.canLeave(),
                () -> {
                    machine.leave();
                    isDead = true;
                    world.store(ended(Peer.State.LEFT));
                });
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
        return new Listing(this, state, false, Listing.OUT, Listing.OUT);
    }

    private void store(Listing next) {
        listing = next;
        world.store(next);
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

    void step() {
        long due = machine.step(world.now);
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
