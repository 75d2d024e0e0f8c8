// SPDX-License-Identifier: MIT
package regfast.spring;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.springframework.core.task.SimpleAsyncTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;

/** The application's settings remain in effect, although only private fields hold them. */
class KeyedTasksTest {
    private final AtomicBoolean wasCalled = new AtomicBoolean();

    private Runnable decorate(Runnable task) {
        wasCalled.set(true);
        return task;
    }

    @Test
    void aPoolKeepsItsDecorator() {
        ThreadPoolTaskExecutor pool = new ThreadPoolTaskExecutor();
        pool.setTaskDecorator(this::decorate);
        new KeyedTasks().postProcessBeforeInitialization(pool, "pool");
        pool.initialize();
        pool.execute(() -> {});
        pool.shutdown();
        assertTrue(wasCalled.get());
    }

    @Test
    void aPoolKeepsItsRejectionHandler() {
        ThreadPoolTaskExecutor pool = new ThreadPoolTaskExecutor();
        pool.setRejectedExecutionHandler((task, executor) -> wasCalled.set(true));
        new KeyedTasks().postProcessBeforeInitialization(pool, "pool");
        pool.initialize();
        pool.shutdown();
        pool.execute(() -> {});
        assertTrue(wasCalled.get());
    }

    @Test
    void aSimpleExecutorKeepsItsDecorator() {
        try (SimpleAsyncTaskExecutor executor = new SimpleAsyncTaskExecutor()) {
            executor.setTaskDecorator(this::decorate);
            new KeyedTasks().postProcessBeforeInitialization(executor, "executor");
            executor.execute(() -> {});
        }
        assertTrue(wasCalled.get());
    }
}
