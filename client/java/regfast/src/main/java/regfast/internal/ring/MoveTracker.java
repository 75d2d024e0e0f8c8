// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.Predicate;
import regfast.ClusterState;
import regfast.Member;
import regfast.Move;
import regfast.Moves;
import regfast.RegfastException;
import regfast.Tracker;

/** Only remembers the rings of a watch. The reader compares them, so that no update is delayed. */
public final class MoveTracker implements Tracker {
    // A tracker that is not read keeps at most this much, besides its first and last ring.
    private static final int MAX_RINGS = 64;
    private static final long MAX_BYTES = 64 << 20;

    private final String id;
    private final Predicate<Member> isSelf;
    private final Consumer<MoveTracker> onClose;

    /** The ring of the last result, and all later ones. */
    private final List<Ring> history = new ArrayList<>(List.of(Ring.EMPTY));

    private GroupSnapshot latest;
    private Instant knownSince = Instant.MIN;
    private ClusterState state = ClusterState.UNAVAILABLE;
    private ClusterState reportedState = ClusterState.UNAVAILABLE;
    private boolean hasOverflowed;
    private boolean wasStale;
    private boolean isClosed;

    private record Result(
            List<MovedKeys> lostKeys,
            List<MovedKeys> gainedKeys,
            ClusterState state,
            long fencingToken,
            boolean wasStale)
            implements Moves {
        @Override
        public List<Move> lost() {
            return MovedKeys.summarize(lostKeys);
        }

        @Override
        public List<Move> gained() {
            return MovedKeys.summarize(gainedKeys);
        }

        @Override
        public boolean isLost(byte[] key) {
            return lostKeys.stream().anyMatch(keys -> keys.contains(key));
        }

        @Override
        public boolean isGained(byte[] key) {
            return gainedKeys.stream().anyMatch(keys -> keys.contains(key));
        }

        @Override
        public String toString() {
            return "Moves[lost=%s, gained=%s, state=%s, wasStale=%s]"
                    .formatted(lost(), gained(), state, wasStale);
        }
    }

    /** Tracks the member with an id while it matches. onClose is called once, without a lock. */
    public MoveTracker(String id, Predicate<Member> isSelf, Consumer<MoveTracker> onClose) {
        this.id = id;
        this.isSelf = isSelf;
        this.onClose = onClose;
    }

    /**
     * Notes a change of the watch, before its lookups can see it.
     *
     * @param snapshot null before the first copy
     * @param hadGap whether the copy has just become current after a gap
     */
    public synchronized void update(GroupSnapshot snapshot, ClusterState newState, boolean hadGap) {
        if (snapshot == null || isClosed) {
            return;
        }
        if (wasAbsent(snapshot)) {
            remember(Ring.EMPTY); // stands for the version that was missed
        }
        remember(snapshot.ring());
        latest = snapshot;
        state = newState;
        wasStale |= hadGap;
        notifyAll();
    }

    /** Returns whether the member's time shows that it was out of the ring since the last copy. */
    private boolean wasAbsent(GroupSnapshot next) {
        Member before = latest == null ? null : latest.member(id).orElse(null);
        Member after = next.member(id).orElse(null);
        if (after == null) {
            return false;
        }
        Instant known = knownSince;
        knownSince = after.since();
        if (before == null
                || before.state() != after.state()
                || before.healthy() != after.healthy()) {
            return false;
        }
        // Each registry has its own times, except for those that come with a lease.
        boolean isShared =
                after.instance() != 0
                        && (after.reason().equals("registered")
                                || after.reason().equals("replaced"));
        boolean isGuess =
                after.since().isBefore(known) || after.since().toEpochMilli() == after.instance();
        if (isShared && isGuess && before.instance() == after.instance()) {
            knownSince = known; // a restarted registry has guessed, and the true time may return
            return false;
        }
        return after.since().isAfter(known)
                && (isShared || latest.registryInstance() == next.registryInstance());
    }

    private void remember(Ring ring) {
        if (ring == history.getLast()) {
            return;
        }
        long bytes = history.stream().skip(1).mapToLong(Ring::bytes).sum();
        if (hasOverflowed || history.size() > MAX_RINGS || bytes > MAX_BYTES) {
            history.clear();
            hasOverflowed = true;
        }
        history.add(ring);
    }

    @Override
    public Moves take() throws InterruptedException {
        while (true) {
            awaitChange();
            Optional<Moves> moves = poll();
            if (moves.isPresent()) {
                return moves.get();
            }
        }
    }

    private synchronized void awaitChange() throws InterruptedException {
        while (!isClosed && !hasOverflowed && history.size() == 1 && !hasStateChanged()) {
            wait();
        }
    }

    private boolean hasStateChanged() {
        return wasStale || state != reportedState;
    }

    @Override
    public Optional<Moves> poll() {
        var lost = new ArrayList<MovedKeys>();
        var gained = new ArrayList<MovedKeys>();
        List<Ring> rings;
        boolean hasStateChanged;
        Result result;
        synchronized (this) {
            if (isClosed) {
                throw new RegfastException(
                        RegfastException.Code.CLOSED, "the tracker of '" + id + "' is closed");
            }
            if (hasOverflowed) {
                lost.add(MovedKeys.ALL);
                gained.add(MovedKeys.ALL);
            }
            rings = List.copyOf(history);
            hasStateChanged = hasStateChanged();
            long fencingToken = latest == null ? 0 : latest.fencingToken();
            result = new Result(lost, gained, state, fencingToken, wasStale);
            history.subList(0, history.size() - 1).clear();
            reportedState = state;
            hasOverflowed = false;
            wasStale = false;
        }
        for (int i = 1; i < rings.size(); i++) {
            Difference change = Difference.between(rings.get(i - 1), rings.get(i), isSelf);
            if (!change.lost().isEmpty() || !change.gained().isEmpty()) {
                lost.add(change.lost());
                gained.add(change.gained());
            }
        }
        return lost.isEmpty() && !hasStateChanged ? Optional.empty() : Optional.of(result);
    }

    @Override
    public void close() {
        synchronized (this) {
            if (isClosed) {
                return;
            }
            isClosed = true;
            history.clear();
            notifyAll();
        }
        onClose.accept(this);
    }
}
