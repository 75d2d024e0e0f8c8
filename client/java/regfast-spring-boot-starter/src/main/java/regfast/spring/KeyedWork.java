// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.HashSet;
import java.util.Optional;
import java.util.Set;
import regfast.Admission;

/** Marks a thread as working on a key, so that the tasks that it starts keep that key too. */
final class KeyedWork implements AutoCloseable {
    /** The work that stems from one request. */
    static final class Scope {
        private final Set<KeyedWork> running = new HashSet<>();
        private boolean isInterrupted;

        /** Interrupts the threads of present and later work, for as long as that lasts. */
        synchronized void interrupt() {
            isInterrupted = true;
            running.forEach(work -> work.thread.interrupt());
        }

        private synchronized void add(KeyedWork work) {
            running.add(work);
            if (isInterrupted) {
                work.thread.interrupt();
            }
        }

        private synchronized void remove(KeyedWork work) {
            running.remove(work);
            if (isInterrupted) {
                Thread.interrupted();
            }
        }
    }

    private static final ThreadLocal<KeyedWork> CURRENT = new ThreadLocal<>();

    final Admission admission;
    final Scope scope;
    private final KeyedWork outer = CURRENT.get();
    private final Thread thread = Thread.currentThread();

    /** Takes over the admission. The same thread must close the result. */
    KeyedWork(Admission admission, Scope scope) {
        this.admission = admission;
        this.scope = scope;
        scope.add(this);
        CURRENT.set(this);
    }

    static Optional<KeyedWork> current() {
        return Optional.ofNullable(CURRENT.get());
    }

    @Override
    public void close() {
        CURRENT.set(outer);
        scope.remove(this);
        admission.close();
    }
}
