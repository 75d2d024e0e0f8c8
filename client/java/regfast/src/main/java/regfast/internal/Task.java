// SPDX-License-Identifier: MIT
package regfast.internal;

import java.util.concurrent.CompletableFuture;

/** A task of {@link Threads}. Unlike a {@link java.util.concurrent.Future}, it can be joined. */
public final class Task {
    private final Runnable action;
    private final CompletableFuture<Void> ended = new CompletableFuture<>();
    private Thread thread;
    private boolean isCanceled;

    Task(Runnable action) {
        this.action = action;
    }

    void run() {
        synchronized (this) {
            thread = Thread.currentThread();
            if (isCanceled) {
                thread.interrupt();
            }
        }
        try {
            action.run();
        } finally {
            synchronized (this) {
                thread = null;
            }
            ended.complete(null);
        }
    }

    public boolean hasEnded() {
        return ended.isDone();
    }

    /** Interrupts the task. */
    public synchronized void cancel() {
        isCanceled = true;
        if (thread != null) {
            thread.interrupt();
        }
    }

    /** Cancels the task, and waits for its end even if the calling thread is interrupted. */
    public void stop() {
        cancel();
        ended.join();
    }
}
