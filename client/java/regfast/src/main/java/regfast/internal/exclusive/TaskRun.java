// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.InterruptedIOException;
import java.net.SocketTimeoutException;
import java.nio.channels.ClosedByInterruptException;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.stream.Stream;
import regfast.Admission;
import regfast.KeyTask;
import regfast.internal.KeyText;

/**
 * One run of a task. It has its own thread, so that the interrupt for a key that has to move is
 * never confused with one that ends the caller.
 */
final class TaskRun {
    /** The search among an exception's causes is bounded, because they can form a cycle. */
    private static final int MAX_CAUSES = 32;

    private final CountDownLatch mustEnd = new CountDownLatch(1);
    private final CompletableFuture<Void> ended = new CompletableFuture<>();
    private final Thread thread;
    private volatile boolean wasCanceled;
    private volatile Throwable failure;

    TaskRun(String key, KeyTask task) {
        thread = new Thread(() -> call(task), "regfast-task " + KeyText.of(key));
    }

    boolean wasCanceled() {
        return wasCanceled;
    }

    Optional<Throwable> failure() {
        return Optional.ofNullable(failure);
    }

    /**
     * Starts the task, and always waits for its end. It cancels the task if the key has to move, or
     * if the calling thread is interrupted.
     */
    void runToEnd(Admission admission) throws InterruptedException {
        admission.onKeyMoved(mustEnd::countDown);
        thread.start();
        try {
            mustEnd.await();
        } finally {
            cancel();
        }
    }

    private void cancel() {
        if (ended.isDone()) {
            return;
        }
        wasCanceled = true;
        thread.interrupt();
        ended.join();
    }

    private void call(KeyTask task) {
        try {
            task.run();
        } catch (Exception | Error e) {
            boolean isCancellation = wasCanceled && isCausedByInterrupt(e);
            if (!isCancellation) {
                failure = e;
            }
        } finally {
            ended.complete(null);
            mustEnd.countDown();
        }
    }

    /** Searches the causes too, because many libraries wrap an interrupt in another exception. */
    private static boolean isCausedByInterrupt(Throwable error) {
        return Stream.iterate(error, Objects::nonNull, Throwable::getCause)
                .limit(MAX_CAUSES)
                .anyMatch(TaskRun::isInterrupt);
    }

    private static boolean isInterrupt(Throwable error) {
        boolean isInterruptedIo =
                error instanceof InterruptedIOException
                        && !(error instanceof SocketTimeoutException);
        return isInterruptedIo
                || error instanceof InterruptedException
                || error instanceof ClosedByInterruptException
                || error instanceof CancellationException;
    }
}
