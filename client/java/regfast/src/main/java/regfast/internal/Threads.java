// SPDX-License-Identifier: MIT
package regfast.internal;

import static java.lang.System.Logger.Level.ERROR;
import static java.lang.System.Logger.Level.WARNING;

import java.time.Duration;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import regfast.RegfastException;

/** Owns the threads of one client, so that only a DNS lookup can outlive the client. */
public final class Threads {
    public static final System.Logger LOG = System.getLogger("regfast");

    /** How long closing waits for a thread that ignores its interrupt. */
    private static final Duration JOIN_TIMEOUT = Duration.ofSeconds(10);

    private static final long RETRY_START_MILLIS = 100;

    private final BiFunction<Runnable, String, Thread> factory;
    private final Queue<Runnable> waiting = new ConcurrentLinkedQueue<>();
    private final AtomicBoolean isWorkerComing = new AtomicBoolean();
    private final Set<Thread> threads = ConcurrentHashMap.newKeySet();
    private final ExecutorService pool =
            Executors.newCachedThreadPool(task -> create("worker", task));
    private final ScheduledThreadPoolExecutor timer =
            new ScheduledThreadPoolExecutor(
                    1, task -> create("timer", task), new ThreadPoolExecutor.DiscardPolicy());

    public Threads() {
        this((task, name) -> new Thread(null, task, name, 0, false));
    }

    Threads(BiFunction<Runnable, String, Thread> factory) {
        this.factory = factory;
        timer.setRemoveOnCancelPolicy(true);
    }

    /** Starts a daemon thread, which {@link #close} interrupts and joins. */
    public Thread start(String name, Runnable task) {
        Thread thread = create(name, task);
        thread.start();
        return thread;
    }

    /**
     * Returns a pool without a bound, for tasks that may block, such as the user's. Once it has
     * been closed, a task runs in the calling thread, so that every future still completes.
     */
    public Executor callbacks() {
        return this::execute;
    }

    /** Runs a task in the pool. It runs even if it is canceled first, but is then interrupted. */
    public Task submit(Runnable action) {
        Task task = new Task(action);
        try {
            pool.execute(task::run);
        } catch (RejectedExecutionException closed) {
            // The task may consume the interrupt that ends one of these threads.
            boolean keepsInterrupt =
                    Thread.interrupted() || threads.contains(Thread.currentThread());
            task.cancel();
            task.run();
            if (keepsInterrupt) {
                Thread.currentThread().interrupt();
            } else {
                Thread.interrupted();
            }
        }
        return task;
    }

    /** Runs a task in the pool after a delay, unless it is canceled or the client is closed. */
    public Future<?> schedule(Duration delay, Runnable task) {
        return timer.schedule(() -> execute(task), delay.toNanos(), TimeUnit.NANOSECONDS);
    }

    /** Returns a future with the same result, whose dependent stages run in the pool. */
    public <T> CompletableFuture<T> inPool(CompletableFuture<T> source) {
        CompletableFuture<T> result = new CompletableFuture<>();
        var _ =
                source.whenCompleteAsync(
                        (value, error) -> {
                            if (error == null) {
                                result.complete(value);
                            } else {
                                result.completeExceptionally(Errors.unwrap(error));
                            }
                        },
                        this::execute);
        return result;
    }

    /** Fails a future with the given error, unless it completes in time. Returns that future. */
    public <T> CompletableFuture<T> limit(
            CompletableFuture<T> future, Duration timeout, Supplier<RegfastException> error) {
        if (!future.isDone()) {
            Future<?> expiry = schedule(timeout, () -> future.completeExceptionally(error.get()));
            var _ = future.whenComplete((value, failure) -> expiry.cancel(false));
        }
        return future;
    }

    private void execute(Runnable task) {
        if (pool.isShutdown()) {
            task.run();
            return;
        }
        waiting.add(task);
        callWorker();
    }

    /** Calls one worker at a time, so that a burst of short tasks needs only a few threads. */
    private void callWorker() {
        if (!isWorkerComing.getAndSet(true)) {
            startWorker();
        }
    }

    private void startWorker() {
        try {
            pool.execute(this::work);
        } catch (RejectedExecutionException closed) {
            work();
        } catch (OutOfMemoryError noThread) {
            // The process may be at its limit of threads. The tasks wait until that is over.
            try {
                var _ =
                        timer.schedule(
                                this::startWorker, RETRY_START_MILLIS, TimeUnit.MILLISECONDS);
            } catch (OutOfMemoryError noTimer) {
                isWorkerComing.set(false); // the next task tries again
            }
        }
    }

    private void work() {
        isWorkerComing.set(false);
        for (Runnable task = waiting.poll(); task != null; task = waiting.poll()) {
            if (!waiting.isEmpty() && !pool.isShutdown()) {
                callWorker(); // this task may block
            }
            try {
                task.run();
            } catch (RuntimeException | Error e) {
                Errors.log(e);
            }
            // Only the interrupt of closing applies to the next task too.
            if (Thread.interrupted() && pool.isShutdown()) {
                Thread.currentThread().interrupt();
            }
        }
    }

    private Thread create(String name, Runnable task) {
        threads.removeIf(thread -> thread.getState() == Thread.State.TERMINATED);
        Thread thread = factory.apply(task, "regfast-" + name);
        thread.setDaemon(true);
        thread.setUncaughtExceptionHandler(
                (failed, error) -> LOG.log(ERROR, failed.getName() + " has failed", error));
        threads.add(thread);
        return thread;
    }

    /** Interrupts and joins all threads but the calling one, which may be a callback's. */
    public void close() {
        timer.shutdownNow();
        pool.shutdown();
        long deadline = System.nanoTime() + JOIN_TIMEOUT.toNanos();
        boolean interrupted = Thread.interrupted();
        threads.remove(Thread.currentThread());
        threads.forEach(Thread::interrupt);
        try {
            for (Thread thread : threads) {
                TimeUnit.NANOSECONDS.timedJoin(thread, deadline - System.nanoTime());
                if (thread.isAlive()) {
                    LOG.log(WARNING, thread.getName() + " ignores its interrupt, and still runs");
                }
            }
        } catch (InterruptedException e) {
            interrupted = true;
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
