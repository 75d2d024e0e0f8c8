// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

import java.util.concurrent.TimeUnit;
import regfast.internal.lifecycle.Fields.Weights;
import regfast.internal.lifecycle.Read.Result;
import regfast.internal.lifecycle.Schedule.Timer;

/** The rules of a slow start, which raises the weight of a new or recovered member in steps. */
final class Ramp {
    private static final int STEPS = 10;

    /** After reads have failed for this long, the member takes its full weight. */
    private static final long FIRST_READ_TIMEOUT = TimeUnit.SECONDS.toNanos(5);

    private static final long MIN_DRAIN_INTERVAL = TimeUnit.SECONDS.toNanos(5);

    /** With this, a whole group at its full weights reads at most ten times a second. */
    private static final long INTERVAL_PER_MEMBER = TimeUnit.MILLISECONDS.toNanos(100);

    private final int fullWeight;
    private final long stepTime;
    private final Timer stepTimer;
    private final Timer readTimer;
    private final long drainInterval;
    private final Timer drainTimer;
    private final Timer idleTimer; // since the last read, at the full weight

    boolean isOn;
    boolean isReadDue;
    private int step; // from 1 to STEPS; 0 before the first read
    private long served; // in this step, before its timer has started
    private boolean hasRead; // since the start, or since the check began to fail
    private boolean hasFirstReadFailed; // because of an outage
    private int members;
    private boolean isDrained;
    private boolean isCold; // the next read of this long drain repeats the slow start
    private boolean isSpared; // as last read while its check failed, a recovery needs no slow start

    Ramp(int fullWeight, long duration, Schedule schedule) {
        this.fullWeight = fullWeight;
        stepTime = duration / (STEPS - 1);
        stepTimer = schedule.new Timer();
        readTimer = schedule.new Timer();
        drainInterval = Math.max(duration / 2, MIN_DRAIN_INTERVAL);
        drainTimer = schedule.new Timer();
        idleTimer = schedule.new Timer();
        isOn = duration > 0;
    }

    boolean isComplete() {
        return step == STEPS;
    }

    void setRead(Read read, boolean isHealthy) {
        Result result = read.result();
        isDrained = read.isDrained();
        isCold &= isDrained;
        isReadDue = false;
        members = read.members();
        idleTimer.stop();
        hasFirstReadFailed = false;
        hasRead |= result == Result.ESTABLISHED;
        if (!isHealthy && step > 0) {
            isSpared = result != Result.ESTABLISHED || read.isKept();
        } else if (result == Result.ESTABLISHED && isCold) {
            takeStep(1);
        } else if (result == Result.ESTABLISHED) {
            step = Math.max(step, 1);
        } else if (result == Result.MIGRATED && step == 0) {
            isOn = false;
        } else if (result == Result.NEW || result == Result.MIGRATED) {
            step = STEPS;
        } else if (hasRead) {
            return; // a registry that is down or has restarted changes nothing
        } else if (result == Result.UNAVAILABLE) {
            hasFirstReadFailed = true;
        } else if (result == Result.NOT_FOUND || step > 0) { // a denial keeps a new member out
            step = STEPS;
        }
    }

    void changeHealth(boolean isHealthy) {
        if (!isHealthy) {
            hasRead = false;
            hasFirstReadFailed = false;
        } else if (step > 0 && !isSpared) {
            takeStep(1);
        }
        isSpared = false;
    }

    /** Takes the next step if it is due. Returns false until there is a first one. */
    boolean advance(boolean isReady, Weights stored) {
        if (!hasFirstReadFailed) {
            readTimer.stop();
        } else if (readTimer.hasElapsed(FIRST_READ_TIMEOUT)) {
            step = STEPS;
        }
        if (step == 0) {
            return false;
        }
        // A step counts only once it is stored, so a process that was paused takes just one.
        if (isComplete() || !isReady || isDrained || !stored.equals(weights())) {
            served += stepTimer.stop();
        } else if (stepTimer.hasElapsed(stepTime - served)) {
            takeStep(step + 1);
        }
        watchForDrain();
        return true;
    }

    /** At its full weight, a member reads now and then, since nothing else tells it of a drain. */
    private void watchForDrain() {
        if (!isDrained) {
            drainTimer.stop();
        }
        long interval = Math.max(drainInterval, members * INTERVAL_PER_MEMBER);
        isCold = isDrained && drainTimer.hasElapsed(interval);
        isReadDue = isComplete() && idleTimer.hasElapsed(interval);
    }

    private void takeStep(int next) {
        step = next;
        served = 0;
        stepTimer.stop();
    }

    int stepWeight() {
        int full = fullWeight == Fields.DEFAULT ? Group.USUAL_WEIGHT : fullWeight;
        return (full * step + STEPS - 1) / STEPS;
    }

    Weights weights() {
        if (isComplete()) {
            return Weights.of(fullWeight);
        }
        return new Weights(stepWeight(), Fields.NONE, 100 * step / STEPS);
    }
}
