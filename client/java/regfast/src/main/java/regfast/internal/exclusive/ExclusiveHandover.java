// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.ERROR;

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
import regfast.internal.exclusive.rules.Reply;
import regfast.internal.exclusive.rules.View;
import regfast.internal.handover.Listed;
import regfast.internal.handover.MemberLog;
import regfast.internal.lease.Lease;
import regfast.internal.lifecycle.Group;
import regfast.internal.lifecycle.Lifecycle;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.watch.GroupWatch;

/** Runs the exclusive handover of a member, whose lifecycle joins and leaves for it. */
public final class ExclusiveHandover {

    /** Steps are periodic, because no event says that the watch is no longer current. */
    private static final Duration MAX_STEP_INTERVAL = Duration.ofSeconds(1);

    private final Lease lease;
    private final GroupWatch watch;
    private final MemberLog log;
    private final Listed listed;
    private final MachineHost host;
    private final Inbox inbox;
    private final Views views;
    private final TaskSupervisor tasks;
    private final Runnable closeRegistration;
    private Task following;

    // The last snapshot and its summary belong to the task that follows the watch.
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
        host = new MachineHost(service, lease, watch.threads());
        inbox = new Inbox(service, host);
        views = new Views(log);
        tasks = new TaskSupervisor(host.gate(), log);
    }

    public void start() {
        host.startTimers();
        watch.listen(host::wake);
        following = watch.threads().submit(() -> Errors.repeat(this::follow));
    }

    /** Shows the watch to the machine, takes a step, and waits until the next one is due. */
    private boolean follow() throws InterruptedException {
        if (host.isBroken()) {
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
        String refusalText = refusal.map(Throwable::getMessage).orElse(null);
        boolean isUnknown = latest == null && watch.isNotSynchronized();
        long delay = host.step(view, new Group(copy, isUnknown, refusalText));
        refusal.ifPresent(e -> lease.explainDelay("the exclusive handover must read the group", e));
        lease.changed();
        inbox.expire();
        host.awaitStep(Math.min(delay, MAX_STEP_INTERVAL.toNanos()));
        return true;
    }

    /** Returns an empty string while the address still lacks its host. */
    private String ownAddress() {
        String address = lease.wanted().address();
        return HostPort.parse(address).orElseThrow().isUnspecified() ? "" : address;
    }

    /** Reports that the member's health has changed, or that it has begun to leave. */
    public void wake() {
        host.wake();
    }

    /** Also closes the lifecycle, whose outcome then says whether keys were left behind. */
    public void close() {
        following.stop();
        host.report();
        lease.report(Lifecycle::close);
        inbox.close();
        host.close();
    }

    /** Returns whether the member serves exactly the keys that it owns, and none are moving. */
    public boolean isSettled() {
        return host.apply(machine -> machine.status().isSettled());
    }

    /** Returns whether the current thread installs, drops or resets keys. */
    public boolean isCallingStore() {
        return host.isCallingStore();
    }

    public boolean holds(byte[] key) {
        return host.holds(key);
    }

    /** The future may complete under a lock, so no user code may depend on it directly. */
    public CompletableFuture<Admission> acquire(byte[] key, boolean isStream) {
        return host.acquire(key, isStream ? Gate.Use.STREAM : Gate.Use.REQUEST);
    }

    /** Runs a task whenever its key is served, and returns when the registration has ended. */
    public void run(String key, KeyTask task) throws InterruptedException {
        tasks.supervise(key, task);
    }

    public Reply receive(InputStream message) {
        return inbox.receive(message);
    }

    /** Reads an HTTP body. It blocks only until a message with entries has proved the secret. */
    public CompletableFuture<Reply> receiveBody(InputStream body) {
        return inbox.receiveBody(body, watch.threads().callbacks());
    }

    public HandoverStats stats() {
        HandoverStats stats = host.apply(machine -> machine.status().stats());
        return new HandoverStats(
                stats.sent(),
                stats.received(),
                stats.failed(),
                stats.resets(),
                stats.refused(),
                stats.conflicts(),
                stats.messagesFailed(),
                tasks.failureCount(),
                host.timersFailed());
    }

    public Optional<String> whyNotReady() {
        if (host.isBroken()) {
            return Optional.of("an error has broken its handover; restart it");
        }
        return host.apply(machine -> machine.status().whyNotReady());
    }

    /** Returns why a member that has left has lost state, if it has. */
    public Optional<String> loss() {
        return host.loss();
    }
}
