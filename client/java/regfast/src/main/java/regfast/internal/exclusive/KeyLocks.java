// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Deadline;
import regfast.internal.KeyText;

/** Has a lock for each key that is being written. */
final class KeyLocks {
    private static final class KeyLock {
        final Semaphore permit = new Semaphore(1, true);
        volatile Thread owner;

        /** Counts the threads that hold the lock or wait for it. */
        int referenceCount;
    }

    /** One writer's hold on a lock. Any thread may close it, and only the first call counts. */
    final class Turn implements AutoCloseable {
        private final String key;
        private final KeyLock lock;
        private boolean isClosed;

        private Turn(String key, KeyLock lock) {
            this.key = key;
            this.lock = lock;
        }

        @Override
        public synchronized void close() {
            if (isClosed) {
                return;
            }
            isClosed = true;
            lock.owner = null;
            lock.permit.release();
            release(key, lock);
        }
    }

    private final Map<String, KeyLock> locks = new HashMap<>();
    private final Duration timeout;

    KeyLocks(Duration timeout) {
        this.timeout = timeout;
    }

    Turn awaitTurn(String key) {
        KeyLock lock = retain(key);
        try {
            // The allocation comes first, so that a full heap cannot leave the key locked.
            Turn turn = new Turn(key, lock);
            acquire(key, lock);
            return turn;
        } catch (RuntimeException | Error e) {
            release(key, lock);
            throw e;
        }
    }

    private synchronized KeyLock retain(String key) {
        KeyLock keyLock = locks.computeIfAbsent(key, _ -> new KeyLock());
        keyLock.referenceCount++;
        return keyLock;
    }

    private synchronized void release(String key, KeyLock keyLock) {
        keyLock.referenceCount--;
        if (keyLock.referenceCount == 0) {
            locks.remove(key);
        }
    }

    private void acquire(String key, KeyLock lock) {
        if (lock.owner == Thread.currentThread()) {
            throw new IllegalStateException(
                    "the key '%s' is written within its own update; return the value instead"
                            .formatted(KeyText.of(key)));
        }
        boolean isLocked = tryLock(lock, Deadline.after(timeout));
        if (!isLocked) {
            throw new RegfastException(
                    Code.UNAVAILABLE,
                    "other updates of the key '%s' have taken %d ms; keep them short"
                            .formatted(KeyText.of(key), timeout.toMillis()));
        }
        lock.owner = Thread.currentThread();
    }

    /** An interrupt stays set and does not end the wait, because a task must be able to save. */
    private static boolean tryLock(KeyLock lock, Deadline deadline) {
        boolean wasInterrupted = false;
        try {
            while (true) {
                try {
                    return lock.permit.tryAcquire(deadline.remainingNanos(), TimeUnit.NANOSECONDS);
                } catch (InterruptedException e) {
                    wasInterrupted = true;
                }
            }
        } finally {
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }
}
