// SPDX-License-Identifier: MIT
package regfast.internal.load;

import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Finds the key with the most load. It counts a sample of the requests with Space-Saving (Metwally,
 * Agrawal and El Abbadi, 2005).
 */
final class LargestKey {
    private static final int COUNTERS = 32;
    private static final int MAX_KEY_LENGTH = 255;
    private static final int SAMPLES_PER_ROUND = 128;
    private static final int WINDOW_ROUNDS = 30;
    private static final int MIN_SAMPLES = 100; // in a window
    private static final int PERCENT_STEP = 10; // the least share or change that is published
    private static final Comparator<Counter> BY_COST = Comparator.comparingLong(Counter::cost);

    private volatile long stride = 1; // the cost for which one sample stands
    private final ReentrantLock lock = new ReentrantLock();
    private final Map<Long, Counter> counters = new HashMap<>(); // by position
    private long samples;
    private long rounds;
    private Result result = Result.NONE;

    private record Counter(long position, String key, long cost) {}

    /** A key, and its percentage of the member's load. */
    record Result(String key, int percent) {
        static final Result NONE = new Result("", 0);
    }

    /** Draws whether a request is to be added. */
    boolean isSampled(int cost) {
        return ThreadLocalRandom.current().nextLong(stride) < cost;
    }

    /** Counts a sampled request, without waiting. */
    void add(String key, long position, int cost) {
        if (!lock.tryLock()) {
            return;
        }
        try {
            Counter old = counters.get(position);
            if (old == null && counters.size() == COUNTERS) {
                old = counters.remove(Collections.min(counters.values(), BY_COST).position);
            }
            long sum = (old == null ? 0 : old.cost) + Math.max(cost, stride);
            String start = key.substring(0, Math.min(key.length(), MAX_KEY_LENGTH));
            counters.put(position, new Counter(position, start, sum));
            samples++;
        } finally {
            lock.unlock();
        }
    }

    /** Ends a round whose requests have had about that cost. */
    Result round(double cost) {
        stride = (long) (cost / SAMPLES_PER_ROUND) + 1;
        lock.lock();
        try {
            if (++rounds % WINDOW_ROUNDS == 0) {
                result = samples < MIN_SAMPLES ? Result.NONE : resultOfWindow();
                samples = 0;
                counters.clear();
            }
            return result;
        } finally {
            lock.unlock();
        }
    }

    private Result resultOfWindow() {
        Counter top = Collections.max(counters.values(), BY_COST);
        double total = (double) counters.values().stream().mapToLong(Counter::cost).sum();
        int percent = (int) (100 * (double) top.cost / total);
        if (Math.abs(percent - result.percent) < PERCENT_STEP && percent >= PERCENT_STEP / 2) {
            percent = result.percent;
        }
        return percent < PERCENT_STEP ? Result.NONE : new Result(top.key, percent);
    }
}
