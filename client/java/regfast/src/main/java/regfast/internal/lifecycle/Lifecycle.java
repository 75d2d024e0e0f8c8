// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

import static regfast.internal.lifecycle.Fields.DEFAULT;
import static regfast.internal.lifecycle.Fields.NONE;

import java.util.concurrent.TimeUnit;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.lifecycle.Fields.Health;
import regfast.internal.lifecycle.Fields.Load;
import regfast.internal.lifecycle.Fields.Weights;
import regfast.internal.lifecycle.Schedule.Timer;

/**
 * Decides what a member publishes, from its start until it has left. Its rules are in
 * docs/internals/lifecycle.md, and tests/vectors/lifecycle checks them in every library.
 *
 * <p>It has no sockets, clocks or threads. Its caller reports requests and events, one at a time,
 * and calls {@link #step} after each. Times are in nanoseconds.
 */
public final class Lifecycle {
    /** The result of a step that only an event must follow. */
    public static final long NEVER = Long.MAX_VALUE;

    /** After it, refused weights are tried again. */
    private static final long REFUSAL_DELAY = TimeUnit.SECONDS.toNanos(2);

    /** Limits the updates that every watch of the group gets. */
    private static final long STATUS_INTERVAL = TimeUnit.SECONDS.toNanos(1);

    /** Explains the health of a member that is on trial. */
    private static final String TRIAL_OUTPUT =
            "it has not received entries from another member yet";

    /** Only ANNOUNCING is ever followed by an earlier phase. */
    public enum Phase {
        READING, // it must know its group first, and publishes nothing
        JOINING, // it has the weight 0 until its handover lets it take keys
        SERVING, // it has its weight, or a step of its slow start
        ANNOUNCING, // it waits for the copies that precede a new weight
        LEAVING, // it gives up its keys, and accepts no other weight
        LEFT // it deregisters
    }

    /** How a member has left. */
    public enum Outcome {
        CLEAN,
        UNCONFIRMED, // it has drained without knowing that it was out of the ring
        CRASHED // it still had keys to hand over, and must deregister as crashed
    }

    private enum LeaseState {
        UNREGISTERED, // no registry has ever stored the lease
        JOINED,
        STANDBY,
        LOST,
        DELETED
    }

    private record Status(String value, String problem) {}

    private final Options options;
    private final Ramp ramp;
    private final Schedule schedule = new Schedule();
    private final Timer retryTimer = schedule.new Timer();
    private final Timer copyTimer = schedule.new Timer();
    private final Timer statusTimer = schedule.new Timer();
    private final Timer leaveTimer = schedule.new Timer();
    private final Timer drainTimer = schedule.new Timer();

    private Phase phase = Phase.READING;
    private Fields fields = new Fields(Weights.of(0), Health.PASSING, Load.UNREPORTED, "", "");
    private Group group = Group.UNREAD;
    private Transfers transfers = Transfers.ofCopies(false);

    private int target; // the weight that the application has asked for
    private Weights wanted = Weights.of(0); // that the member publishes unless they are refused
    private Health health;
    private Load load = Load.UNREPORTED;

    private LeaseState lease = LeaseState.UNREGISTERED;
    private Weights stored = Weights.of(0);
    private Weights refused; // null unless the wanted weights are refused
    private long announcedAt; // the registry's instance; 0 if it is not known
    private int incomplete;

    private boolean isClosing;
    private boolean hadJoined; // before it began to leave
    private long drainDelay;
    private long storeTimeout;
    private Outcome outcome = Outcome.CLEAN;

    public Lifecycle(Options options) {
        this.options = options;
        target = options.weight();
        ramp = new Ramp(target, options.slowStart(), schedule);
        health = options.startUnhealthy() ? Health.STARTING : Health.PASSING;
    }

    public Phase phase() {
        return phase;
    }

    /** Returns what the member publishes in the phases between READING and LEFT. */
    public Fields fields() {
        return fields;
    }

    public boolean isHealthy() {
        return health.isHealthy();
    }

    /** Returns whether the member has neither announced nor taken its first weight. */
    public boolean isStarting() {
        return !isPast(Phase.JOINING) && wanted.next() == NONE;
    }

    /** Returns whether the member is leaving, or has left. */
    public boolean hasBegunToLeave() {
        return isPast(Phase.ANNOUNCING);
    }

    /** Returns whether the member keeps an earlier weight, because the new one is refused. */
    public boolean isRefused() {
        return refused != null;
    }

    /** Counts the weights that the member has taken although copies were missing. */
    public int incomplete() {
        return incomplete;
    }

    /** Is valid in the phase LEFT. */
    public Outcome outcome() {
        return outcome;
    }

    /** An unhealthy member reads its group too, so that it knows its weight when it recovers. */
    public boolean needsReads() {
        return ramp.isOn && (!ramp.isComplete() || !isHealthy() || ramp.isReadDue);
    }

    /** Returns the weight of the present step of the slow start. */
    public int stepWeight() {
        return ramp.stepWeight();
    }

    /** Throws a RegfastException if the member accepts no weight any more. */
    public void checkOpen() {
        if (lease == LeaseState.DELETED) {
            throw new RegfastException(Code.DELETED, "the member was deleted; register again");
        }
        if (isPast(Phase.ANNOUNCING)) {
            throw new RegfastException(
                    Code.CLOSED, "the member is leaving or has left; register again to rejoin");
        }
    }

    /** Asks for a weight, and ends a slow start. If it may be announced, copies precede it. */
    public void setWeight(int weight, boolean mayAnnounce) {
        checkOpen();
        setTarget(weight);
        if (options.isExclusive() && !isPast(Phase.JOINING)) {
            return; // the join goes on with this weight
        }
        if (mayAnnounce && isReady() && wantsCopies()) {
            phase = Phase.ANNOUNCING;
            announce();
        } else {
            serve();
        }
    }

    /** Announces a weight or NONE. The scenarios need it, but only libregfast has such a call. */
    void setNextWeight(int weight) {
        checkOpen();
        if (options.isExclusive()) {
            throw new RegfastException(Code.INVALID, "an exclusive member announces no weights");
        }
        setWeight(ramp.isOn ? target : wanted.weight(), false);
        wanted = wanted.withNext(weight);
    }

    /** A check that has never passed stays marked so until it does. */
    public void setHealth(Health result) {
        if (result.isHealthy() != isHealthy()) {
            ramp.changeHealth(result.isHealthy());
        }
        boolean hasNeverPassed = !result.isHealthy() && health.failure() == Health.NEVER_PASSED;
        health = hasNeverPassed ? new Health(false, Health.NEVER_PASSED, result.output()) : result;
    }

    public void setLoad(Load load) {
        this.load = load;
    }

    public void setRead(Read read) {
        ramp.setRead(read, isHealthy());
    }

    /** Reports what the member's handover knows. That holds until the next call. */
    public void observe(Group group, Transfers transfers) {
        this.group = group;
        this.transfers = transfers;
    }

    /**
     * Begins to leave, unless that has begun. Without the exclusive handover, the drain delay
     * starts when a registry has stored the weight 0, or after the timeout.
     */
    public void leave(long drainDelay, long storeTimeout) {
        if (isPast(Phase.ANNOUNCING)) {
            return;
        }
        this.drainDelay = drainDelay;
        this.storeTimeout = storeTimeout;
        hadJoined = isPast(Phase.JOINING);
        phase = Phase.LEAVING;
        setTarget(0);
        if (isReady() && wantsCopies()) {
            announce();
        } else {
            wanted = Weights.of(0);
        }
    }

    /** Leaves at once. */
    public void close() {
        isClosing = true;
    }

    /** Reports that a registry has stored the lease with these weights. */
    public void stored(Weights weights, boolean isStandby) {
        if (lease == LeaseState.DELETED) {
            return;
        }
        stored = weights;
        lease = isStandby ? LeaseState.STANDBY : LeaseState.JOINED;
        if (weights.equals(refused)) {
            refused = null;
        }
    }

    /** Reports that a registry has refused these weights because of a limit, such as a quota. */
    public void refused(Weights weights) {
        Weights fallback = fallback();
        if (lease == LeaseState.UNREGISTERED
                || !weights.equals(wanted)
                || fallback.equals(wanted)) {
            return;
        }
        if (phase != Phase.SERVING && fallback.weight() != wanted.weight()) {
            wanted = fallback.withNext(wanted.next()); // the announcement supersedes that weight
            return;
        }
        refused = weights;
        retryTimer.stop();
    }

    /** Reports that the lease has expired, or that no registry accepts it any more. */
    public void lost() {
        if (lease == LeaseState.JOINED || lease == LeaseState.STANDBY) {
            lease = LeaseState.LOST;
        }
    }

    /** Reports that the instance has been deleted, which is final. */
    public void deleted() {
        lease = LeaseState.DELETED;
    }

    /** Applies the rules, and returns the time at which the next step is due, or NEVER. */
    public long step(long now) {
        schedule.now = now;
        schedule.wake = NEVER;
        if (phase != Phase.LEFT) {
            advance();
        }
        if (phase != Phase.READING && phase != Phase.LEFT) {
            Status status = chooseStatus();
            fields =
                    new Fields(chooseWeights(), chooseHealth(), load, status.value, status.problem);
        }
        return phase == Phase.LEFT ? NEVER : schedule.wake;
    }

    /** May pass through several phases. */
    private void advance() {
        // A deleted exclusive member goes on, because it has yet to hand over its keys.
        if (isClosing || (lease == LeaseState.DELETED && !options.isExclusive())) {
            end();
            return;
        }
        if (ramp.isOn) {
            if (ramp.advance(isReady(), stored)) {
                phase = Phase.SERVING;
                wanted = ramp.weights();
            }
            return;
        }
        boolean mustRead = options.isExclusive() && !group.hasCopy() && !group.isUnknown();
        if (phase == Phase.READING && !mustRead) {
            phase = Phase.JOINING;
        }
        if ((phase == Phase.JOINING && join()) || (phase == Phase.ANNOUNCING && awaitCopies())) {
            serve();
        } else if (phase == Phase.LEAVING && giveUpKeys()) {
            end();
        }
    }

    /** Is the one place that decides the published weights. */
    private Weights chooseWeights() {
        if (!wanted.equals(refused)) {
            refused = null;
        }
        return isRefused() && !retryTimer.hasElapsed(REFUSAL_DELAY) ? fallback() : wanted;
    }

    /** Returns the wanted weights without all that may need more ring points than are stored. */
    private Weights fallback() {
        int weight = wanted.weight();
        Weights present =
                weight == DEFAULT || weight > Math.max(stored.weight(), 0) ? stored : wanted;
        return present.withNext(wanted.next() > 0 ? NONE : wanted.next());
    }

    /** Keeps a member that is on trial from hiding a running instance with its id. */
    private Health chooseHealth() {
        if (!transfers.isOnTrial()) {
            return health;
        }
        return new Health(false, Health.NEVER_PASSED, isHealthy() ? TRIAL_OUTPUT : health.output());
    }

    /** Changes both together, so that nobody sees an empty member without its report of a loss. */
    private Status chooseStatus() {
        if (!options.isExclusive()) {
            return new Status("", "");
        }
        if (phase == Phase.JOINING) {
            return new Status(Fields.JOINING, transfers.problem());
        }
        Status published = new Status(fields.status(), fields.problem());
        Status present = new Status(transfers.status(), transfers.problem());
        if (present.equals(published)
                || (statusTimer.isStarted() && !statusTimer.hasElapsed(STATUS_INTERVAL))) {
            return published;
        }
        statusTimer.restart();
        return present;
    }

    private boolean isPast(Phase earlier) {
        return phase.compareTo(earlier) > 0;
    }

    private boolean isReady() {
        return lease == LeaseState.JOINED && isHealthy();
    }

    /** Abandons the slow start or the announcement that led to the previous target. */
    private void setTarget(int weight) {
        if (isRefused()) {
            wanted = fallback();
        }
        target = weight;
        wanted = wanted.withNext(NONE);
        ramp.isOn = false;
        refused = null;
        copyTimer.stop();
        announcedAt = 0;
    }

    private void announce() {
        wanted = wanted.withNext(target == DEFAULT ? group.copy().defaultWeight() : target);
    }

    private void serve() {
        phase = Phase.SERVING;
        wanted = Weights.of(target);
    }

    private void end() {
        phase = Phase.LEFT;
        ramp.isOn = false;
        refused = null;
        if (transfers.hasKeys()) {
            outcome = Outcome.CRASHED;
        }
    }

    /** Returns whether entries should be copied before the member takes its target weight. */
    private boolean wantsCopies() {
        return options.makesCopies() && target != wanted.weight();
    }

    /** Returns whether the member may take its first weight. */
    private boolean join() {
        if (options.isExclusive() && (!transfers.isFounded() || transfers.isOnTrial())) {
            return false;
        }
        if (!wantsCopies()) {
            return true;
        }
        if (!isReady()) {
            copyTimer.stop(); // it is not in the next ring, so no copies are sent
            // The successor of the only owner must have its weight when it gets the id.
            return lease == LeaseState.STANDBY && group.hasCopy() && !group.hasOtherHealthyOwner();
        }
        if (wanted.next() == NONE && group.hasCopy()) {
            announce();
        }
        return awaitCopies();
    }

    /** Returns whether the member may take its target weight. */
    private boolean awaitCopies() {
        if (announcedAt == 0) {
            announcedAt = group.copy().registry();
        }
        boolean isUnlisted = lease == LeaseState.STANDBY || lease == LeaseState.DELETED;
        if (isUnlisted || group.self().isDrained() || !wantsCopies() || hasCopies()) {
            return true;
        }
        if (isRefused()) {
            copyTimer.stop(); // no other member has seen the announcement
            return false;
        }
        if (group.obstacle() != null || copyTimer.hasElapsed(options.limit())) {
            incomplete++;
            return true;
        }
        return false;
    }

    private boolean hasCopies() {
        if (!group.hasCopy()) {
            return false;
        }
        boolean isComplete = group.self().nextWeight() == wanted.next() && transfers.hasCopies();
        if (group.copy().registry() != announcedAt && group.copy().others().isEmpty()) {
            return false; // the registry has restarted, and the others have yet to register again
        }
        if (wanted.weight() == 0 && !group.hasOtherHealthyOwner()) {
            return true; // no member has entries to send
        }
        // The last owner stays until the next one has its weight, or the keys would have none.
        boolean mustStay = target == 0 && group.self().inRing() && group.awaitsNextOwner();
        return isComplete && !mustStay;
    }

    /** Returns whether the member may deregister. */
    private boolean giveUpKeys() {
        if (!hadJoined && !transfers.hasKeys()) {
            return true;
        }
        if (wanted.next() != NONE && !awaitCopies()) {
            return false;
        }
        wanted = Weights.of(0);
        if (options.isExclusive()) {
            return handOver();
        }
        return lease == LeaseState.UNREGISTERED || drain();
    }

    /** Also waits after a lost lease and as a standby, because copies may still list the member. */
    private boolean drain() {
        if (!drainTimer.isStarted() && stored.weight() != 0) {
            if (!leaveTimer.hasElapsed(storeTimeout)) {
                return false;
            }
            outcome = Outcome.UNCONFIRMED;
        }
        return drainTimer.hasElapsed(drainDelay);
    }

    /** Ignores the lease, because an exclusive member may hold keys in any state of it. */
    private boolean handOver() {
        if (group.self().inRing()) {
            drainTimer.stop();
        } else if (drainTimer.hasElapsed(drainDelay) && !transfers.hasKeys()) {
            return true;
        }
        if (!leaveTimer.hasElapsed(drainDelay + 2 * options.limit()) || transfers.isTrying()) {
            return false;
        }
        if (group.self().inRing()) {
            outcome = Outcome.UNCONFIRMED;
        }
        return true;
    }
}
