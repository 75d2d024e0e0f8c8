// SPDX-License-Identifier: MIT
package regfast.internal.handover;

import static java.lang.System.Logger.Level.WARNING;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import regfast.Member;
import regfast.Move;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Service;
import regfast.internal.Checks;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.Task;
import regfast.internal.lease.Fields;
import regfast.internal.lease.Lease;
import regfast.internal.ring.Difference;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.watch.GroupWatch;

/**
 * The handover of docs/guides/warm-restarts.md. It announces each weight before it takes it, and
 * answers the announcements of all members with transfers.
 */
public final class WarmHandover {
    private static final int MAX_CONCURRENT_TRANSFERS = 16;

    /** More than a ring has members. */
    private static final int MAX_SENDERS = 1 << 16;

    /**
     * The transfers in which this member takes part, according to one snapshot.
     *
     * @param snapshot null before the first one
     * @param outgoing by the id of the receiver
     */
    private record Plan(
            GroupSnapshot snapshot, Map<String, WarmTransfer> outgoing, List<Move> incoming) {}

    private final Service service;
    private final Lease lease;
    private final GroupWatch watch;
    private final MemberLog log;
    private final Listed listed;
    private final Semaphore slots = new Semaphore(MAX_CONCURRENT_TRANSFERS);
    private final Semaphore changes = new Semaphore(0);

    /** The senders whose transfers have arrived since the announcement. */
    private final Set<String> received = ConcurrentHashMap.newKeySet();

    private Task joining;
    private Task following;
    private volatile Plan plan = new Plan(null, Map.of(), List.of());
    private volatile String obstacle; // why there can be no handover, or null
    private volatile boolean isStarting = true;

    public WarmHandover(Service service, Lease lease, GroupWatch watch) {
        this.service = service;
        this.lease = lease;
        this.watch = watch;
        log = new MemberLog(service);
        listed = new Listed(service, lease.instance());
        lease.update(fields -> fields.withWeights(0, Fields.UNSET));
    }

    public void start() {
        watch.listen(changes::release);
        following = watch.threads().submit(() -> Errors.repeat(this::follow));
        joining = watch.threads().submit(() -> Errors.repeat(this::join));
    }

    /** Returns whether the member has neither announced nor taken its first weight. */
    public boolean isStarting() {
        return isStarting;
    }

    public void received(String sender) {
        boolean isAwaited = lease.wanted().nextWeight() != Fields.UNSET;
        if (isAwaited && received.size() < MAX_SENDERS && sender.length() <= Checks.MAX_NAME_SIZE) {
            received.add(sender);
            lease.changed();
        }
    }

    /** Takes the first weight, once the present owners have sent their entries. */
    private boolean join() throws InterruptedException {
        // The successor of the only owner must have its weight when it gets the id.
        lease.await(
                () ->
                        lease.isReady()
                                || (isStandby() && plan.snapshot() != null && !hasOtherOwner(plan)),
                Deadline.never());
        Deadline deadline = Deadline.after(service.handoverTimeout());
        // Without a copy in time, the member starts cold.
        lease.await(() -> plan.snapshot() != null || obstacle != null, deadline);
        Plan first = plan;
        if (first.snapshot() != null && hasOtherOwner(first)) {
            handOver(listed.firstWeight(first.snapshot()), deadline);
        }
        take(service.weight().orElse(Fields.UNSET));
        return false;
    }

    public void setWeight(int weight) throws InterruptedException {
        joining.stop();
        handOver(weight, Deadline.after(service.handoverTimeout()));
        take(weight);
    }

    private void take(int weight) {
        lease.update(fields -> fields.withWeights(weight, Fields.UNSET));
        isStarting = false;
        lease.changed();
    }

    /** Announces a weight, and waits for the transfers in both directions. */
    private void handOver(int weight, Deadline deadline) throws InterruptedException {
        GroupSnapshot before = plan.snapshot();
        if (obstacle == null && lease.isReady()) {
            received.clear();
            lease.update(fields -> fields.withWeights(fields.weight(), weight));
            isStarting = false;
            lease.changed();
            lease.await(
                    () ->
                            obstacle != null
                                    || lease.hasEnded()
                                    || isStandby()
                                    || isHandedOver(plan, weight, before),
                    deadline);
        }
        String problem = deadline.hasPassed() ? "the time limit has passed" : obstacle;
        if (problem != null) {
            log.log(
                    WARNING,
                    "the handover for the weight " + weight + " is incomplete: " + problem);
        }
    }

    private boolean isStandby() {
        return Errors.is(lease.error(), Code.STANDBY);
    }

    private boolean hasOtherOwner(Plan now) {
        return listed.countOthers(now.snapshot(), member -> member.inRing() && member.healthy())
                > 0;
    }

    private boolean isHandedOver(Plan now, int weight, GroupSnapshot before) {
        GroupSnapshot group = now.snapshot();
        if (group == null || !listed.announces(group, weight)) {
            return group != null && listed.isDrained(group);
        }
        // After a restart of the registry, the other members have to register again first.
        boolean hasRestarted =
                before != null && before.registryInstance() != group.registryInstance();
        if (!now.outgoing().values().stream().allMatch(WarmTransfer::isSent)
                || (hasRestarted && group.members().size() == 1)) {
            return false;
        }
        if (weight > 0) {
            return !hasOtherOwner(now)
                    || now.incoming().stream().allMatch(move -> received.contains(move.id()));
        }
        // The last owner stays until the next one has its weight, or the keys would have none.
        return listed.self(group).filter(Member::inRing).isEmpty()
                || listed.countOthers(group, m -> m.inRing() && m.nextWeight().orElse(1) != 0) > 0
                || listed.countOthers(
                                group,
                                m -> !m.inRing() && m.healthy() && m.nextWeight().orElse(0) > 0)
                        == 0;
    }

    /** Makes a plan after a change of the group, and waits for the next change. */
    private boolean follow() throws InterruptedException {
        GroupSnapshot latest = watch.current();
        String problem =
                watch.error().filter(Errors::isRefusal).map(Throwable::getMessage).orElse(null);
        if (latest != null && !latest.isLocal()) {
            problem = "it needs the placement v2 or crc32, not " + latest.placement();
        }
        if (latest != null && latest != plan.snapshot()) {
            replace(makePlan(latest));
        }
        obstacle = problem;
        lease.changed();
        changes.acquire();
        changes.drainPermits();
        return true;
    }

    private Plan makePlan(GroupSnapshot group) {
        Plan none = new Plan(group, Map.of(), List.of());
        try {
            if (group.nextRing() == group.ring()
                    || !group.ring().isComputed()
                    || !group.nextRing().isComputed()) {
                return none;
            }
        } catch (RegfastException tooLarge) {
            return none;
        }
        Difference difference = Difference.between(group.ring(), group.nextRing(), listed::isSelf);
        Map<String, WarmTransfer> outgoing = new HashMap<>();
        for (Move move : difference.lost().moves()) {
            Member receiver = group.member(move.id()).orElseThrow();
            WarmTransfer running = plan.outgoing().get(move.id());
            boolean isSame = running != null && running.isFor(receiver, move.share());
            outgoing.put(
                    move.id(),
                    isSame ? running : new WarmTransfer(receiver, move.share(), difference.lost()));
        }
        return new Plan(group, outgoing, difference.gained().moves());
    }

    /** Keeps the transfers that have not changed, cancels the rest, and starts the new ones. */
    private void replace(Plan next) {
        Map<String, WarmTransfer> old = plan.outgoing();
        old.values().stream()
                .filter(t -> next.outgoing().get(t.id()) != t)
                .forEach(WarmTransfer::cancel);
        for (WarmTransfer transfer : next.outgoing().values()) {
            if (old.get(transfer.id()) != transfer) {
                transfer.start(service, watch.threads(), slots, lease::changed);
            }
        }
        plan = next;
    }

    /** Waits until the application's transfers have returned, for at most the time limit. */
    public void close() {
        joining.stop();
        following.stop();
        plan.outgoing().values().forEach(WarmTransfer::cancel);
        try {
            long limit = service.handoverTimeout().toNanos();
            if (!slots.tryAcquire(MAX_CONCURRENT_TRANSFERS, limit, TimeUnit.NANOSECONDS)) {
                log.log(WARNING, "a transfer ignores its interrupt, and still runs");
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
