// SPDX-License-Identifier: MIT
package regfast.spring;

import java.lang.ref.Cleaner;
import java.lang.ref.Reference;
import java.util.concurrent.RejectedExecutionHandler;
import java.util.concurrent.ThreadPoolExecutor.DiscardPolicy;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.task.SimpleAsyncTaskExecutor;
import org.springframework.core.task.TaskDecorator;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import regfast.Admission;

/**
 * Lets the tasks of Spring's executors keep the key of the request that has submitted them. A
 * TaskDecorator bean would miss the application's own executors.
 */
final class KeyedTasks implements BeanPostProcessor {
    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (bean instanceof ThreadPoolTaskExecutor pool) {
            pool.setTaskDecorator(decorator(pool));
            pool.setRejectedExecutionHandler(
                    releasing((RejectedExecutionHandler) field(pool, "rejectedExecutionHandler")));
        } else if (bean instanceof SimpleAsyncTaskExecutor simple
                && !(bean instanceof TaskScheduler)) {
            simple.setTaskDecorator(decorator(simple));
        }
        return bean;
    }

    /** The executors have no getters for these settings. */
    private static Object field(Object executor, String name) {
        return new DirectFieldAccessor(executor).getPropertyValue(name);
    }

    private static TaskDecorator decorator(Object executor) {
        TaskDecorator own = (TaskDecorator) field(executor, "taskDecorator");
        return task -> keepingKey(own == null ? task : own.decorate(task));
    }

    private static Runnable keepingKey(Runnable task) {
        return KeyedWork.current().<Runnable>map(work -> new Task(task, work)).orElse(task);
    }

    private static RejectedExecutionHandler releasing(RejectedExecutionHandler own) {
        return (task, pool) -> {
            if (own instanceof DiscardPolicy) {
                release(task);
            }
            try {
                own.rejectedExecution(task, pool);
            } catch (RuntimeException e) {
                release(task);
                throw e;
            }
        };
    }

    private static void release(Runnable dropped) {
        if (dropped instanceof Task task) {
            task.release.clean();
        }
    }

    private static final class Task implements Runnable {
        /** Releases the key of a task that an executor has dropped in any other way. */
        private static final Cleaner CLEANER = Cleaner.create();

        private final Runnable task;
        private final Admission admission;
        private final KeyedWork.Scope scope;
        private final Cleaner.Cleanable release;

        Task(Runnable task, KeyedWork origin) {
            this.task = task;
            this.admission = origin.admission.retain();
            this.scope = origin.scope;
            this.release = CLEANER.register(this, admission::close);
        }

        @Override
        public void run() {
            KeyedWork work = new KeyedWork(admission, scope);
            try (work) {
                task.run();
            } finally {
                release.clean();
                Reference.reachabilityFence(this);
            }
        }
    }
}
