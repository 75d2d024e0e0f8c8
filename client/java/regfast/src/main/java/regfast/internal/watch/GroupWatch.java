// SPDX-License-Identifier: MIT
package regfast.internal.watch;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Predicate;
import regfast.Choice;
import regfast.Client;
import regfast.ClusterState;
import regfast.MatchOptions;
import regfast.Member;
import regfast.Owner;
import regfast.Ownership;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Snapshot;
import regfast.Subscription;
import regfast.Tracker;
import regfast.Watch;
import regfast.internal.Checks;
import regfast.internal.Errors;
import regfast.internal.Listeners;
import regfast.internal.Threads;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.ring.MoveTracker;

/** Implements {@link Watch} on a replica. */
public final class GroupWatch implements Watch {
    private final Client client;
    private final Watches watches;
    private final String group;
    private final Replica replica;
    private final Listeners listeners;
    private final Subscription changes;
    private final Set<MoveTracker> trackers = ConcurrentHashMap.newKeySet();
    private volatile boolean isOwned;
    private volatile boolean isClosed;

    GroupWatch(Client client, Watches watches, String group, Replica replica) {
        this.client = client;
        this.watches = watches;
        this.group = group;
        this.replica = replica;
        this.listeners = new Listeners(watches.threads());
        this.changes = replica.listeners.addDirect(listeners::fire);
    }

    private View view() {
        return isClosed ? View.CLOSED : replica.view();
    }

    public Threads threads() {
        return watches.threads();
    }

    /** Returns the copy, or null. */
    public GroupSnapshot current() {
        return view().snapshot();
    }

    /** Is like {@link #onChange}, but the listener sees every snapshot, and must not block. */
    public Subscription listen(Runnable listener) {
        return listeners.addDirect(listener);
    }

    /** Returns whether a registry answers, but has no usable list, as just after its start. */
    public boolean isNotSynchronized() {
        return error().filter(e -> e.getCause() instanceof Source.NotSynchronizedException)
                .isPresent();
    }

    @Override
    public String group() {
        return group;
    }

    @Override
    public Client client() {
        return client;
    }

    @Override
    public Owner match(byte[] key) {
        View view = view();
        Owner owner = view.snapshot() == null ? null : view.snapshot().owner(key, view.state());
        return owner != null ? owner : matchNow(key);
    }

    @Override
    public Owner match(String key) {
        View view = view();
        Owner owner = view.snapshot() == null ? null : view.snapshot().owner(key, view.state());
        return owner != null ? owner : matchNow(key.getBytes(UTF_8));
    }

    /** Handles all cases of a match, and reads the clock for the state. */
    private Owner matchNow(byte[] key) {
        View view = awaitRing();
        Owner owner = view.snapshot().owner(key, view.stateNow());
        return owner != null ? owner : Errors.await(client.match(group, key));
    }

    @Override
    public Choice match(byte[] key, MatchOptions options) {
        return Errors.await(matchAsync(key, options));
    }

    @Override
    public CompletableFuture<Choice> matchAsync(byte[] key, MatchOptions options) {
        View view = view();
        if (view.snapshot() != null) {
            return choose(view, key, options);
        }
        return firstView().thenCompose(first -> choose(first, key, options));
    }

    private CompletableFuture<Choice> choose(View view, byte[] key, MatchOptions options) {
        GroupSnapshot snapshot = view.snapshot();
        if (snapshot.ring().isEmpty()) {
            return CompletableFuture.failedFuture(snapshot.emptyRing());
        }
        if (!snapshot.isLocal()) {
            return client.match(group, key, options);
        }
        return CompletableFuture.completedFuture(
                replica.chooser.choose(snapshot, key, options, view.state()));
    }

    @Override
    public List<Owner> owners(byte[] key, int count) {
        View view = awaitRing();
        if (!view.snapshot().isLocal()) {
            return Errors.await(client.owners(group, key, count));
        }
        return view.snapshot().owners(key, checkCount(count), false, view.state());
    }

    @Override
    public List<Owner> ownersAcrossZones(byte[] key, int count) {
        View view = awaitRing();
        if (!view.snapshot().isLocal()) {
            return Errors.await(client.ownersAcrossZones(group, key, count));
        }
        return view.snapshot().owners(key, checkCount(count), true, view.state());
    }

    private static int checkCount(int count) {
        return Checks.range("count", count, 1, Checks.MAX_OWNERS);
    }

    @Override
    public Ownership ownership(String id, byte[] key) {
        Owner owner = matchNow(key);
        return new Ownership(owner, owner.id().equals(id));
    }

    /** Returns a view whose ring has members. */
    private View awaitRing() {
        View view = view();
        if (view.snapshot() == null) {
            view = Errors.await(firstView());
        }
        if (view.snapshot().ring().isEmpty()) {
            throw view.snapshot().emptyRing();
        }
        return view;
    }

    private CompletableFuture<View> firstView() {
        return threads()
                .limit(listeners.when(() -> viewAfter(null)), client.timeout(), this::noCopy);
    }

    private RegfastException noCopy() {
        RegfastException error = view().error();
        String reason = error == null ? "no registry has answered in time" : error.getMessage();
        return new RegfastException(
                error == null ? Code.UNAVAILABLE : error.code(),
                "no copy of the group '" + group + "': " + reason,
                error);
    }

    private Optional<View> viewAfter(Snapshot previous) {
        View view = view();
        if (view.snapshot() != null && view.snapshot() != previous) {
            return Optional.of(view);
        }
        if (Errors.is(view.error(), Code.CLOSED) || Errors.isRefusal(view.error())) {
            throw view.error();
        }
        return Optional.empty();
    }

    @Override
    public Optional<Snapshot> snapshot() {
        return Optional.ofNullable(current());
    }

    @Override
    public CompletableFuture<Snapshot> ready() {
        return listeners.when(() -> viewAfter(null).map(View::snapshot));
    }

    @Override
    public CompletableFuture<Snapshot> next(Snapshot previous) {
        Objects.requireNonNull(previous, "previous");
        return listeners.when(() -> viewAfter(previous).map(View::snapshot));
    }

    @Override
    public ClusterState state() {
        return view().stateNow();
    }

    @Override
    public Optional<RegfastException> error() {
        return Optional.ofNullable(view().error());
    }

    @Override
    public Subscription onChange(Runnable listener) {
        return listeners.add(listener);
    }

    @Override
    public Subscription onFailure(String id, String address, Consumer<RegfastException> action) {
        FailureListener listener = new FailureListener(id, address, action);
        Subscription subscription = listeners.addDirect(listener);
        listener.run();
        return subscription;
    }

    /** Remembers a failure until the copy is trustworthy, even if the member is removed by then. */
    private final class FailureListener implements Runnable {
        private final String id;
        private final String address;
        private final Consumer<RegfastException> action;
        private boolean hasFailed;
        private boolean hasActed;

        FailureListener(String id, String address, Consumer<RegfastException> action) {
            this.id = id;
            this.address = address;
            this.action = action;
        }

        @Override
        public synchronized void run() {
            View view = view();
            if (hasActed || view.snapshot() == null) {
                return;
            }
            view.snapshot()
                    .member(id)
                    .filter(member -> member.address().equals(address))
                    .ifPresent(member -> hasFailed = member.state() == Member.State.FAILED);
            if (!hasFailed || view.state().compareTo(ClusterState.STALE) <= 0) {
                return;
            }
            hasActed = true;
            String text = "member '%s' of '%s' at %s has failed".formatted(id, group, address);
            RegfastException error = new RegfastException(Code.MEMBER_FAILED, text);
            threads().callbacks().execute(() -> action.accept(error));
        }
    }

    @Override
    public Tracker track(String id) {
        return track(id, member -> member.id().equals(id));
    }

    /** Is like {@link #track(String)}, for only one of the processes that may have the id. */
    public Tracker track(String id, Predicate<Member> isSelf) {
        MoveTracker tracker = new MoveTracker(id, isSelf, this::forget);
        trackers.add(tracker);
        replica.add(tracker);
        if (isClosed) {
            tracker.close();
        }
        return tracker;
    }

    private void forget(MoveTracker tracker) {
        trackers.remove(tracker);
        replica.remove(tracker);
    }

    /** Makes {@link #close} do nothing, because a registration depends on this watch. */
    public GroupWatch own() {
        isOwned = true;
        return this;
    }

    @Override
    public void close() {
        if (!isOwned) {
            end();
        }
    }

    /** Closes the watch, even if a registration owns it. */
    public void end() {
        isClosed = true;
        changes.close();
        trackers.forEach(MoveTracker::close);
        watches.remove(this);
        listeners.fire();
    }
}
