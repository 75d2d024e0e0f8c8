// SPDX-License-Identifier: MIT
package regfast.internal.lease;

import java.time.Duration;
import regfast.Member;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Service;
import regfast.internal.Checks;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.lifecycle.Group;
import regfast.internal.lifecycle.Lifecycle;
import regfast.internal.lifecycle.Read;
import regfast.internal.lifecycle.Read.Result;
import regfast.internal.watch.Listing;
import regfast.internal.watch.Watches;

/**
 * Reads the group, and tells the lifecycle whether its {@link Peers} let a new or recovered member
 * hold back. The lease's lock guards its fields.
 */
final class SlowStart implements Runnable {
    static final String PERCENT_KEY = "slow-start-percent";

    private static final Duration READ_INTERVAL = Duration.ofSeconds(1);

    /** A member that is listed as unhealthy reads that much less often. */
    private static final int UNHEALTHY_READ_FACTOR = 10;

    private final Service service;
    private final Lease lease;
    private final Watches watches;

    private Peers peers; // null if they are yet to be read
    private Duration pause = Duration.ZERO; // until the next read

    SlowStart(Service service, Lease lease, Watches watches) {
        this.service = service;
        this.lease = lease;
        this.watches = watches;
    }

    /** Makes a read due. The caller holds the lease's lock. */
    void changeHealth(boolean isHealthy) {
        pause = Duration.ZERO;
        if (!isHealthy) {
            peers = null;
        }
    }

    @Override
    public void run() {
        Errors.repeat(this::read);
    }

    private boolean read() throws InterruptedException {
        lease.await(() -> lease.ask(this::needsReads), Deadline.never());
        try {
            Listing group = watches.read(service.group());
            lease.report(life -> onListing(life, group));
        } catch (RegfastException e) {
            lease.report(life -> onFailure(life, e));
            lease.explainDelay("slow start cannot begin", e);
        }
        lease.await(() -> pause.isZero(), Deadline.after(lease.ask(life -> pause)));
        return true;
    }

    private boolean needsReads(Lifecycle life) {
        if (!life.needsReads()) {
            peers = null; // they can be large
        }
        return life.needsReads();
    }

    private void onListing(Lifecycle life, Listing group) {
        Member self = group.member(service.id()).orElse(null);
        boolean isDrained = self != null && self.reason().equals("drained");
        boolean isUnhealthy = !life.isHealthy() && self != null && !self.healthy();
        life.setRead(
                new Read(
                        classify(life, group),
                        isDrained,
                        isUnhealthy && self.inRing(),
                        group.entries().size(),
                        Group.defaultWeight(group.placement(), group.members())));
        // A larger group is read less often, which bounds the traffic.
        Duration interval = READ_INTERVAL.plusMillis(group.entries().size());
        pause = interval.multipliedBy(isUnhealthy ? UNHEALTHY_READ_FACTOR : 1);
    }

    /** Throws a RegfastException if the group's placement allows no slow start. */
    private Result classify(Lifecycle life, Listing group) {
        if (peers == null || !life.isHealthy()) {
            Peers found = new Peers(service, group.members());
            if (found.isEmpty()) {
                return Result.NEW;
            }
            try {
                Checks.slowStart(group.placement(), service.weight());
            } catch (IllegalArgumentException e) {
                throw new RegfastException(Code.INVALID, e.getMessage(), e);
            }
            peers = found;
        }
        boolean mayHoldBack = peers.areMostlyEstablished(group.members(), life.stepWeight());
        return mayHoldBack ? Result.ESTABLISHED : Result.NEW;
    }

    private void onFailure(Lifecycle life, RegfastException error) {
        Result result = error.code() == Code.NOT_FOUND ? Result.NOT_FOUND : Result.UNAVAILABLE;
        life.setRead(
                new Read(Errors.isRefusal(error) ? Result.DENIED : result, false, false, 0, 0));
        pause = READ_INTERVAL;
    }
}
