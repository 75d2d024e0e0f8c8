// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static regfast.internal.exclusive.World.DRAIN_DELAY;
import static regfast.internal.exclusive.World.FOREVER;
import static regfast.internal.exclusive.World.HOP;
import static regfast.internal.exclusive.World.KEYS;
import static regfast.internal.exclusive.World.LIMIT;
import static regfast.internal.exclusive.World.TTL;
import static regfast.internal.exclusive.World.pointOf;
import static regfast.internal.exclusive.World.positionOf;

import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.IntPredicate;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import regfast.Exclusive.Reason;
import regfast.RegfastException;
import regfast.internal.exclusive.Listing.State;
import regfast.internal.exclusive.Listing.Version;
import regfast.internal.exclusive.Registries.Lease;
import regfast.internal.lifecycle.Fields;
import regfast.internal.lifecycle.Group;
import regfast.internal.lifecycle.Lifecycle;
import regfast.internal.lifecycle.Options;
import regfast.internal.ring.Placement;

/** The host of a machine, with its lifecycle, its faults, and a service that appends to entries. */
final class SimulatedMember extends Watcher implements Host {
    final Name name;
    final String address;
    final Machine machine;
    final Lifecycle life;
    final Oracle.Write[] entries = new Oracle.Write[KEYS];
    final long[] lacksSince = new long[KEYS];
    final Set<Outgoing> aborted = new HashSet<>();
    final Map<Name, Long> cutLinks = new HashMap<>(); // until when it does not reach others
    Lease lease;
    Ranges tracked = Ranges.NONE;
    Ranges used = Ranges.NONE;
    boolean isBroken; // it can install nothing
    boolean wasFailed;
    long blockedEnd; // until then its cleanups hang
    long isolatedEnd; // until then it reaches only the registries

    private final Version version; // one of version 1 sees all others as of that version too
    private final long skew; // of its wall clock
    private final int[] requests = new int[KEYS];
    private Ranges admitted = Ranges.NONE;
    private BitSet noted;
    private Group group;
    private List<Listing> owners = List.of();
    private int lasting = Fields.NONE; // an announcement that is never taken
    private boolean isReplacing; // it is one of two instances with its id
    private boolean isCanary; // it is broken, or isolated from its start
    private long wakeAt;

    SimulatedMember(World world, Name name, Version version, String address) {
        super(world);
        this.name = name;
        this.version = version;
        this.address = address;
        skew = world.between(0, TimeUnit.HOURS.toNanos(1));
        long nonce = world.random.nextLong();
        machine =
                new Machine(
                        this,
                        new Machine.Options(
                                "group", name, LIMIT, nonce, world.batchBudget, false, false));
        life = new Lifecycle(new Options(1, true, world.scenario.hasCopies, LIMIT, 0, false));
    }

    boolean isServing() {
        return life.phase() == Lifecycle.Phase.SERVING;
    }

    boolean isIdle() {
        return isServing() && !isReplacing && Math.max(pauseEnd, cutEnd) <= world.now - HOP;
    }

    boolean isReady() {
        return machine.status.whyNotReady().isEmpty();
    }

    boolean holds(int key) {
        return admitted.contains(positionOf(key));
    }

    boolean keeps(int key) {
        return machine.holding.kept.plus(machine.receiving.arriving()).contains(positionOf(key));
    }

    void breakDown() {
        isCanary = true;
        isBroken = world.oneIn(2);
        isolatedEnd = isBroken ? 0 : FOREVER;
    }

    /** First checks a canary, unless other faults may have kept it from getting entries. */
    void repair() {
        if (isCanary && world.scenario.downtime != 0) {
            world.check(
                    !isReady() && !life.fields().problem().isEmpty(),
                    "a canary does not report its fault");
        }
        isBroken = false;
        isolatedEnd = 0;
        write(); // a renewal tells a standby that it is listed by now
    }

    /** Writes the lifecycle's fields if they have changed. */
    private void publish() {
        Fields fields = life.fields();
        int next = fields.weights().next() == Fields.NONE ? lasting : fields.weights().next();
        State state = life.phase() == Lifecycle.Phase.LEFT ? end() : State.RUNNING;
        Lease wanted =
                new Lease(
                        this,
                        state,
                        fields.status().equals(Fields.JOINING),
                        fields.health().isHealthy(),
                        new Fields.Weights(fields.weights().weight(), next, 0));
        if (!wanted.equals(lease)) {
            lease = wanted;
            write();
        }
    }

    private State end() {
        boolean hasFaults = world.scenario.hasFaults;
        boolean hasCrashed = life.outcome() == Lifecycle.Outcome.CRASHED;
        world.check(!hasCrashed || hasFaults, "a member has left with keys");
        boolean hadOnlyCopy = world.oracle.kill(this);
        boolean isLast = machine.leaving.isLast();
        world.check(
                machine.leaving.leave() || !hadOnlyCopy || (isLast && hasFaults),
                "leaving has hidden a loss");
        return hasCrashed ? State.FAILED : State.LEFT;
    }

    private void write() {
        Fields.Weights weights = life.fields().weights();
        world.registries.store(
                lease,
                this,
                reply -> {
                    life.stored(weights, !reply.lists(this));
                    step();
                });
    }

    private int randomWeight() {
        return 1 + world.random.nextInt(1 << KEYS);
    }

    private void changePoints() {
        lasting = Fields.NONE;
        life.setWeight(randomWeight(), true);
        step();
    }

    /** Also asks for a weight during the drain. */
    void leave() {
        lasting = Fields.NONE;
        life.leave(DRAIN_DELAY, 0);
        step();
        after(
                world.between(0, DRAIN_DELAY),
                () -> assertThrows(RegfastException.class, this::changePoints));
    }

    void suffer(String event) {
        switch (event) {
            case "drain" -> world.registries.drain(name.id(), !world.oneIn(3));
            case "points" -> changePoints();
            case "announce" -> {
                lasting = world.oneIn(2) ? 0 : randomWeight();
                step();
            }
            case "failover" -> {
                registry = world.registries.any(); // its copy may go backwards
                update();
            }
            case "replace", "rollback" -> replace(event.equals("rollback"));
            case "restart" -> {
                world.operator.when(() -> isDead, () -> world.join(name.id()));
                leave();
            }
            case "leave" -> leave();
            case "pause" -> pauseEnd = world.endOfFault(LIMIT / 2);
            case "lag" -> lagEnd = world.endOfFault(world.between(0, 3 * LIMIT));
            case "link" -> cutLink(world.pick(world.members), world.between(0, 4 * LIMIT));
            case "isolate" -> isolatedEnd = world.endOfFault(world.between(0, 3 * LIMIT));
            case "crash" -> crash(world.oneIn(2) ? 2 * HOP : TTL);
            case "hang" -> hang(world.between(LIMIT, 6 * LIMIT));
            case "cut" -> cutOff(world.between(LIMIT, 6 * LIMIT));
            case "partition" -> {
                suffer("cut");
                isolatedEnd = cutEnd;
            }
            default -> throw new IllegalArgumentException("unknown event " + event);
        }
    }

    /** Starts another instance with this id, and stops one of the two when that is listed. */
    private void replace(boolean isRolledBack) {
        SimulatedMember successor = world.start(name.id());
        isReplacing = true;
        successor.isReplacing = true;
        SimulatedMember leaver = isRolledBack ? successor : this;
        SimulatedMember stayer = isRolledBack ? this : successor;
        long wait = isRolledBack ? world.between(0, LIMIT / 5) : 0;
        world.operator.when(() -> table.lists(successor), () -> leaver.after(wait, leaver::leave));
        world.operator.when(() -> leaver.isDead, () -> stayer.isReplacing = false);
    }

    void crash(long noticedAfter) {
        world.oracle.kill(this);
        world.endOfFault(noticedAfter);
        expire(noticedAfter, FOREVER);
    }

    void hang(long duration) {
        pauseEnd = world.endOfFault(duration);
        expire(TTL, duration);
    }

    void cutLink(SimulatedMember to, long duration) {
        cutLinks.put(to.name, world.endOfFault(duration));
    }

    /** Cuts the member off from the registries. */
    void cutOff(long duration) {
        cutEnd = world.endOfFault(duration);
        disconnect();
        expire(TTL, duration);
    }

    /** Shows the member a ring in which one member owns all keys. */
    void pretend(SimulatedMember owner) {
        for (int key = 0; key < KEYS; key++) {
            table = table.withPin(key, owner.name.id());
        }
        observe();
    }

    /** Lists the member as failed from one time until another. */
    private void expire(long from, long until) {
        if (from < until) {
            world.after(from, this::fail);
            after(until, this::write);
        }
    }

    private void fail() {
        wasFailed = true;
        world.registries.store(lease.asFailed(), null, null);
    }

    private Listing listing(
            SimulatedMember other, State state, boolean isJoining, boolean isHealthy) {
        return new Listing(
                other.name,
                other.address,
                state,
                version == Version.V1 ? version : other.version,
                isJoining,
                isHealthy);
    }

    /** Returns the owner of each key, or none. */
    private List<Listing> owners(boolean isNext) {
        return IntStream.range(0, KEYS)
                .mapToObj(key -> world.owner(table, key, isNext))
                .filter(Objects::nonNull)
                .map(owner -> listing(owner, State.RUNNING, false, false))
                .toList();
    }

    private static Arcs ring(List<Listing> owners) {
        List<Listing> members = owners.stream().distinct().toList();
        long[] lasts = LongStream.rangeClosed(1, owners.size()).map(n -> (n << 61) - 1).toArray();
        int[] indexes = owners.stream().mapToInt(members::indexOf).toArray();
        return new Arcs(Placement.V2, members, lasts, indexes);
    }

    @Override
    void observe() {
        List<Lease> leases =
                world.ids.stream().map(table.listed()::get).filter(Objects::nonNull).toList();
        Map<String, Listing> members = new LinkedHashMap<>();
        boolean isAnnounced = false;
        for (Lease each : leases) {
            members.put(
                    each.member().name.id(),
                    listing(each.member(), each.state(), each.isJoining(), each.isHealthy()));
            isAnnounced |= each.state() == State.RUNNING && each.weights().next() != Fields.NONE;
        }
        List<Listing> before = owners;
        owners = owners(false);
        Arcs ring = owners.equals(before) ? machine.view.ring() : ring(owners);
        Arcs next = isAnnounced ? ring(owners(true)) : Arcs.EMPTY;
        group = summarize(leases);
        machine.observe(world.now, new View(isCurrent, address, members, ring, next));
        step();
    }

    private Group summarize(List<Lease> leases) {
        Group.Entry self = Group.Entry.UNLISTED;
        boolean hasTwin = false;
        List<Group.Entry> others = new ArrayList<>();
        for (Lease each : leases) {
            String id = each.member().name.id();
            boolean isRunning = each.state() == State.RUNNING;
            boolean inRing = isRunning && !table.isDrained(id) && each.weights().weight() > 0;
            Group.Entry entry =
                    new Group.Entry(
                            each.isHealthy(), inRing, table.isDrained(id), each.weights().next());
            if (each.member() == this) {
                self = entry;
            } else if (id.equals(name.id())) {
                hasTwin = isRunning;
            } else {
                others.add(entry);
            }
        }
        return new Group(new Group.Copy(1, 1, self, hasTwin, others), false, null);
    }

    void step() {
        Ranges before = machine.holding.held;
        long due = machine.step(world.now);
        for (int key = 0; key < KEYS; key++) {
            long position = positionOf(key);
            if (machine.holding.held.contains(position) && !before.contains(position)) {
                world.oracle.checkReset(this, key);
            }
            if (holds(key) || !machine.owned.contains(position)) {
                lacksSince[key] = world.now;
            }
        }
        life.observe(group, machine.status.transfers(group));
        due = Math.min(due, life.step(world.now));
        if (machine.leaving.follow(world.now, life.isHealthy(), life.isHandingOver())) {
            due = world.now;
        }
        publish();
        if (due < wakeAt || wakeAt <= world.now) {
            wakeAt(due);
        }
    }

    private void wakeAt(long time) {
        wakeAt = time;
        after(
                time - world.now,
                () -> {
                    if (wakeAt == time) {
                        step();
                    }
                });
    }

    /** Takes a while, and writes at its end. */
    void serve(int key, long duration) {
        world.oracle.checkRequest(key);
        requests[key]++;
        after(duration, () -> finish(key));
    }

    private void finish(int key) {
        entries[key] = world.oracle.write(this, key);
        used = used.plus(tracked.intersect(pointOf(key)));
        if (noted != null) {
            noted.set(KeySet.bitOf(positionOf(key)));
        }
        requests[key]--;
        if (!holds(key)) {
            step();
        }
    }

    private static Ranges keysWhere(IntPredicate matches) {
        return Ranges.of(
                IntStream.range(0, KEYS).filter(matches).mapToObj(World::positionOf).toList());
    }

    @Override
    public void admit(KeySet keys) {
        admitted = keys.ranges();
    }

    @Override
    public Ranges busy(Ranges keys) {
        return keysWhere(key -> requests[key] > 0).intersect(keys);
    }

    @Override
    public Ranges awaited() {
        return keysWhere(key -> world.awaitedAt[key] == this);
    }

    @Override
    public Optional<Size> stored() {
        return Optional.empty();
    }

    @Override
    public void track(Ranges keys) {
        tracked = keys;
    }

    @Override
    public Ranges used() {
        Ranges collected = used;
        used = Ranges.NONE;
        return collected;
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
    public void send(Outgoing message) {
        new SimulatedMessage(this, message).send();
    }

    @Override
    public void abort(Outgoing message) {
        aborted.add(message);
    }

    @Override
    public void clear(Cleanup cleanup) {
        boolean isUsual = cleanup.reason == null || cleanup.reason == Reason.NEW_GROUP;
        // A transfer without entries leaves no spares.
        boolean isHarmless =
                cleanup.reason == Reason.CONFLICT
                        || !cleanup.ranges().overlaps(keysWhere(key -> true));
        boolean isExcused = world.scenario.mayConflict && isHarmless;
        world.check(
                isUsual || isExcused || world.scenario.hasFaults, "a needless reset or conflict");
        after(Math.max(blockedEnd - world.now, world.delay() / 4), () -> clean(cleanup));
    }

    private void clean(Cleanup cleanup) {
        for (int key = 0; key < KEYS; key++) {
            if (!cleanup.keys.contains(positionOf(key))) {
                continue;
            }
            world.check(!holds(key) && requests[key] == 0, "a key is dropped while it is served");
            if (cleanup.reason != Reason.CONFLICT) {
                entries[key] = null;
            }
            if (cleanup.reason != null) {
                world.oracle.noteReport(key);
            }
        }
        machine.holding.cleared(cleanup);
        step();
    }

    @Override
    public void log(Event event, Peer peer, Ranges keys) {}

    @Override
    public long clock() {
        return TimeUnit.NANOSECONDS.toMicros(world.now + skew);
    }
}
