// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

/** The times of a lifecycle's present step and of its next one, in nanoseconds. */
final class Schedule {
    long now;
    long wake;

    /** Starts when {@link #hasElapsed} first asks for it. */
    final class Timer {
        private long start;
        private boolean isStarted;

        boolean isStarted() {
            return isStarted;
        }

        void restart() {
            start = now;
            isStarted = true;
        }

        /** Returns how long it has run. */
        long stop() {
            long elapsed = isStarted ? now - start : 0;
            isStarted = false;
            return elapsed;
        }

        /** Returns whether it has run for a duration, and otherwise asks for a step then. */
        boolean hasElapsed(long duration) {
            if (!isStarted) {
                restart();
            }
            if (now < start + duration) {
                wake = Math.min(wake, start + duration);
                return false;
            }
            return true;
        }
    }
}
