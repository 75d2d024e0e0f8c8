// SPDX-License-Identifier: MIT
package regfast.internal.lease;

import static java.lang.System.Logger.Level.WARNING;

import java.io.InputStream;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import regfast.Accept;
import regfast.Admission;
import regfast.Client;
import regfast.Exclusive;
import regfast.HandoverStats;
import regfast.KeyTask;
import regfast.Member;
import regfast.MemberName;
import regfast.Ownership;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Registration;
import regfast.Service;
import regfast.Subscription;
import regfast.Tracker;
import regfast.internal.Checks;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.Task;
import regfast.internal.Threads;
import regfast.internal.exclusive.ExclusiveHandover;
import regfast.internal.exclusive.rules.Reply;
import regfast.internal.handover.Admissions;
import regfast.internal.handover.Ownerships;
import regfast.internal.handover.WarmHandover;
import regfast.internal.lifecycle.Fields;
import regfast.internal.lifecycle.Lifecycle;
import regfast.internal.lifecycle.Lifecycle.Outcome;
import regfast.internal.lifecycle.Lifecycle.Phase;
import regfast.internal.load.LoadReporter;
import regfast.internal.net.Cluster;
import regfast.internal.net.Credentials;
import regfast.internal.watch.GroupWatch;
import regfast.internal.watch.Watches;

/** Implements {@link Registration}: connects a lease with the parts that change it. */
public final class LeasedRegistration implements Registration {
    /** A step of the user's that may wait. */
    private interface Step {
        void run() throws InterruptedException;
    }

    /** The open registrations of all clients in this process, each with its {@link MemberName}. */
    private static final Map<LeasedRegistration, String> OPEN = new ConcurrentHashMap<>();

    private final Client client;
    private final Watches watches;
    private final Threads threads;
    private final Service service;
    private final Consumer<LeasedRegistration> onClose;
    private final Lease lease;
    private final OwnAddress address;
    private final Renewer renewer;
    private final SlowStart slowStart; // null if it is off
    private final LoadReporter load;
    private WarmHandover warm; // null if it is off
    private ExclusiveHandover exclusive; // null if it is off
    private final List<Task> tasks = new ArrayList<>();

    private final AtomicBoolean isClosing = new AtomicBoolean();
    private final CompletableFuture<Optional<RegfastException>> closed = new CompletableFuture<>();
    private CompletableFuture<Void> lastChange = CompletableFuture.completedFuture(null);
    private volatile GroupWatch watch;
    private volatile boolean hasThrownLoss;

    public LeasedRegistration(
            Client client,
            Cluster cluster,
            Watches watches,
            Service service,
            Consumer<LeasedRegistration> onClose) {
        service.exclusive().ifPresent(options -> checkSecrets(options, cluster.credentials()));
        this.client = client;
        this.watches = watches;
        this.threads = cluster.threads();
        this.service = service;
        this.onClose = onClose;
        this.lease = new Lease(service, threads);
        this.address = new OwnAddress(service.address(), cluster.registries(), lease);
        this.renewer = new Renewer(cluster, service, lease, address);
        this.slowStart =
                service.slowStart().isZero() ? null : new SlowStart(service, lease, watches);
        this.load = new LoadReporter(service, lease, threads, this::watch, this::isTransferring);
    }

    private boolean isTransferring() {
        return exclusive != null && !exclusive.isSettled();
    }

    private static void checkSecrets(Exclusive options, Credentials credentials) {
        if (options.secrets().getFirst().isEmpty()) {
            throw new IllegalArgumentException(
                    "exclusive: the secret is empty; pass the same 16 or more random bytes to"
                            + " Exclusive.Builder.secret on all members. To join a running group"
                            + " that has no secret, pass \"none\" to secret and those bytes to"
                            + " secondSecret");
        }
        boolean isSecured = credentials.usesTls() || !credentials.token().isEmpty();
        if (isSecured && options.secrets().contains(Exclusive.NO_SECRET)) {
            throw new IllegalArgumentException(
                    "exclusive: a secret is \"none\", but the cluster is secured; give all members"
                            + " of the group the same random string");
        }
    }

    /** Starts the threads. It is called once, before any other method. */
    public void start() {
        if (service.handover().isPresent()) {
            warm = new WarmHandover(service, lease, watch());
            warm.start();
        } else if (service.exclusive().isPresent()) {
            startExclusive();
        }
        if (slowStart != null) {
            tasks.add(threads.submit(slowStart));
        }
        tasks.add(threads.submit(address::awaitServer));
        OPEN.put(this, MemberName.of(this));
        var _ = closed.thenRun(() -> OPEN.remove(this));
        renewer.start(load::inherit);
    }

    /** Returns whether an open registration of this process has this {@link MemberName}. */
    public static boolean isOpen(String name) {
        return OPEN.containsValue(name);
    }

    private void startExclusive() {
        try {
            exclusive = new ExclusiveHandover(service, lease, watch(), this::end);
        } catch (IllegalArgumentException unusableMap) {
            closeWatch();
            throw unusableMap;
        }
        exclusive.start();
    }

    @Override
    public Service service() {
        return service;
    }

    @Override
    public String address() {
        return lease.wanted().address();
    }

    @Override
    public CompletableFuture<Void> registered() {
        return lease.when(lease::isRegistered);
    }

    @Override
    public Optional<RegfastException> error() {
        return Optional.ofNullable(lease.errorOrRefusal());
    }

    @Override
    public Subscription onChange(Runnable listener) {
        AtomicReference<Code> reported = new AtomicReference<>(errorCode());
        return lease.onChange(() -> {
            Code code = errorCode();
            if (reported.getAndSet(code) != code) {
                listener.run();
            }
        });
    }

    private Code errorCode() {
        return error().map(RegfastException::code).orElse(null);
    }

    @Override
    public GroupWatch watch() {
        GroupWatch open = watch;
        return open != null ? open : openWatch();
    }

    private synchronized GroupWatch openWatch() {
        if (watch == null && isClosing.get()) {
            throw Errors.closed("registration");
        }
        if (watch == null) {
            watch = watches.open(client, service.group()).own();
        }
        return watch;
    }

    @Override
    public Optional<Member> member() {
        if (isClosing.get()) {
            return Optional.empty();
        }
        return watch().snapshot()
                .flatMap(snapshot -> snapshot.member(service.id()))
                .filter(member -> member.address().equals(address()));
    }

    @Override
    public Ownership ownership(byte[] key) {
        Ownership byId = watch().ownership(service.id(), key);
        if (exclusive != null) {
            return new Ownership(byId.owner(), exclusive.holds(key));
        }
        return new Ownership(byId.owner(), byId.mine() && byId.owner().address().equals(address()));
    }

    @Override
    public Admission acquire(byte[] key, Accept... accept) {
        return Admissions.await(acquireAsync(key, false, accept));
    }

    @Override
    public CompletableFuture<Admission> acquireAsync(
            byte[] key, boolean isStream, Accept... accept) {
        if (exclusive != null) {
            return Ownerships.byHeldKeys(this, exclusive, key, isStream, List.of(accept));
        }
        if (isClosing.get()) {
            return CompletableFuture.failedFuture(Errors.closed("registration"));
        }
        return Ownerships.byRing(this, key, isStream, List.of(accept));
    }

    @Override
    public void run(String key, KeyTask task) throws InterruptedException {
        if (exclusive == null) {
            throw new IllegalStateException(
                    "run needs the exclusive handover; set Service.Builder.exclusive to"
                            + " Exclusive.builder().build(), which needs no store");
        }
        exclusive.run(key, task);
        throw error().filter(e -> e.code() == Code.DELETED)
                .orElseGet(() -> Errors.closed("registration"));
    }

    @Override
    public String receive(InputStream message) {
        return (exclusive == null ? Reply.GONE : exclusive.receive(message)).word();
    }

    /** Is {@link ExclusiveHandover#receiveBody} of an exclusive member. */
    public CompletableFuture<Reply> receiveBody(InputStream body) {
        return exclusive.receiveBody(body);
    }

    @Override
    public Optional<RegfastException> readinessError() {
        if (exclusive == null) {
            throw new IllegalStateException(
                    "readinessError needs a member with the exclusive handover; use error");
        }
        String suffix = error().map(e -> " (" + e.getMessage() + ")").orElse("");
        return exclusive
                .whyNotReady()
                .map(reason -> "the member is not ready: " + reason + suffix)
                .map(text -> new RegfastException(Code.NOT_READY, text));
    }

    @Override
    public HandoverStats handoverStats() {
        return exclusive == null ? new HandoverStats(0, 0, 0, 0, 0) : exclusive.stats();
    }

    @Override
    public void handoverReceived(String id) {
        if (warm != null) {
            warm.received(id);
        }
    }

    @Override
    public Tracker track() {
        return watch().track(service.id(), this::isSelf);
    }

    private boolean isSelf(Member member) {
        return member.id().equals(service.id()) && member.instance() == lease.instance();
    }

    @Override
    public void served(byte[] key, int cost) {
        load.served(key, cost);
    }

    @Override
    public void served(String key, int cost) {
        load.served(key, cost);
    }

    @Override
    public void setHealthy() {
        if (!lease.ask(Lifecycle::isHealthy)) {
            address.forgetServer();
        }
        setHealth(Fields.Health.PASSING);
    }

    @Override
    public void setUnhealthy(String output, boolean timedOut) {
        int failure = timedOut ? Fields.Health.TIMEOUT : Fields.Health.ERROR;
        setHealth(new Fields.Health(false, failure, Errors.cleanText(output)));
    }

    private void setHealth(Fields.Health health) {
        lease.report(life -> {
            if (slowStart != null && health.isHealthy() != life.isHealthy()) {
                slowStart.changeHealth(health.isHealthy());
            }
            life.setHealth(health);
        });
        wakeHandover();
    }

    private void wakeHandover() {
        if (exclusive != null) {
            exclusive.wake();
        }
    }

    @Override
    public synchronized CompletableFuture<Void> setWeight(int weight) {
        Checks.range("weight", weight, 0, 65535);
        lastChange = runAfter(lastChange, () -> changeWeight(weight));
        return threads.inPool(lastChange);
    }

    private void changeWeight(int weight) throws InterruptedException {
        lease.report(life -> life.setWeight(weight, true));
        lease.await(
                () -> lease.ask(life -> life.phase() != Phase.ANNOUNCING || life.isRefused()),
                Deadline.never());
        CompletableFuture<Void> stored = lease.when(() -> lease.hasStored(weight));
        Errors.await(threads.limit(stored, client.timeout(), () -> notStored(weight)));
    }

    private RegfastException notStored(int weight) {
        return new RegfastException(
                Code.UNAVAILABLE,
                "no registry has stored the weight " + weight + " yet; it is still being sent",
                lease.error());
    }

    @Override
    public CompletableFuture<Void> shutdown() {
        lease.report(
                life -> life.leave(service.drainDelay().toNanos(), client.timeout().toNanos()));
        wakeHandover();
        return runAfter(CompletableFuture.completedFuture(null), this::closeAfterLeaving);
    }

    private void closeAfterLeaving() throws InterruptedException {
        try {
            lease.await(lease::hasLeft, Deadline.never());
        } finally {
            end();
            onClose.accept(this);
        }
        RegfastException failure = closed.join().orElse(null);
        Outcome outcome = lease.ask(Lifecycle::outcome);
        Optional<RegfastException> loss = loss();
        if (loss.isPresent()) {
            throw loss.get();
        }
        if (failure != null && failure.code() != Code.CLOSED) {
            throw failure;
        }
        if (outcome == Outcome.UNCONFIRMED) {
            String text = "the member has left, but no registry has confirmed its drain in time";
            throw new RegfastException(Code.UNAVAILABLE, text);
        }
    }

    /** Runs a step in the pool, once another has ended in any way. */
    private CompletableFuture<Void> runAfter(CompletableFuture<Void> earlier, Step step) {
        CompletableFuture<Void> result =
                earlier.handleAsync(
                        (value, earlierError) -> {
                            try {
                                step.run();
                                return null;
                            } catch (InterruptedException e) {
                                Thread.currentThread().interrupt();
                                throw Errors.closed("client");
                            }
                        },
                        threads.callbacks());
        return threads.inPool(result);
    }

    @Override
    public void close() {
        checkMayWait();
        if (hasThrownLoss) {
            return;
        }
        try {
            shutdown().join();
        } catch (CompletionException e) {
            // A loss is thrown below. After a failure of the registries, the lease expires.
            if (!(e.getCause() instanceof RegfastException)) {
                throw e;
            }
        }
        throwIfStateWasLost();
    }

    @Override
    public void leaveNow() {
        checkMayWait();
        end();
        onClose.accept(this);
        throwIfStateWasLost();
    }

    /** Throws an IllegalStateException if leaving would wait forever for the calling thread. */
    public void checkMayWait() {
        if (exclusive != null && exclusive.isCallingStore()) {
            throw new IllegalStateException(
                    "a method of the store cannot wait until its member has left; call shutdown");
        }
    }

    private void throwIfStateWasLost() {
        Optional<RegfastException> loss = loss();
        if (loss.isPresent()) {
            hasThrownLoss = true;
            throw loss.get();
        }
    }

    /** Returns the error for the keys that the member has lost. Call it after {@link #end}. */
    private Optional<RegfastException> loss() {
        if (exclusive == null) {
            return Optional.empty();
        }
        RegfastException cause = closed.join().orElse(null);
        return exclusive
                .loss()
                .map(reason -> "the member has left without handing over all keys; " + reason)
                .map(text -> new RegfastException(Code.STATE_LOST, text, cause));
    }

    /**
     * Stops all threads and deregisters. The client still knows the registration afterwards, so
     * that closing the client reports the loss of a member that has ended by itself.
     */
    private void end() {
        if (isClosing.getAndSet(true)) {
            closed.join();
            return;
        }
        // An application that is being stopped often closes in a thread that has been interrupted.
        boolean wasInterrupted = Thread.interrupted();
        RegfastException failure = null;
        try {
            if (exclusive != null) {
                exclusive.close();
            } else {
                lease.report(Lifecycle::close);
            }
            tasks.forEach(Task::stop);
            load.stop();
            if (warm != null) {
                warm.close();
            }
            renewer.leave(lease.ask(Lifecycle::outcome) == Outcome.CRASHED);
        } catch (RegfastException e) {
            failure = e;
            String consequence = " stays listed until its lease expires: ";
            Threads.LOG.log(WARNING, renewer.name() + consequence + e.getMessage());
        } catch (InterruptedException e) {
            wasInterrupted = true;
        } finally {
            closeWatch();
            closed.complete(Optional.ofNullable(failure));
        }
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private synchronized void closeWatch() {
        if (watch != null) {
            watch.end();
        }
    }
}
