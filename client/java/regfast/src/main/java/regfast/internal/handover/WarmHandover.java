// SPDX-License-Identifier: MIT
package regfast.internal.handover;

import static java.lang.System.Logger.Level.WARNING;

import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import regfast.Member;
import regfast.Move;
import regfast.RegfastException;
import regfast.Service;
import regfast.internal.Checks;
import regfast.internal.Errors;
import regfast.internal.Task;
import regfast.internal.lease.Lease;
import regfast.internal.lifecycle.Fields;
import regfast.internal.lifecycle.Group;
import regfast.internal.lifecycle.Transfers;
import regfast.internal.ring.Difference;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.watch.GroupWatch;

/**
 * The handover of docs/guides/cache-handover.md. It answers the announcements of all members with
 * transfers, and tells the lifecycle when those of this member are complete.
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
            GroupSnapshot snapshot,
            Group.Copy copy,
            Map<String, WarmTransfer> outgoing,
            List<Move> incoming) {}

    private final Service service;
    private final Lease lease;
    private final GroupWatch watch;
    private final MemberLog log;
    private final Listed listed;
    private final Semaphore slots = new Semaphore(MAX_CONCURRENT_TRANSFERS);
    private final Semaphore changes = new Semaphore(0);

    private Task following;
    private volatile Plan plan = new Plan(null, Group.Copy.NONE, Map.of(), List.of());
    private volatile String obstacle; // why there can be no handover, or null

    // These are guarded by this object's monitor, which precedes the lease's lock.
    private int announced = Fields.NONE;
    private final Set<String> received = new HashSet<>(); // the senders since that announcement

    public WarmHandover(Service service, Lease lease, GroupWatch watch) {
        this.service = service;
        this.lease = lease;
        this.watch = watch;
        log = new MemberLog(service);
        listed = new Listed(service, lease.instance());
    }

    public void start() {
        watch.listen(changes::release);
        following = watch.threads().submit(() -> Errors.repeat(this::follow));
    }

    public void received(String sender) {
        synchronized (this) {
            followAnnouncement();
            boolean fits = received.size() < MAX_SENDERS && sender.length() <= Checks.MAX_NAME_SIZE;
            if (announced != Fields.NONE && fits) {
                received.add(sender);
            }
        }
        report();
    }

    private void followAnnouncement() {
        int next = lease.wanted().fields().weights().next();
        if (next != announced) {
            announced = next;
            received.clear();
        }
    }

    private void report() {
        synchronized (this) {
            followAnnouncement();
            Plan now = plan;
            boolean hasCopies =
                    now.outgoing().values().stream().allMatch(WarmTransfer::isSent)
                            && now.incoming().stream().map(Move::id).allMatch(received::contains);
            lease.observe(new Group(now.copy(), false, obstacle), Transfers.ofCopies(hasCopies));
        }
        lease.changed();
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
        report();
        changes.acquire();
        changes.drainPermits();
        return true;
    }

    private Plan makePlan(GroupSnapshot group) {
        Plan none = new Plan(group, listed.describe(group), Map.of(), List.of());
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
        return new Plan(group, none.copy(), outgoing, difference.gained().moves());
    }

    /** Keeps the transfers that have not changed, cancels the rest, and starts the new ones. */
    private void replace(Plan next) {
        Map<String, WarmTransfer> old = plan.outgoing();
        old.values().stream()
                .filter(t -> next.outgoing().get(t.id()) != t)
                .forEach(WarmTransfer::cancel);
        for (WarmTransfer transfer : next.outgoing().values()) {
            if (old.get(transfer.id()) != transfer) {
                transfer.start(service, watch.threads(), slots, this::report);
            }
        }
        plan = next;
    }

    /** Waits until the application's transfers have returned, for at most the time limit. */
    public void close() {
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
