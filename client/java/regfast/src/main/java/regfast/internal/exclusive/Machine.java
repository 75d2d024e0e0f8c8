// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.math.BigDecimal;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import regfast.Exclusive.Reason;
import regfast.internal.lifecycle.Fields;
import regfast.internal.lifecycle.Group;
import regfast.internal.lifecycle.Transfers;
import regfast.internal.ring.Placement;

/**
 * One member under the rules of docs/reference/exclusive-handover.md.
 *
 * <p>It has no sockets, clocks or threads. Its caller reports events, one at a time, and calls
 * {@link #step} after each. Times are nanoseconds since the machine was created.
 */
final class Machine {
    /** Lets members that start together see each other. */
    private static final long FOUNDING_DELAY = TimeUnit.SECONDS.toNanos(1);

    /** Lets running members register again. */
    private static final long RETURN_DELAY = TimeUnit.SECONDS.toNanos(3);

    private static final long UNLISTED = -1;

    private final String group;
    private final Name self;
    private final Timers timers;
    private final HeldKeys held;
    private final Giving giving;
    private final Receiving receiving;
    private final MissingKeys missing;

    private View view = View.NONE;
    private Ranges owned = Ranges.NONE;
    private boolean hadRing;
    private long foundingDelay = FOUNDING_DELAY;
    private long listedSince = UNLISTED; // as healthy, in a current view
    private boolean isFounder;
    private boolean isFounded;
    private boolean hasLeft;

    Machine(Host host, String group, Name self, long limit) {
        this.group = group;
        this.self = self;
        timers = new Timers(limit);
        held = new HeldKeys(host, timers);
        giving = new Giving(host, timers, held, group, self);
        receiving = new Receiving(timers, held, giving);
        missing = new MissingKeys(timers);
    }

    /** Reports that a registry cannot tell yet whether the group has members. */
    void expectReturns() {
        foundingDelay = RETURN_DELAY;
    }

    /** Reports what the watch shows, once it has a copy. */
    void observe(long now, View next) {
        if (hasLeft) {
            return;
        }
        advance(now);
        View old = view;
        view = next;
        isFounded = isFounded || hasOther(peer -> !peer.isJoining());
        if (view.ring() == old.ring()) {
            return;
        }
        owned = view.ring().keysOf(self);
        if (view.ring().isEmpty()) {
            return;
        }
        if (view.ring().placement() == held.placement()) {
            findOrphans(old);
        } else {
            changePlacement();
        }
        hadRing = true;
    }

    private boolean hasOther(Predicate<Peer> matches) {
        return view.members().values().stream()
                .anyMatch(
                        peer ->
                                peer.isRunning()
                                        && !peer.name().equals(self)
                                        && matches.test(peer));
    }

    /** Notes the new keys whose previous owners will not send them. */
    private void findOrphans(View old) {
        for (Arcs.Part part : old.ring().split(owned.minus(held.ranges()))) {
            Peer owner = part.owner();
            if (view.find(owner.name()).hasFailed()) {
                missing.addOrphans(part.keys(), Reason.CRASH);
            } else if (!owner.isExclusive()) {
                missing.addOrphans(part.keys(), Reason.NOT_EXCLUSIVE);
            } else if (isPredecessor(owner) && old.isCurrent() && view.isCurrent()) {
                // It may have handed its keys over, and left a moment ago.
                missing.add(part.keys(), Reason.CRASH, timers.limit / 10);
            }
        }
    }

    /** Two running processes cannot have one address. */
    private boolean isPredecessor(Peer peer) {
        return peer.name().id().equals(self.id())
                && !peer.name().equals(self)
                && peer.address().equals(view.find(self).address());
    }

    /** Handles a ring in which the positions stand for other keys. */
    private void changePlacement() {
        boolean holdsAll = held.ranges().plus(held.resetting()).equals(Ranges.ALL);
        abandon("the placement has changed");
        missing.clear();
        held.changePlacement(view.ring().placement());
        if (holdsAll) {
            Cleanup cleanup = held.clear(held.keys(Ranges.ALL), null);
            cleanup.holds = Ranges.ALL;
            cleanup.keepsEntries = true;
        } else if (hadRing) {
            held.clear(held.keys(Ranges.ALL), null);
            // Members that have not seen the change yet still acknowledge writes.
            missing.add(owned, Reason.PLACEMENT, timers.limit / 5);
        }
    }

    /** Stops all keys, and ends the messages in both directions. */
    private void abandon(String problem) {
        giving.abandon(problem);
        receiving.abandon();
        held.cancelResets(Ranges.ALL);
        giving.stop(Ranges.ALL);
    }

    /** Applies the rules, and returns the time at which the next step is due. */
    long step(long now) {
        advance(now);
        timers.wake = now + timers.limit / 20;
        if (hasLeft) {
            return timers.wake;
        }
        found();
        missing.addOrphans(receiving.expire(view), Reason.CRASH);
        held.startCleanups(); // before giving, because one may end at once
        giving.step(view, owned);
        resetMissing();
        held.startCleanups();
        return timers.wake;
    }

    /** Restarts the timers that count only while the member runs and follows its group. */
    private void advance(long now) {
        boolean wasPaused = now - timers.now > timers.limit / 5;
        timers.now = now;
        if (wasPaused) {
            giving.extendWaits();
        }
        if (wasPaused || !view.isCurrent()) {
            listedSince = UNLISTED;
            missing.restartLimit();
        }
    }

    private void found() {
        if (isFounded || isFounder) {
            return;
        }
        Predicate<Peer> isCandidate = peer -> peer.isRunning() && peer.isHealthy();
        if (!view.isCurrent() || !isCandidate.test(view.find(self))) {
            listedSince = UNLISTED;
            return;
        }
        if (listedSince == UNLISTED) {
            listedSince = timers.now;
        }
        Peer least = view.members().values().stream().filter(isCandidate).findFirst().orElseThrow();
        if (timers.isDue(listedSince + foundingDelay) && least.name().equals(self)) {
            isFounder = true;
            receiving.reset(Ranges.ALL, Reason.NEW_GROUP);
        }
    }

    private void resetMissing() {
        Ranges keys = owned.minus(held.ranges()).minus(held.resetting());
        if (keys.isEmpty()) {
            missing.clear();
            return;
        }
        Ranges moving = receiving.expected().plus(receiving.arriving()).plus(giving.sending());
        Ranges blocked = view.isCurrent() ? moving.plus(held.clearing()) : Ranges.ALL;
        missing.update(keys, blocked, receiving::reset);
    }

    /** Reports the end of a cleanup. */
    void cleared(Cleanup cleanup) {
        held.cleared(cleanup);
        isFounded = isFounded || cleanup.reason == Reason.NEW_GROUP;
    }

    /** Reports the end of a message, which is ignored if it has been aborted. */
    void replied(long now, Outgoing message, Reply reply) {
        advance(now);
        giving.replied(message, reply);
    }

    /** Takes an authentic ticket. Unless the result has a reply, {@link #end} must follow. */
    Arrival begin(long now, Ticket ticket) {
        advance(now);
        if (!ticket.group().equals(group)) {
            return new Arrival(ticket, Reply.INVALID);
        }
        if (hasLeft || !ticket.receiver().equals(self)) {
            return new Arrival(ticket, Reply.GONE);
        }
        if (ticket.keys().placement() != held.placement()) {
            return new Arrival(ticket, Reply.RETRY);
        }
        return receiving.begin(ticket, owned);
    }

    /** Reports whether all entries of an arrival have been installed, and returns the reply. */
    Reply end(long now, Arrival arrival, boolean isComplete) {
        advance(now);
        return receiving.end(arrival, isComplete);
    }

    /** Ends the member. It admits no request, and takes no message from now on. */
    void leave() {
        abandon("this member has left");
        hasLeft = true;
    }

    Placement placement() {
        return held.placement();
    }

    /** Reports whether a request for a key that is not held should wait. */
    boolean awaits(long position) {
        return !hasLeft
                && (owned.contains(position)
                        || receiving.isExpected(position)
                        || held.isResetting(position));
    }

    /** Reports whether the member may take its weight. */
    boolean isFounded() {
        return isFounded;
    }

    boolean holdsKeys() {
        return !held.ranges().isEmpty();
    }

    /** Answers the lifecycle. It walks the next ring only while the member announces a weight. */
    Transfers transfers(Group summary) {
        boolean isAnnouncing = summary.self().nextWeight() != Fields.NONE;
        return new Transfers(isAnnouncing && hasCopies(), isFounded(), !canLeave(), progress());
    }

    /** Reports whether keys are on their way to or from the member. */
    private boolean isBusy() {
        return giving.hasTransfers()
                || !receiving.expected().isEmpty()
                || !receiving.arrivingInTransfers().isEmpty()
                || !held.resetting().isEmpty();
    }

    /** Reports whether the member holds exactly the keys that it owns, and none are moving. */
    boolean isSettled() {
        return !isBusy() && held.ranges().equals(owned);
    }

    /** Reports whether the member holds, sends and expects nothing. */
    private boolean isEmpty() {
        return !holdsKeys() && !isBusy();
    }

    /** Returns the value of the metadata for a member that has taken its weight. */
    String progress() {
        if (isEmpty()) {
            return "empty";
        }
        double share = held.ranges().minus(owned).plus(giving.sending()).share();
        return BigDecimal.valueOf((long) Math.ceil(share * 1e4), 4)
                .stripTrailingZeros()
                .toPlainString();
    }

    /** Reports whether no keys count any more. */
    private boolean canLeave() {
        boolean hasGroupEnded =
                view.ring().isEmpty() && !hasOther(peer -> peer.isHealthy() && peer.isJoining());
        return hasLeft || isEmpty() || (hasGroupEnded && !isBusy());
    }

    /**
     * Reports whether the first copies for the announced changes are complete in both directions.
     */
    private boolean hasCopies() {
        Ranges present = owned.plus(held.ranges()).plus(receiving.copied());
        Ranges lacking = view.next().keysOf(self).minus(present);
        return giving.hasSentCopies(view, owned)
                && view.ring().split(lacking).stream()
                        .noneMatch(part -> part.owner().isExclusive());
    }
}
