// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.Predicate;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Listing.State;
import regfast.internal.ring.Placement;

/**
 * One member under the rules of docs/reference/exclusive-handover.md. They move the entries of keys
 * between the members of a group, so that at most one member serves a key and no write is lost.
 *
 * <p>A machine has no sockets, clocks or threads: its caller reports events, one at a time, and
 * calls {@link #step} after them. The machine acts through a {@link Host}. All times and durations
 * are in nanoseconds. Each part of the machine has the rules of one file in
 * client/go/internal/exclusive, and must make the same decisions: see docs/internals/handover.md.
 *
 * <h2>Keys</h2>
 *
 * <p>The rules know a key only by its position on the ring, and compute with sets of positions. At
 * one member, a key is
 *
 * <ul>
 *   <li>owned if the member's view of the ring assigns it to this member. The ring changes first,
 *       and the entries follow;
 *   <li>stored if the member is responsible for its entries, of which there may be none. It then
 *       has a {@link Label};
 *   <li>authoritative if it is stored, and no other member is known to have it;
 *   <li>in doubt if it is stored, but another member may have taken it from a transfer whose
 *       outcome was never learned;
 *   <li>stopped if it is authoritative, but admits no new request because it is about to be sent or
 *       replaced;
 *   <li>served if it is authoritative, and neither stopped, nor in a transfer, nor in a {@link
 *       Cleanup}. For a moment after a long pause of the process, no key is served.
 * </ul>
 *
 * <pre>{@code
 *          received or reset           its owner accepts it
 * absent -------------------> served ----------------------> stopped
 *   ^                          ^  ^                             | its requests have finished
 *   |                          |  |    outcome: not taken       v
 *   |                          |  +----------------------- in a transfer
 *   |                          |                              |     |
 *   |       owned here again,  |         the receiver is gone |     | outcome: taken
 *   |    and nobody claims it  +-------- in doubt <-----------+     |
 *   +---------------------------------------------------------------+
 * }</pre>
 *
 * <p>A key in doubt travels to its owner like any other key, and is still in doubt there.
 *
 * <h2>Messages</h2>
 *
 * <p>Each message is one call of the transport, which returns a {@link Reply} of one word. A reply
 * is not authenticated and may be lost, so it never decides which member has a key. Only an answer
 * does, which is a message in the opposite direction. One batch of keys moves like this:
 *
 * <pre>{@code
 * sender                                                 receiver
 *   | -- offer: these keys are yours ---------------------> | expects the keys
 *   | <- answer: accepted --------------------------------- |
 *   | -- transfer 7: labels, entries, end mark -----------> | serves the keys after the end mark
 *   | -- offer: transfer 7 has ended; what was taken? ----> | will not begin transfer 7 any more
 *   | <- answer: the outcome of transfer 7 ---------------- |
 * drops the taken keys
 * }</pre>
 *
 * <p>The sender repeats an offer until it gets an answer. It never repeats a transfer: keys that
 * were not taken go into a new one. The sender's side is in {@link Offering} and {@link
 * Transferring}, and the receiver's in {@link Answering} and {@link Receiving}. If an owner's keys
 * never arrive, {@link Recovery} resets them.
 *
 * <h2>Members</h2>
 *
 * <pre>{@code
 *             +--> bootstrapping --+
 * starting ---+                    +--> joined --> leaving --> left
 *             +--> onTrial --------+
 * }</pre>
 *
 * <p>The first member bootstraps its group, and each later one passes a trial ({@link Joining}). A
 * member can begin to leave in any phase ({@link Leaving}).
 */
public final class Machine {
    private static final long TOLERATED_SKEW_MICROS = 5_000_000;

    /** The usual value of {@link Options#batchBudget}. */
    public static final int BATCH_BUDGET = 8 << 20;

    /**
     * A member gives up on leaving, or on an application that hangs, after this many handover
     * timeouts without progress.
     */
    static final int GIVE_UP_TIMEOUTS = 3;

    /** A peer is forgotten when it has been silent and not running for this many timeouts. */
    private static final int PEER_LIFETIME_TIMEOUTS = 10;

    /**
     * The options do not change during a member's life.
     *
     * @param timeout the handover timeout, which limits the time without progress
     * @param ttl the TTL of the member's lease
     * @param firstNonce a random number
     * @param batchBudget the bytes of a batch, times the number of members; with 0, all keys are
     *     sent at once
     * @param isStateless whether the member has no entries to move
     */
    public record Options(
            String group,
            Name self,
            long timeout,
            long ttl,
            long firstNonce,
            int batchBudget,
            boolean isStateless) {}

    /** A state in the diagram of members. */
    enum Phase {
        STARTING,
        ON_TRIAL,
        BOOTSTRAPPING,
        JOINED,
        LEAVING,
        LEFT;

        boolean isAfter(Phase other) {
            return compareTo(other) > 0;
        }
    }

    final Options options;
    final Host host;
    final Timers timers;

    final StoredKeys keys;
    final Offering offering;
    final Answering answering;
    final Transferring transferring;
    final Batches batches;
    final Sampling sampling;
    final Receiving receiving;
    final Recovery recovery;
    final Steadiness steadiness;
    final Joining joining;
    final Leaving leaving;
    final RemainingKeys remainingKeys;
    final Status status;

    final Map<Name, Peer> peersByName = new LinkedHashMap<>();
    final Collection<Peer> peers = peersByName.values();

    View view = View.NONE;
    Ranges owned = Ranges.NONE;

    /** The placement is that of the last ring, or V2 before the first one. */
    Placement placement = Placement.V2;

    private boolean hasSeenRing;

    /**
     * The logical clock is at least every time that the member has read from its wall clock or
     * received in a message.
     */
    long logicalClock;

    long lastMessageNumber;
    private long lastNonce;

    /** The member refuses transfers before this time, which follows a pause of the process. */
    long receiveAgainAt;

    /** The member serves no key before this time, which follows a long pause. */
    long serveAgainAt;

    /**
     * Before this time, other members may have newer entries for the keys that are authoritative
     * here.
     */
    long mayBeOutdatedUntil;

    /** Creates a member that stores nothing. */
    public Machine(Host host, Options options) {
        this.host = host;
        this.options = options;
        lastNonce = options.firstNonce();
        timers = new Timers(options.timeout());
        keys = new StoredKeys(this);
        offering = new Offering(this);
        answering = new Answering(this);
        transferring = new Transferring(this);
        batches = new Batches(this);
        sampling = new Sampling(this);
        receiving = new Receiving(this);
        recovery = new Recovery(this);
        steadiness = new Steadiness(this);
        joining = new Joining(this);
        leaving = new Leaving(this);
        remainingKeys = new RemainingKeys(this);
        status = new Status(this);
    }

    Phase phase() {
        if (leaving.hasLeft) {
            return Phase.LEFT;
        }
        if (leaving.isLeaving) {
            return Phase.LEAVING;
        }
        if (joining.hasJoined) {
            return Phase.JOINED;
        }
        if (joining.isFirstMember) {
            return Phase.BOOTSTRAPPING;
        }
        return joining.isOnTrial ? Phase.ON_TRIAL : Phase.STARTING;
    }

    /** Applies the rules, and returns the time at which the next step is due. */
    public long step(long now) {
        advance(now);
        timers.wakeAt = now + timers.retryInterval / 2;
        if (leaving.hasLeft) {
            return timers.wakeAt;
        }
        // Applying the uses may rebuild many labels, so it is not done in each step.
        if (now >= keys.usesAppliedAt + timers.retryInterval) {
            keys.applyUses();
        }
        timers.wakeBy(serveAgainAt);
        joining.join();
        receiving.cancelArrivals(receiving::hasStalled);
        answering.expireExpectedKeys();
        // A cleanup may end at once, and its keys can then be sent in this step.
        keys.startCleanups();
        transferring.handOver();
        recovery.recoverMissingKeys();
        offering.sendOffers();
        answering.sendAnswers();
        keys.startCleanups();
        remainingKeys.trackAbsence();
        status.diagnose();
        forgetPeers();
        if (Invariants.ARE_ENABLED) {
            Invariants.check(this);
        }
        return timers.wakeAt;
    }

    /** Reports what the watch shows, once it has a copy of the group. */
    public void observe(long now, View next) {
        if (leaving.hasLeft) {
            return;
        }
        advance(now);
        View previous = view;
        view = mustIgnoreRing(next) ? next.withoutRing() : next;
        Listing self = self();
        if (self.pointsDigest() != previous.find(options.self()).pointsDigest()) {
            steadiness.steadySince = now;
        }
        if (self.state() == State.FAILED) {
            mayBeOutdatedUntil = now + timers.timeout;
        }
        updatePeers();
        if (view.ring() == previous.ring()) {
            return;
        }
        owned = view.ring().keysOf(options.self());
        if (!view.hasRing()) {
            leaving.ringEmptySince = now;
            return;
        }
        if (view.ring().placement() != placement) {
            changePlacement();
        } else {
            recovery.findOrphans(previous);
        }
        hasSeenRing = true;
    }

    /**
     * Others can have chosen another placement while this member's vote was missing, which must not
     * cost its entries.
     */
    private boolean mustIgnoreRing(View next) {
        boolean mayHaveEntries = !keys.stored.isEmpty() && !options.isStateless();
        boolean isOtherPlacement = next.hasRing() && next.ring().placement() != placement;
        return mayHaveEntries && isOtherPlacement && !next.find(options.self()).isRunning();
    }

    private void updatePeers() {
        for (Peer peer : peers) {
            if (peer.state == State.UNLISTED) {
                peer.pointsDigest = 0;
            }
            peer.state = State.UNLISTED;
        }
        for (Listing listed : view.members().values()) {
            boolean isRelevant = listed.isRunning() || peersByName.containsKey(listed.name());
            if (listed.name().equals(options.self()) || !isRelevant) {
                continue;
            }
            Peer peer = ensurePeer(listed.name());
            peer.update(listed, timers.now);
        }
    }

    /** Returns the peer with a name, and creates it if it is unknown. */
    Peer ensurePeer(Name name) {
        Peer known = peersByName.get(name);
        if (known != null) {
            return known;
        }
        lastNonce++;
        Peer peer = new Peer(name, view.find(name).state(), lastNonce, timers.now);
        peersByName.put(name, peer);
        return peer;
    }

    boolean hasPeer(Predicate<Peer> matches) {
        return peers.stream().anyMatch(matches);
    }

    private void forgetPeers() {
        for (Peer peer : peers) {
            if (peer.isRunning()) {
                peer.lastSeenAt = timers.now;
            }
        }
        peers.removeIf(this::mayForget);
    }

    private boolean mayForget(Peer peer) {
        boolean isInUse =
                peer.hasOpenExchange()
                        || peer == leaving.fallbackReceiver
                        || peer == joining.sampleSource;
        return !isInUse && timers.now - peer.lastSeenAt > PEER_LIFETIME_TIMEOUTS * timers.timeout;
    }

    /** Handles a ring in which the positions stand for other keys. */
    private void changePlacement() {
        abandonExchanges();
        placement = view.ring().placement();
        recovery.missing.clear();
        recovery.recentlySent.clear();
        steadiness.steadySince = timers.now;
        if (keys.authoritative.covers(Ranges.ALL)) {
            // The member has all keys in any placement. It only waits for the requests that it
            // knows by their old positions.
            keys.startGeneration(Ranges.ALL);
            keys.addCleanup(Cleanup.barrier(keySet(Ranges.ALL)));
            return;
        }
        if (hasSeenRing || !keys.stored.isEmpty()) {
            status.reportLoss(keys.stored, Event.LOST_TO_PLACEMENT, null);
            keys.drop(Ranges.ALL);
            // The reset is delayed, because members that have not seen the change yet still
            // acknowledge writes.
            recovery.addMissing(owned, Reason.PLACEMENT, timers.silenceTimeout);
        }
    }

    /** Ends the messages in both directions, and makes late answers invalid. */
    void abandonExchanges() {
        receiving.cancelArrivals(arrival -> true);
        recovery.endRound();
        for (Peer peer : peers) {
            if (peer.out.transfer != null) {
                transferring.abandonTransfer(peer);
            }
            offering.abort(peer.out.offerMessage);
            offering.abort(peer.out.entriesMessage);
            offering.abort(peer.in.answerMessage);
            peer.out = new Outbound();
            peer.out.lastAnswerNumber = lastMessageNumber;
            peer.in.answerMessage = null;
            peer.in.expectedKeys = Ranges.NONE;
            peer.in.unansweredOffer = null;
            peer.in.lingerUntil = 0;
        }
    }

    /**
     * Sets the time, and restarts the timers that count only while the process runs and its view is
     * current.
     */
    private void advance(long now) {
        long pause = now - timers.now;
        boolean wasPaused = timers.now != 0 && pause > timers.silenceTimeout;
        timers.now = now;
        if (wasPaused) {
            resumeAfterPause(pause);
        }
        if (wasPaused || !view.isCurrent()) {
            joining.bootstrapAt = 0;
            steadiness.steadySince = now;
            recovery.restartRecovery();
        }
        if (!view.isCurrent()) {
            mayBeOutdatedUntil = now + timers.timeout;
            return;
        }
        // After a long outage, the other members need time to register again before they are asked.
        if (recovery.viewCurrentAt != 0 && now - recovery.viewCurrentAt > timers.timeout) {
            recovery.nextRoundAt = now + timers.timeout;
        }
        recovery.viewCurrentAt = now;
    }

    /**
     * Returns the time without a step after which the member may have been listed as failed. The
     * host must admit no request later than that after a step, because a process that resumes may
     * get one before its next step.
     */
    public long longPause() {
        return Math.max(Math.min(timers.timeout, options.ttl() / 2), timers.silenceTimeout);
    }

    /** Distrusts what was under way when the process stopped running. */
    private void resumeAfterPause(long pause) {
        // This member may have been listed as failed, so the senders of buffered transfers may be
        // serving their keys again.
        receiving.cancelArrivals(arrival -> arrival.kind == Kind.TRANSFER);
        receiveAgainAt = timers.now + timers.retryInterval;
        mayBeOutdatedUntil = timers.now + timers.timeout;
        if (pause > longPause()) {
            // Any successors need time to offer their newer entries.
            serveAgainAt = receiveAgainAt + timers.silenceTimeout;
            remainingKeys.noteAbsence();
        }
        leaving.lastProgressAt = timers.now;
        leaving.failingSince = 0;
        for (Peer peer : peers) {
            peer.lastSeenAt = timers.now;
            peer.out.silentSince = timers.now;
            // The peer may be gone by now, so it must accept its keys again.
            peer.out.hasAccepted = false;
            peer.out.withdrawnThrough = nextMessageNumber();
        }
    }

    /** Advances the logical clock. */
    long nextTimestamp() {
        logicalClock = Math.max(host.clock(), logicalClock + 1);
        return logicalClock;
    }

    long nextMessageNumber() {
        lastMessageNumber++;
        return lastMessageNumber;
    }

    KeySet keySet(Ranges ranges) {
        return new KeySet(placement, ranges);
    }

    Listing self() {
        return view.find(options.self());
    }

    /** Returns an empty string if the member's address is not known yet. */
    String ownAddress() {
        Listing self = self();
        return self.isRunning() ? self.address() : view.ownAddress();
    }

    // The remaining methods pass the host's events and questions on to the parts.

    /** Reports that a registry cannot tell yet whether the group has members. */
    public void expectReturns() {
        joining.expectReturns();
    }

    /**
     * Reports whether the application is healthy, and whether the member has given up its weight to
     * leave. It returns true if either has changed, for which a step is due.
     */
    public boolean follow(long now, boolean isHealthy, boolean isLeaving) {
        return leaving.follow(now, isHealthy, isLeaving);
    }

    /**
     * Returns what would remain if the member left now. Call it just before {@link #leave}. It
     * changes nothing.
     */
    public Remaining remaining(long now) {
        return remainingKeys.remaining(now);
    }

    /**
     * Ends the member, which admits no request and takes no message from now on. It returns whether
     * state was lost, other than by the end of the group.
     */
    public boolean leave() {
        return leaving.leave();
    }

    /**
     * Returns by how many seconds the time in a message is ahead, or 0 if that deserves no warning.
     * Call it before {@link #begin}. An earlier time proves nothing, because the message may have
     * been delayed. Nor does a time that this member has seen already, because the members keep
     * passing it on after the wrong clock has been corrected.
     */
    public long clockSkew(Envelope envelope) {
        long wallClock = host.clock();
        if (envelope.timestamp <= Math.max(wallClock, logicalClock) + TOLERATED_SKEW_MICROS) {
            return 0;
        }
        return (envelope.timestamp - wallClock) / 1_000_000;
    }

    /**
     * Handles the envelope of an authentic message. For an offer or an answer, call it only after
     * the end mark.
     */
    public BeginResult begin(long now, Envelope envelope) {
        advance(now);
        return receiving.begin(envelope);
    }

    /** Reports that an arriving message has ended, with or without its end mark. */
    public Reply end(long now, Arrival arrival, boolean hasEndMark) {
        advance(now);
        return receiving.end(arrival, hasEndMark);
    }

    /**
     * Reports that the entries of a message have been written, and returns whether the host may add
     * the end mark. The receiver takes nothing from a message without one.
     */
    public boolean packed(Message message, PackResult result) {
        return transferring.packed(message, result);
    }

    /** Reports the end of a message, with null for no reply. It ignores an aborted message. */
    public void replied(long now, Message message, Reply reply) {
        advance(now);
        offering.replied(message, reply);
    }

    /** Reports the end of a cleanup. */
    public void cleared(Cleanup cleanup) {
        keys.cleared(cleanup);
    }

    /** Returns whether a request for a key that is not served should wait, or else be refused. */
    public boolean awaits(long position) {
        return keys.awaits(position);
    }

    public Placement placement() {
        return placement;
    }

    public Status status() {
        return status;
    }
}
