// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.WARNING;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import regfast.Admission;
import regfast.KeyTask;
import regfast.internal.Checks;
import regfast.internal.Errors;
import regfast.internal.Threads;

/**
 * One run of a task. It has its own thread, so that the interrupt for a key that has to move is
 * never confused with one that ends the caller.
 */
final class TaskRun {
    private static final Duration RESTART_DELAY = Duration.ofSeconds(1);

    private final CountDownLatch mustEnd = new CountDownLatch(1);

    /** This future completes when the task ends, with null unless the task has failed. */
    private final CompletableFuture<Throwable> failure = new CompletableFuture<>();

    private final Thread thread;

    private TaskRun(String key, KeyTask task) {
        thread = new Thread(() -> call(task), "regfast-task " + Errors.cleanText(key));
    }

    /** Runs a task whenever the gate admits its key, until the registration has ended. */
    static void repeat(Gate gate, String key, KeyTask task) throws InterruptedException {
        byte[] bytes = key.getBytes(UTF_8);
        if (bytes.length > Checks.MAX_KEY_SIZE) {
            throw Errors.keyTooLong(bytes);
        }
        while (gate.awaitServed(bytes)) {
            boolean hasEndedEarly;
            try (Admission admission = gate.enter(bytes, Gate.Use.STREAM)) {
                if (admission == null) {
                    continue;
                }
                hasEndedEarly = new TaskRun(key, task).supervise(admission);
            }
            if (hasEndedEarly) {
                gate.awaitEndOfTasks(RESTART_DELAY);
            }
        }
    }

    /** Starts the task, waits for its end, and returns whether it has ended by itself. */
    private boolean supervise(Admission admission) throws InterruptedException {
        admission.onKeyMoved(mustEnd::countDown);
        thread.start();
        try {
            mustEnd.await();
        } catch (InterruptedException e) {
            stop();
            throw e;
        }
        if (!failure.isDone()) {
            stop();
            return false;
        }
        if (failure.join() instanceof RuntimeException unchecked) {
            throw unchecked;
        }
        if (failure.join() instanceof Error error) {
            throw error;
        }
        return true;
    }

    private void stop() {
        thread.interrupt();
        Throwable error = failure.join();
        // Many libraries report an interrupt with an unchecked exception.
        if (error != null) {
            Threads.LOG.log(WARNING, thread.getName() + " has failed after its interrupt", error);
        }
    }

    private void call(KeyTask task) {
        try {
            task.run();
        } catch (InterruptedException expected) {
            // This is the usual end of a task.
        } catch (RuntimeException | Error e) {
            failure.complete(e);
        } finally {
            failure.complete(null);
            mustEnd.countDown();
        }
    }
}
