// SPDX-License-Identifier: MIT
package regfast.internal;

import java.io.InterruptedIOException;

/**
 * Cancels a task by interrupting its thread, but only between {@link #enter} and {@link #exit}. An
 * interrupt elsewhere could hit the pool's next task, or close a file channel of the application.
 */
public final class Interrupter {
    private Thread thread;
    private boolean isCanceled;
    private boolean hasInterrupted;

    /** Lets the calling thread be interrupted, or throws if the task has been canceled. */
    public synchronized void enter() throws InterruptedIOException {
        if (isCanceled) {
            throw new InterruptedIOException("it has been canceled");
        }
        thread = Thread.currentThread();
    }

    /** Ends that, and takes back an interrupt by {@link #cancel}. */
    public synchronized void exit() {
        thread = null;
        if (hasInterrupted) {
            hasInterrupted = false;
            Thread.interrupted();
        }
    }

    public synchronized void cancel() {
        isCanceled = true;
        if (thread != null) {
            hasInterrupted = true;
            thread.interrupt();
        }
    }
}
