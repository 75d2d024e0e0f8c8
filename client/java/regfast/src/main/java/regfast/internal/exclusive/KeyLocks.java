// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Deadline;
import regfast.internal.Errors;

/** Has a lock for each key that is being written. */
final class KeyLocks {
    private static final class KeyLock {
        final ReentrantLock lock = new ReentrantLock(true);

        /** Counts the threads that hold the lock or wait for it. */
        int referenceCount;
    }

    private final Map<String, KeyLock> locks = new HashMap<>();
    private final Duration timeout;

    KeyLocks(Duration timeout) {
        this.timeout = timeout;
    }

    void withLock(String key, Runnable action) {
        KeyLock keyLock = retain(key);
        try {
            acquire(key, keyLock.lock);
            try {
                action.run();
            } finally {
                keyLock.lock.unlock();
            }
        } finally {
            release(key, keyLock);
        }
    }

    private synchronized KeyLock retain(String key) {
        KeyLock keyLock = locks.computeIfAbsent(key, unused -> new KeyLock());
        keyLock.referenceCount++;
        return keyLock;
    }

    private synchronized void release(String key, KeyLock keyLock) {
        keyLock.referenceCount--;
        if (keyLock.referenceCount == 0) {
            locks.remove(key);
        }
    }

    private void acquire(String key, ReentrantLock lock) {
        if (lock.isHeldByCurrentThread()) {
            String text = "the key '%s' is written within its own update; return the value instead";
            throw new IllegalStateException(text.formatted(Errors.cleanText(key)));
        }
        boolean isLocked = tryLock(lock, Deadline.after(timeout));
        if (!isLocked) {
            String text = "other updates of the key '%s' have taken %d ms; keep them short";
            throw new RegfastException(
                    Code.UNAVAILABLE, text.formatted(Errors.cleanText(key), timeout.toMillis()));
        }
    }

    /** An interrupt stays set and does not end the wait, because a task must be able to save. */
    private static boolean tryLock(ReentrantLock lock, Deadline deadline) {
        boolean wasInterrupted = false;
        try {
            while (true) {
                try {
                    return lock.tryLock(deadline.remainingNanos(), TimeUnit.NANOSECONDS);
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
