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

    /** Limits a whole group to ten reads a second that look for a drain. */
    private static final long INTERVAL_PER_MEMBER = TimeUnit.MILLISECONDS.toNanos(100);

    private final int fullWeight;
    private final long stepTime;
    private final Timer stepTimer;
    private final Timer readTimer;
    private final long drainInterval;
    private final Timer drainTimer;

    /** Measures the time since the last read, while the member has its full weight. */
    private final Timer idleTimer;

    boolean isOn;
    boolean isReadDue;
    private int members;
    private int defaultWeight = Group.USUAL_WEIGHT;
    private boolean isDrained;

    /** From 1 to STEPS, or 0 before the first read. */
    private int step;

    /** The time that the member had served in this step before stepTimer started. */
    private long served;

    /** A read has found established peers since the start, or since the check began to fail. */
    private boolean hasRead;

    /** An outage keeps the first read from succeeding. */
    private boolean hasReadFailed;

    /** A drain has lasted so long that the next read that shows it restarts the slow start. */
    private boolean isCold;

    /** The last read during a failing check has shown that the recovery needs no slow start. */
    private boolean recoversAtOnce;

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
        defaultWeight = read.defaultWeight() > 0 ? read.defaultWeight() : defaultWeight;
        idleTimer.stop();
        hasReadFailed = false;
        hasRead |= result == Result.ESTABLISHED;
        if (!isHealthy && step > 0) {
            recoversAtOnce = result != Result.ESTABLISHED || read.isKept();
        } else if (result == Result.ESTABLISHED && isCold) {
            takeStep(1);
        } else if (result == Result.ESTABLISHED) {
            step = Math.max(step, 1);
        } else if (result == Result.NEW) {
            step = STEPS;
        } else {
            handleFailedRead(result);
        }
    }

    /** Applies a read that has not shown the group. */
    private void handleFailedRead(Result result) {
        if (hasRead) {
            // A registry that is down or has restarted changes nothing.
            return;
        }
        if (result == Result.UNAVAILABLE) {
            hasReadFailed = true;
            return;
        }
        if (result == Result.DENIED && step == 0) {
            // An error in the configuration keeps a new member out of the group.
            return;
        }
        step = STEPS;
    }

    void changeHealth(boolean isHealthy) {
        if (!isHealthy) {
            hasRead = false;
            hasReadFailed = false;
        } else if (step > 0 && !recoversAtOnce) {
            takeStep(1);
        }
        recoversAtOnce = false;
    }

    /** Takes the next step if it is due. Returns false before the first step. */
    boolean advance(boolean isReady, Weights stored) {
        if (!hasReadFailed) {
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

    /** Measures how long a drain has lasted, and schedules the reads that detect one. */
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
        int full = fullWeight == Fields.DEFAULT ? defaultWeight : fullWeight;
        return (full * step + STEPS - 1) / STEPS;
    }

    Weights weights() {
        if (isComplete()) {
            return Weights.of(fullWeight);
        }
        return new Weights(stepWeight(), Fields.NONE, 100 * step / STEPS);
    }
}
