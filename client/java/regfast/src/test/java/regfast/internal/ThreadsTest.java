// SPDX-License-Identifier: MIT
package regfast.internal;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

class ThreadsTest {
    private final AtomicInteger workers = new AtomicInteger();
    private volatile boolean isAtLimit;
    private volatile CompletableFuture<Void> scheduler = completedFuture(null);
    private final Threads threads = new Threads(this::newThread);

    /** Fails as the JVM does at a limit of threads, or is as slow as on a busy host. */
    private Thread newThread(Runnable task, String name) {
        if (isAtLimit) {
            throw new OutOfMemoryError("unable to create native thread");
        }
        workers.incrementAndGet();
        return new Thread(
                () -> {
                    scheduler.join();
                    task.run();
                },
                name);
    }

    @AfterEach
    void close() {
        scheduler.complete(null);
        threads.close();
    }

    @Test
    void futuresAndListenersOutlastALimitOfThreads() throws Exception {
        threads.schedule(Duration.ofDays(1), () -> {}).cancel(false); // starts the timer
        Listeners listeners = new Listeners(threads);
        CountDownLatch called = new CountDownLatch(1);
        listeners.add(called::countDown);
        isAtLimit = true;
        CompletableFuture<String> result = threads.inPool(completedFuture("done"));
        listeners.fire();
        isAtLimit = false;
        assertEquals("done", result.get(60, SECONDS));
        assertTrue(called.await(60, SECONDS));
    }

    @Test
    void aBurstStartsOneThreadAtATime() throws InterruptedException {
        scheduler = new CompletableFuture<>();
        CountDownLatch done = new CountDownLatch(100);
        for (int i = 0; i < 100; i++) {
            threads.callbacks().execute(done::countDown);
        }
        assertEquals(1, workers.get());
        scheduler.complete(null);
        assertTrue(done.await(60, SECONDS));
    }

    @Test
    void noTaskWaitsForOneThatBlocks() throws Exception {
        scheduler = new CompletableFuture<>();
        CompletableFuture<Void> last = new CompletableFuture<>();
        for (int i = 0; i < 5; i++) {
            threads.callbacks().execute(last::join);
        }
        threads.callbacks().execute(() -> last.complete(null));
        scheduler.complete(null);
        last.get(60, SECONDS);
    }
}
