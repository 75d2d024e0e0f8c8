// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.function.Predicate;
import java.util.stream.Stream;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.Listing.State;
import regfast.internal.exclusive.Ticket.Kind;
import regfast.internal.ring.Placement;

/**
 * One member under the rules of docs/reference/exclusive-handover.md. Each of its parts has the
 * rules of one file in client/go/internal/exclusive.
 *
 * <p>It has no sockets, clocks or threads. Its caller reports events, one at a time, and calls
 * {@link #step} after them. Times are nanoseconds since the machine was created.
 */
final class Machine {
    private static final int PEER_LIFETIME = 10; // times the limit

    /**
     * What does not change during a member's life.
     *
     * @param firstNonce is random
     * @param batchBudget the bytes in one batch for each member of the group together; 0 sends all
     *     keys at once
     * @param isStateless whether the member has no entries to move
     */
    record Options(
            String group,
            Name self,
            long limit,
            long firstNonce,
            int batchBudget,
            boolean isStateless) {}

    final Options options;
    final Host host;
    final Timers timers;
    final Holding holding;
    final Offering offering;
    final Answering answering;
    final Giving giving;
    final Sampling sampling;
    final Receiving receiving;
    final MissingKeys missing;
    final Joining joining;
    final Leaving leaving;
    final Status status;

    final Map<Name, Peer> byName = new LinkedHashMap<>();
    final Collection<Peer> peers = byName.values();

    View view = View.NONE;
    Ranges owned = Ranges.NONE; // by the view
    Placement placement = Placement.V2;
    long clock; // is above every time that the member has read or received
    long number; // of its last message

    private long nonce; // that it has last drawn
    private boolean hasRing; // a ring has set the placement

    Machine(Host host, Options options) {
        this.host = host;
        this.options = options;
        nonce = options.firstNonce();
        timers = new Timers(options.limit());
        holding = new Holding(this);
        offering = new Offering(this);
        answering = new Answering(this);
        giving = new Giving(this);
        sampling = new Sampling(this);
        receiving = new Receiving(this);
        missing = new MissingKeys(this);
        joining = new Joining(this);
        leaving = new Leaving(this);
        status = new Status(this);
    }

    /** Reports what the watch shows, once it has a copy. */
    void observe(long now, View next) {
        if (leaving.hasLeft) {
            return;
        }
        advance(now);
        View old = view;
        view = next;
        updatePeers();
        if (view.ring() == old.ring()) {
            return;
        }
        owned = view.ring().keysOf(options.self());
        if (view.ring().isEmpty()) {
            leaving.emptySince = now;
            return;
        }
        if (view.ring().placement() != placement) {
            changePlacement();
        } else {
            missing.findOrphans(old);
        }
        hasRing = true;
    }

    private void updatePeers() {
        for (Peer peer : peers) {
            peer.state = State.UNLISTED;
        }
        for (Listing listed : view.members().values()) {
            Name name = listed.name();
            if (!name.equals(options.self()) && (listed.isRunning() || byName.containsKey(name))) {
                peer(name).update(listed);
            }
        }
    }

    /** Begins to remember a process if that is needed. */
    Peer peer(Name name) {
        Peer peer = byName.get(name);
        if (peer == null) {
            peer = new Peer(name, view.find(name).state(), ++nonce, timers.now);
            byName.put(name, peer);
        }
        return peer;
    }

    boolean hasPeer(Predicate<Peer> matches) {
        return peers.stream().anyMatch(matches);
    }

    private void forgetPeers() {
        for (Peer peer : peers) {
            if (peer.isRunning()) {
                peer.seenAt = timers.now;
            }
        }
        peers.removeIf(
                peer -> !peer.isInUse() && timers.now - peer.seenAt > PEER_LIFETIME * timers.limit);
    }

    /** Handles a ring in which the positions stand for other keys. */
    private void changePlacement() {
        abandon();
        placement = view.ring().placement();
        missing.clear();
        if (holding.held.covers(Ranges.ALL)) {
            holding.keep(Labels.of(Ranges.ALL, Label.bornAt(tick())));
            holding.clear(keys(Ranges.ALL), null).onlyWaits = true;
            return;
        }
        if (hasRing || !holding.kept.isEmpty()) {
            status.lose(holding.kept, Event.LOST_TO_PLACEMENT, null);
            holding.drop(Ranges.ALL);
            // Members that have not seen the change yet still acknowledge writes.
            missing.add(owned, Reason.PLACEMENT, timers.window);
        }
    }

    /** Ends the messages in both directions. */
    void abandon() {
        receiving.cancel(arrival -> true);
        missing.endRound();
        for (Peer peer : peers) {
            if (peer.out.transfer != null) {
                giving.giveUpTransfer(peer);
            }
            Stream.of(peer.out.offer, peer.out.message, peer.in.answer)
                    .filter(Objects::nonNull)
                    .forEach(host::abort);
            peer.out = new Outbound();
            peer.out.answered = number;
            peer.in.answer = null;
            peer.in.offer = null;
            peer.in.expected = Ranges.NONE;
            peer.in.neededUntil = 0;
        }
    }

    /** Applies the rules, and returns the time at which the next step is due. */
    long step(long now) {
        advance(now);
        timers.wake = now + timers.interval / 2;
        if (leaving.hasLeft) {
            return timers.wake;
        }
        if (now >= holding.usesNotedAt + timers.interval) { // it may rebuild many labels
            holding.noteUses();
        }
        joining.join();
        answering.expire();
        holding.startCleanups(); // before giving, because one may end at once
        giving.give();
        missing.takeMissing();
        offering.sendOffers();
        answering.sendAnswers();
        holding.startCleanups();
        status.diagnose();
        forgetPeers();
        return timers.wake;
    }

    /** Restarts the timers that count only while the member runs and follows its group. */
    void advance(long now) {
        boolean wasPaused = timers.now != 0 && now - timers.now > timers.window;
        timers.now = now;
        if (wasPaused) {
            // It may have been listed as failed, so the senders of buffered transfers may be
            // serving their keys again.
            receiving.cancel(arrival -> arrival.kind == Kind.TRANSFER);
            receiving.receiveAt = now + timers.interval;
            leaving.takenAt = now;
            for (Peer peer : peers) {
                peer.out.silentSince = now;
                peer.seenAt = now;
                peer.out.isAccepted = false; // the peer may be gone by now
                peer.out.withdrawn = nextNumber();
            }
        }
        if (wasPaused || !view.isCurrent()) {
            joining.foundAt = 0;
            missing.restartSearch();
        }
        if (view.isCurrent()) {
            missing.noteCurrentView();
        }
    }

    long tick() {
        clock = Math.max(host.clock(), clock + 1);
        return clock;
    }

    long nextNumber() {
        return ++number;
    }

    KeySet keys(Ranges ranges) {
        return new KeySet(placement, ranges);
    }

    Listing self() {
        return view.find(options.self());
    }

    /** Returns the member's own address, which is empty if it is not known yet. */
    String address() {
        Listing self = self();
        return self.isRunning() ? self.address() : view.ownAddress();
    }
}
