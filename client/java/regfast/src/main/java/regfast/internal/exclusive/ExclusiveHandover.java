// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.ERROR;
import static java.lang.System.Logger.Level.WARNING;

import java.io.InputStream;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import regfast.Admission;
import regfast.ClusterState;
import regfast.HandoverStats;
import regfast.KeyTask;
import regfast.RegfastException;
import regfast.Service;
import regfast.internal.Errors;
import regfast.internal.HostPort;
import regfast.internal.Task;
import regfast.internal.handover.Listed;
import regfast.internal.handover.MemberLog;
import regfast.internal.lease.Lease;
import regfast.internal.lifecycle.Group;
import regfast.internal.lifecycle.Lifecycle;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.watch.GroupWatch;

/** Runs the exclusive handover of a member, whose lifecycle joins and leaves for it. */
public final class ExclusiveHandover {

    /** A copy stops being current without an event. */
    private static final Duration MAX_STEP_INTERVAL = Duration.ofSeconds(1);

    private final Lease lease;
    private final GroupWatch watch;
    private final MemberLog log;
    private final Listed listed;
    private final Keeper keeper;
    private final Inbox inbox;
    private final Views views;
    private final Runnable closeRegistration;
    private Task following;

    // The last snapshot and its summary belong to that task.
    private GroupSnapshot snapshot;
    private Group.Copy copy = Group.Copy.NONE;

    /**
     * Creates a handover, which does nothing yet.
     *
     * @param closeRegistration is run in the pool after an error has broken the handover
     */
    public ExclusiveHandover(
            Service service, Lease lease, GroupWatch watch, Runnable closeRegistration) {
        this.closeRegistration = closeRegistration;
        this.lease = lease;
        this.watch = watch;
        log = new MemberLog(service);
        listed = new Listed(service, lease.instance());
        keeper = new Keeper(service, lease, watch.threads());
        inbox = new Inbox(service, keeper);
        views = new Views(log);
    }

    public void start() {
        if (log.service().exclusive().orElseThrow().secrets().get(0).isEmpty()) {
            log.log(
                    WARNING,
                    "the exclusive handover has no secret, so whoever reaches this member can read"
                            + " and replace its state; call Exclusive.Builder.secret");
        }
        watch.listen(keeper::wake);
        following = watch.threads().submit(() -> Errors.repeat(this::follow));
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
        View view = latest == null ? null : views.of(latest, isCurrent, ownAddress());
        if (latest != null && latest != snapshot) {
            copy = listed.describe(latest);
            snapshot = latest;
        }
        Optional<RegfastException> refusal = watch.error().filter(Errors::isRefusal);
        String obstacle = refusal.map(Throwable::getMessage).orElse(null);
        boolean isUnknown = latest == null && watch.isNotSynchronized();
        long delay = keeper.step(view, new Group(copy, isUnknown, obstacle));
        refusal.ifPresent(e -> lease.explainDelay("the exclusive handover must read the group", e));
        lease.changed();
        inbox.expire();
        keeper.awaitStep(Math.min(delay, MAX_STEP_INTERVAL.toNanos()));
        return true;
    }

    /** Is empty until a missing host has been filled in. */
    private String ownAddress() {
        String address = lease.wanted().address();
        return HostPort.parse(address).orElseThrow().isUnspecified() ? "" : address;
    }

    /** Reports that the member's health has changed, or that it has begun to leave. */
    public void wake() {
        keeper.wake();
    }

    /** Also closes the lifecycle, whose outcome then says whether keys were left behind. */
    public void close() {
        following.stop();
        keeper.report();
        lease.report(Lifecycle::close);
        inbox.close();
        keeper.close();
    }

    /** Returns whether the member holds exactly the keys that it owns, and none are moving. */
    public boolean isSettled() {
        return keeper.apply(machine -> machine.status.isSettled());
    }

    /** Returns whether the current thread installs, drops or resets keys. */
    public boolean isCallingStore() {
        return keeper.isCallingStore();
    }

    public boolean holds(byte[] key) {
        return keeper.holds(key);
    }

    /** The future may complete under a lock, so no user code may depend on it directly. */
    public CompletableFuture<Admission> acquire(byte[] key, boolean isStream) {
        return keeper.acquire(key, isStream ? Gate.Use.STREAM : Gate.Use.REQUEST);
    }

    /** Runs a task whenever its key is held, and returns when the registration has ended. */
    public void run(String key, KeyTask task) throws InterruptedException {
        TaskRun.repeat(keeper.gate(), key, task);
    }

    public Reply receive(InputStream message) {
        return inbox.receive(message);
    }

    /** Reads an HTTP body. It blocks only until a message with entries has proved the secret. */
    public CompletableFuture<Reply> receiveBody(InputStream body) {
        return inbox.receiveBody(body, watch.threads().callbacks());
    }

    public HandoverStats stats() {
        return keeper.apply(machine -> machine.status.stats());
    }

    public Optional<String> whyNotReady() {
        if (keeper.isBroken()) {
            return Optional.of("an error has broken its handover; restart it");
        }
        return keeper.apply(machine -> machine.status.whyNotReady());
    }

    /** Returns why a member that has left has lost state, if it has. */
    public Optional<String> loss() {
        return keeper.loss();
    }
}
