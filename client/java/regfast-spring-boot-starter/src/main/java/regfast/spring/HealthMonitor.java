// SPDX-License-Identifier: MIT
package regfast.spring;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import regfast.Registration;

/** Runs the application's health check periodically, and reports changes to the registration. */
final class HealthMonitor implements AutoCloseable {
    /** The health of the application. */
    interface Check {
        /** Returns why the application is unhealthy, or nothing. It may block. */
        Optional<String> failure();
    }

    /** A single failure moves no keys. Nor does the change of readiness just before a shutdown. */
    private static final int FALL = 2;

    private static final long RECHECK_MILLIS = 1000;
    private static final Log LOG = LogFactory.getLog(HealthMonitor.class);

    private final Check check;
    private final Duration interval;
    private final Duration timeout;

    /** One thread waits, while the other runs a check that may hang. */
    private final ExecutorService threads = Executors.newFixedThreadPool(2, HealthMonitor::daemon);

    private final Semaphore wakeUps = new Semaphore(0);
    private Future<Optional<String>> running;
    private volatile boolean isHealthy;

    HealthMonitor(Check check, Duration interval, Duration timeout) {
        this.check = check;
        this.interval = interval;
        this.timeout = timeout;
    }

    /** Runs one check. A check that has timed out is awaited again, so that they never pile up. */
    Optional<String> check() throws InterruptedException {
        if (running == null || running.isDone()) {
            running = threads.submit(check::failure);
        }
        try {
            return running.get(timeout.toMillis(), TimeUnit.MILLISECONDS);
        } catch (TimeoutException e) {
            return Optional.of("no result within " + timeout.toMillis() + " ms");
        } catch (ExecutionException e) {
            return Optional.of(e.getCause().getClass().getName());
        }
    }

    /** Starts the periodic checks, after a first one with the given result. */
    void start(Registration registration, boolean isHealthy) {
        this.isHealthy = isHealthy;
        threads.execute(() -> run(registration, isHealthy ? 0 : FALL));
    }

    /** Returns what was last reported. */
    boolean isHealthy() {
        return isHealthy;
    }

    /** Runs the next check at once. */
    void wakeUp() {
        wakeUps.release();
    }

    private void run(Registration registration, int initialFailures) {
        int failures = initialFailures;
        String reported = null;
        while (!threads.isShutdown()) {
            try {
                pause(failures);
                Optional<String> failure = check();
                if (failure.isEmpty()) {
                    if (failures >= FALL) {
                        isHealthy = true;
                        registration.setHealthy();
                        LOG.info("The health check passes");
                    }
                    failures = 0;
                    reported = null;
                } else {
                    failures = Math.min(failures + 1, FALL);
                    if (failures == FALL && !failure.get().equals(reported)) {
                        isHealthy = false;
                        registration.setUnhealthy(failure.get());
                        reported = failure.get();
                        LOG.warn("The member is unhealthy: " + reported);
                    }
                }
            } catch (InterruptedException | RejectedExecutionException e) {
                return;
            } catch (Throwable e) {
                LOG.error("Cannot report the health of the member", e);
            }
        }
    }

    private void pause(int failures) throws InterruptedException {
        long millis = interval.toMillis();
        if (failures > 0) {
            Thread.sleep(Math.min(millis, RECHECK_MILLIS));
        } else if (wakeUps.tryAcquire(millis, TimeUnit.MILLISECONDS)) {
            wakeUps.drainPermits();
        }
    }

    @Override
    public void close() {
        threads.shutdownNow();
    }

    private static Thread daemon(Runnable task) {
        Thread thread = new Thread(task, "regfast-health");
        thread.setDaemon(true);
        return thread;
    }
}
