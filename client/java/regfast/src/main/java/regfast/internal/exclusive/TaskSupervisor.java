// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.concurrent.atomic.AtomicLong;
import regfast.Admission;
import regfast.KeyTask;
import regfast.internal.Checks;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.KeyText;
import regfast.internal.handover.MemberLog;

/** Runs the application's tasks while their keys are served, and restarts them. */
final class TaskSupervisor {
    private static final Duration RESTART_DELAY = Duration.ofSeconds(1);

    private final Gate gate;
    private final MemberLog log;
    private final AtomicLong failureCount = new AtomicLong();

    TaskSupervisor(Gate gate, MemberLog log) {
        this.gate = gate;
        this.log = log;
    }

    long failureCount() {
        return failureCount.get();
    }

    /** Runs a task whenever the gate admits its key, until the registration has ended. */
    void supervise(String key, KeyTask task) throws InterruptedException {
        byte[] keyBytes = key.getBytes(UTF_8);
        if (keyBytes.length > Checks.MAX_KEY_SIZE) {
            throw Errors.keyTooLong(keyBytes);
        }
        int failuresInARow = 0;
        while (gate.awaitServed(keyBytes)) {
            Deadline longRun = Deadline.after(Backoff.LONGEST_DELAY);
            TaskRun run = new TaskRun(key, task);
            Admission admission = gate.enter(keyBytes, Gate.Use.STREAM);
            if (admission == null) {
                continue;
            }
            try (admission) {
                run.runToEnd(admission);
            } finally {
                run.failure().ifPresent(error -> reportFailure(key, error));
            }

            boolean hasFailed = run.failure().isPresent();
            if (!hasFailed || longRun.hasPassed()) {
                failuresInARow = 0;
            }
            if (hasFailed || !run.wasCanceled()) {
                gate.awaitEndOfTasks(Backoff.delay(RESTART_DELAY, failuresInARow));
            }
            if (hasFailed) {
                failuresInARow++;
            }
        }
    }

    private void reportFailure(String key, Throwable error) {
        failureCount.incrementAndGet();
        log.log(
                System.Logger.Level.ERROR,
                "a task has failed, and will be started again (the key '%s')"
                        .formatted(KeyText.of(key)),
                error);
    }
}
