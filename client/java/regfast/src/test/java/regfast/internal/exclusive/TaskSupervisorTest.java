// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import org.junit.jupiter.api.Test;
import regfast.KeyTask;
import regfast.internal.exclusive.rules.Ranges;

class TaskSupervisorTest extends GateFixture {
    private final TaskSupervisor tasks = new TaskSupervisor(gate, log);

    private Future<Void> supervise(KeyTask task) {
        FutureTask<Void> run =
                new FutureTask<>(() -> {
                    tasks.supervise("key", task);
                    return null;
                });
        threads.callbacks().execute(run);
        return run;
    }

    @Test
    void aFailedTaskStartsLaterEachTimeAndReleasesItsKey() throws Exception {
        List<Long> starts = new CopyOnWriteArrayList<>();
        Future<Void> run =
                supervise(() -> {
                    starts.add(System.nanoTime());
                    throw new AssertionError("a bug in a task");
                });
        until(() -> tasks.failureCount() >= 3);
        gate.admit(NONE, 0);
        until(() -> gate.busy(Ranges.ALL).isEmpty());
        gate.endTasks();
        run.get();
        assertTrue(starts.get(1) - starts.get(0) >= TimeUnit.SECONDS.toNanos(1));
        assertTrue(starts.get(2) - starts.get(1) >= TimeUnit.SECONDS.toNanos(2));
        assertEquals(starts.size(), tasks.failureCount());
    }

    private void cancelTaskThatThrows(Function<InterruptedException, RuntimeException> errorOf)
            throws Exception {
        CountDownLatch started = new CountDownLatch(1);
        Future<Void> run =
                supervise(() -> {
                    started.countDown();
                    try {
                        Thread.sleep(TIMEOUT.toMillis());
                    } catch (InterruptedException e) {
                        throw errorOf.apply(e);
                    }
                });
        until(() -> started.getCount() == 0);
        gate.end(0);
        gate.cancelStopped(0);
        run.get();
    }

    @Test
    void aWrappedCancellationIsNoFailure() throws Exception {
        cancelTaskThatThrows(IllegalStateException::new);
        assertEquals(0, tasks.failureCount());
    }

    @Test
    void anotherErrorAfterTheCancellationIsAFailure() throws Exception {
        cancelTaskThatThrows(interrupt -> new IllegalStateException("cannot save"));
        assertEquals(1, tasks.failureCount());
    }
}
