// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.ERROR;
import static java.lang.System.Logger.Level.WARNING;

import java.io.InputStream;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import regfast.Admission;
import regfast.ClusterState;
import regfast.HandoverStats;
import regfast.Member;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Service;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.Task;
import regfast.internal.handover.Listed;
import regfast.internal.handover.MemberLog;
import regfast.internal.lease.Fields;
import regfast.internal.lease.Lease;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.watch.GroupWatch;

/** Joins, changes the weight of, and removes a member with the exclusive handover. */
public final class ExclusiveHandover {
    public static final String METADATA_KEY = "exclusive-handover";

    /** The value of the metadata until the first weight. No other value is longer. */
    public static final String JOINING = "joining";

    private static final Duration PROGRESS_INTERVAL = Duration.ofSeconds(1);

    private final Service service;
    private final Lease lease;
    private final GroupWatch watch;
    private final MemberLog log;
    private final Listed listed;
    private final Keeper keeper;
    private final Inbox inbox;
    private final Views views;
    private final Runnable releaseLease;
    private final Runnable closeRegistration;
    private List<Task> tasks = List.of();

    /** The copy that the machine knows, or null. It is written with the keeper's monitor held. */
    private volatile GroupSnapshot snapshot;

    /** A registry that has just started does not know the group. */
    private volatile boolean isGroupUnknown;

    private volatile boolean isStarting = true;

    // These are guarded by this object's monitor, which precedes all other locks.
    private boolean isJoining = true;
    private int firstWeight;
    private Deadline nextProgress = Deadline.now();

    /**
     * Keeps the lease's first request back until the group has been read.
     *
     * @param closeRegistration is run in the pool after an error has broken the handover
     */
    public ExclusiveHandover(
            Service service, Lease lease, GroupWatch watch, Runnable closeRegistration) {
        this.closeRegistration = closeRegistration;
        this.service = service;
        this.lease = lease;
        this.watch = watch;
        log = new MemberLog(service);
        listed = new Listed(service, lease.instance());
        keeper = new Keeper(service, lease.instance(), watch.threads());
        inbox = new Inbox(service, keeper, watch.threads());
        views = new Views(log);
        firstWeight = service.weight().orElse(Fields.UNSET);
        releaseLease = lease.defer();
        lease.update(fields -> fields.withWeights(0, Fields.UNSET).withPair(METADATA_KEY, JOINING));
    }

    public void start() {
        watch.listen(keeper::wake);
        tasks =
                List.of(
                        watch.threads().submit(() -> Errors.repeat(this::follow)),
                        watch.threads().submit(() -> Errors.repeat(this::join)));
    }

    /** Shows the watch to the machine, takes a step, and waits until the next one is due. */
    private boolean follow() throws InterruptedException {
        if (keeper.isBroken()) {
            watch.threads().callbacks().execute(closeRegistration);
            log.log(ERROR, "ends as crashed, because an error has broken its handover; restart it");
            return false;
        }
        boolean wasCurrent = watch.state() == ClusterState.CURRENT;
        GroupSnapshot latest = watch.current();
        boolean isCurrent = wasCurrent && watch.state() == ClusterState.CURRENT;
        View view = latest == null ? null : views.of(latest, isCurrent);
        if (latest == null) {
            watch.error().filter(Errors::isRefusal).ifPresent(this::explainDelay);
        }
        boolean isUnknown = latest == null && watch.isNotSynchronized();
        long delay;
        synchronized (keeper) {
            if (isUnknown) {
                keeper.run(Machine::expectReturns);
                isGroupUnknown = true;
            }
            snapshot = latest != null ? latest : snapshot;
            delay = keeper.step(view);
        }
        publishProgress();
        keeper.awaitStep(Math.min(delay, PROGRESS_INTERVAL.toNanos()));
        return true;
    }

    private void explainDelay(RegfastException refusal) {
        String text = "the exclusive handover must read the group: " + refusal.getMessage();
        lease.explainDelay(new RegfastException(refusal.code(), text, refusal));
    }

    private synchronized void publishProgress() {
        if (isJoining || !nextProgress.hasPassed()) {
            return;
        }
        String progress = keeper.apply(Machine::progress);
        if (!progress.equals(lease.wanted().metadata().get(METADATA_KEY))) {
            nextProgress = Deadline.after(PROGRESS_INTERVAL);
            lease.update(fields -> fields.withPair(METADATA_KEY, progress));
        }
    }

    /** Reads the group, and takes the first weight once the group is founded. */
    private boolean join() throws InterruptedException {
        if (!keeper.await(machine -> snapshot != null || isGroupUnknown, Deadline.never())) {
            return false;
        }
        if (!keeper.apply(Machine::isFounded)) {
            releaseLease.run();
        } else if (wantsCopies()) {
            releaseLease.run();
            lease.await(lease::isReady, Deadline.never());
            announce(listed.firstWeight(snapshot));
        }
        if (keeper.await(Machine::isFounded, Deadline.never())) {
            takeFirstWeight();
        }
        return false;
    }

    private synchronized void takeFirstWeight() {
        String progress = keeper.apply(Machine::progress);
        lease.update(
                f -> f.withWeights(firstWeight, Fields.UNSET).withPair(METADATA_KEY, progress));
        nextProgress = Deadline.after(PROGRESS_INTERVAL);
        isJoining = false;
        isStarting = false;
        releaseLease.run();
        lease.changed();
    }

    /** Is false beside another running instance with this id, since only one of them is listed. */
    private boolean wantsCopies() {
        GroupSnapshot group = snapshot;
        boolean hasTwin =
                group.member(service.id())
                        .filter(member -> Views.peer(member).isRunning() && !listed.isSelf(member))
                        .isPresent();
        return service.exclusive().orElseThrow().firstCopy()
                && !hasTwin
                && listed.countOthers(group, Member::inRing) > 0;
    }

    /** Waits for the first copies of a change of the weight. */
    private void announce(int weight) throws InterruptedException {
        lease.update(fields -> fields.withWeights(fields.weight(), weight));
        isStarting = false;
        lease.changed();
        Deadline deadline = Deadline.after(service.handoverTimeout());
        if (!keeper.await(machine -> hasCopies(machine, weight), deadline)
                && deadline.hasPassed()) {
            log.log(
                    WARNING,
                    "the first copies are incomplete, so keys pause for their whole transfers");
        }
    }

    private boolean hasCopies(Machine machine, int weight) {
        return !wantsCopies()
                || listed.isDrained(snapshot)
                || (listed.announces(snapshot, weight) && machine.hasCopies());
    }

    /** Returns whether the member is still joining, and will then take this weight instead. */
    private synchronized boolean deferWeight(int weight) {
        firstWeight = weight;
        return isJoining;
    }

    public void setWeight(int weight) throws InterruptedException {
        if (deferWeight(weight)) {
            return;
        }
        if (lease.isReady() && wantsCopies()) {
            announce(weight);
        }
        lease.update(fields -> fields.withWeights(weight, Fields.UNSET));
    }

    /** Hands over all keys. Returns the error if that has taken too long, or null. */
    public RegfastException drain() throws InterruptedException {
        if (deferWeight(0)) {
            return null;
        }
        setWeight(0);
        Duration timeout = service.drainDelay().plus(service.handoverTimeout().multipliedBy(2));
        Deadline deadline = Deadline.after(timeout);
        if (keeper.await(machine -> !machine.isInRing(), deadline)) {
            keeper.await(
                    machine -> false, Deadline.after(service.drainDelay()).orEarlier(deadline));
        }
        if (keeper.await(this::tryToLeave, deadline)) {
            return null;
        }
        return new RegfastException(
                Code.UNAVAILABLE, "the member has left without handing over all keys; see its log");
    }

    /** Leaves in the same step as the check, before another offer can be accepted. */
    private boolean tryToLeave(Machine machine) {
        if (machine.isInRing() || !machine.canLeave()) {
            return false;
        }
        if (!machine.isEmpty()) {
            log.log(WARNING, "no other member is in the ring, so the state of its keys is lost");
        }
        machine.leave();
        return true;
    }

    /** Returns whether no keys counted any more. Otherwise the member must leave as crashed. */
    public boolean close() {
        tasks.forEach(Task::stop);
        inbox.close();
        return keeper.close();
    }

    /** Returns whether the member has neither announced nor taken its first weight. */
    public boolean isStarting() {
        return isStarting;
    }

    /** Returns whether the member holds exactly the keys that it owns, and none are moving. */
    public boolean isSettled() {
        return keeper.apply(Machine::isSettled);
    }

    public boolean holds(byte[] key) {
        return keeper.holds(key);
    }

    /** The future may complete under a lock, so no user code may depend on it directly. */
    public CompletableFuture<Admission> acquire(byte[] key, boolean isStream) {
        return keeper.acquire(key, isStream);
    }

    public Reply receive(InputStream message) {
        return inbox.receive(message);
    }

    public HandoverStats stats() {
        return keeper.stats(inbox.refused());
    }
}
