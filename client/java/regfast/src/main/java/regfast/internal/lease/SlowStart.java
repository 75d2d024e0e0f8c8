// SPDX-License-Identifier: MIT
package regfast.internal.lease;

import java.time.Duration;
import regfast.Member;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Service;
import regfast.internal.Checks;
import regfast.internal.Deadline;
import regfast.internal.Durations;
import regfast.internal.Errors;
import regfast.internal.watch.Listing;
import regfast.internal.watch.Watches;

/** Raises the weight of a new or recovered member in steps, while its {@link Peers} allow that. */
final class SlowStart implements Runnable {
    static final String PERCENT_KEY = "slow-start-percent";

    private static final int STEPS = 10;
    private static final int USUAL_WEIGHT = 1000;
    private static final Duration TICK = Duration.ofMillis(50);
    private static final Duration READ_INTERVAL = Duration.ofSeconds(1);

    /** A member that is listed as unhealthy reads that much less often. */
    private static final int UNHEALTHY_READ_FACTOR = 10;

    /** Without a list of the members by then, the member takes its full weight. */
    private static final Duration FIRST_READ_TIMEOUT = Duration.ofSeconds(5);

    private final Service service;
    private final Lease lease;
    private final Watches watches;
    private final Runnable release;

    private int step; // from 1 to STEPS; 0 before the first
    private int storedStep;
    private Duration served = Duration.ZERO; // in this step
    private Peers peers; // null if they are yet to be read
    private Deadline lastTick = Deadline.now();
    private Deadline nextRead = Deadline.now();
    private Deadline giveUp; // null until a first read has failed
    private boolean isDrained; // by an operator
    private boolean isSkipped; // the next step is the last
    private boolean isSpared; // as last read while its check failed, a recovery needs no slow start
    private boolean hasMigratedDefault;
    private boolean isOff;

    SlowStart(Service service, Lease lease, Watches watches) {
        this.service = service;
        this.lease = lease;
        this.watches = watches;
        this.release = lease.defer();
    }

    /** Leaves the weight to the caller from now on, who passes the change for it. */
    synchronized void turnOff(int weight) {
        isOff = true;
        lease.update(fields -> fields.withWeights(weight, Fields.UNSET).withPair(PERCENT_KEY, ""));
        release.run();
        notifyAll();
    }

    /** A member that recovers sends its first step together with the passed check. */
    synchronized void setHealth(Fields.Health health) {
        if (isOff || health.isHealthy() == isHealthy()) {
            lease.update(fields -> fields.withHealth(health));
            return;
        }
        if (!health.isHealthy()) {
            peers = null;
        } else if (step > 0 && !isSpared && !hasMigratedDefault) {
            step = 1;
            storedStep = 0;
            served = Duration.ZERO;
            giveUp = null;
            isSkipped = false;
        }
        isSpared = false;
        nextRead = Deadline.now();
        lease.update(fields -> withStep(fields.withHealth(health)));
        notifyAll();
    }

    private boolean isHealthy() {
        return lease.wanted().health().isHealthy();
    }

    @Override
    public void run() {
        Errors.repeat(this::tick);
    }

    private boolean tick() throws InterruptedException {
        if (awaitWork()) {
            try {
                onListing(watches.read(service.group()));
            } catch (RegfastException e) {
                onReadFailed(e);
            }
        }
        if (!advance()) {
            return false;
        }
        Durations.sleep(TICK);
        return true;
    }

    /** Waits while the member is healthy with its full weight. Returns whether a read is due. */
    private synchronized boolean awaitWork() throws InterruptedException {
        while (storedStep == STEPS && isHealthy() && !isOff) {
            peers = null;
            wait();
            lastTick = Deadline.now();
        }
        // It also reads while the check fails, so that it knows its weight when the check passes.
        return !isOff && nextRead.hasPassed() && (step < STEPS || !isHealthy());
    }

    private synchronized void onListing(Listing group) {
        Member self = group.member(service.id()).orElse(null);
        boolean isListedUnhealthy = !isHealthy() && self != null && !self.healthy();
        // A larger group is read less often, which bounds the traffic.
        Duration pause = READ_INTERVAL.plusMillis(group.entries().size());
        boolean holdsBack = true;
        if (peers == null || !isHealthy()) {
            holdsBack = takePeers(group);
        }
        holdsBack = holdsBack && peers.areMostlyEstablished(group.members(), weightOfStep());
        nextRead =
                Deadline.after(pause.multipliedBy(isListedUnhealthy ? UNHEALTHY_READ_FACTOR : 1));
        isDrained = self != null && self.reason().equals("drained");
        if (!isHealthy() && step > 0) {
            // A member that panic mode keeps in the ring stays warm.
            isSpared = !holdsBack || (isListedUnhealthy && self.inRing());
        } else {
            isSkipped |= !holdsBack;
        }
    }

    /** Returns whether the member can hold back beside the others. */
    private boolean takePeers(Listing group) {
        Peers found = new Peers(service, group.members());
        boolean canHoldBack = !found.isEmpty() && !found.haveMigratedDefault();
        if (canHoldBack) {
            try {
                Checks.slowStart(group.placement(), service.weight());
            } catch (IllegalArgumentException e) {
                throw new RegfastException(Code.INVALID, e.getMessage(), e);
            }
        }
        peers = found;
        hasMigratedDefault |= found.haveMigratedDefault() && step == 0;
        return canHoldBack;
    }

    /**
     * An error in the configuration keeps a new member out. An outage only costs the slow start.
     */
    private synchronized void onReadFailed(RegfastException error) {
        nextRead = Deadline.after(READ_INTERVAL);
        isDrained = false;
        if (!isHealthy() && step > 0) {
            isSpared = true;
        } else if (peers != null) {
            return;
        } else if (error.code() == Code.NOT_FOUND || (Errors.isRefusal(error) && step > 0)) {
            isSkipped = true;
        } else if (Errors.isRefusal(error)) {
            String text = "slow start cannot begin: " + error.getMessage();
            lease.explainDelay(new RegfastException(error.code(), text, error));
        } else if (giveUp == null) {
            giveUp = Deadline.after(FIRST_READ_TIMEOUT);
        } else {
            isSkipped = giveUp.hasPassed();
        }
    }

    /** Takes the next step if it is due. Returns false once slow start has been turned off. */
    private synchronized boolean advance() {
        Duration elapsed = lastTick.remaining().negated();
        lastTick = Deadline.now();
        if (isOff) {
            return false;
        }
        if (isSkipped && step < STEPS) {
            takeStep(STEPS);
        } else if (step == 0 && peers != null) {
            takeStep(1);
        } else if (step > 0 && isHealthy() && lease.isRegistered()) {
            serve(elapsed);
        } else if (storedStep > 0 && Errors.is(lease.error(), Code.LIMIT)) {
            isSkipped = false;
            takeStep(storedStep); // or the lease would expire
        }
        return true;
    }

    private void serve(Duration elapsed) {
        Duration stepTime = service.slowStart().dividedBy(STEPS - 1);
        storedStep = step;
        if (!isDrained) {
            // The limit keeps a process that was paused from taking several steps at once.
            served = served.plus(Durations.min(elapsed, stepTime));
        }
        if (step < STEPS && served.compareTo(stepTime) >= 0) {
            served = served.minus(stepTime);
            takeStep(step + 1);
        }
    }

    private void takeStep(int next) {
        step = next;
        lease.update(this::withStep);
        release.run();
    }

    private Fields withStep(Fields fields) {
        if (step == STEPS) {
            int weight = service.weight().orElse(Fields.UNSET);
            return fields.withWeights(weight, Fields.UNSET).withPair(PERCENT_KEY, "");
        }
        return fields.withWeights(weightOfStep(), Fields.UNSET)
                .withPair(PERCENT_KEY, String.valueOf(100 * step / STEPS));
    }

    private int weightOfStep() {
        return (service.weight().orElse(USUAL_WEIGHT) * step + STEPS - 1) / STEPS;
    }
}
