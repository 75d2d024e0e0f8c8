// SPDX-License-Identifier: MIT
package regfast.internal.handover;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import regfast.Admission;

/** Runs the actions of an admission. Signaling them takes no lock, and runs no user code. */
public abstract class AbstractAdmission implements Admission {
    private final Executor callbacks;
    private final CompletableFuture<Void> keyMoved = new CompletableFuture<>();
    private final CompletableFuture<Void> overdue = new CompletableFuture<>();
    private volatile boolean isClosed;

    protected AbstractAdmission(Executor callbacks) {
        this.callbacks = callbacks;
    }

    /** Is called once, when the admission is closed. */
    protected abstract void release();

    public final void keyMoved() {
        keyMoved.complete(null);
    }

    public final void overdue() {
        overdue.complete(null);
    }

    @Override
    public final boolean isKeyMoved() {
        return keyMoved.isDone();
    }

    @Override
    public final void onKeyMoved(Runnable action) {
        after(keyMoved, () -> runIfOpen(action));
    }

    @Override
    public final void onOverdue(Runnable action) {
        after(
                overdue,
                () -> {
                    synchronized (overdue) {
                        runIfOpen(action);
                    }
                });
    }

    /** The executor's threads log what the task throws. */
    @SuppressWarnings("FutureReturnValueIgnored")
    private void after(CompletableFuture<Void> signal, Runnable task) {
        signal.thenRun(() -> callbacks.execute(task));
    }

    private void runIfOpen(Runnable action) {
        if (!isClosed) {
            action.run();
        }
    }

    @Override
    public final void close() {
        synchronized (overdue) {
            if (isClosed) {
                return;
            }
            isClosed = true;
        }
        release();
    }
}
