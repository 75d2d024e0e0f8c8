// SPDX-License-Identifier: MIT
package regfast.internal;

import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Supplier;
import regfast.RegfastException;
import regfast.Subscription;

/** The callbacks and futures that wait for changes of one object. */
public final class Listeners {
    private final Threads threads;
    private final Set<Runnable> listeners = ConcurrentHashMap.newKeySet();

    public Listeners(Threads threads) {
        this.threads = threads;
    }

    /** Notifies all listeners. The caller must hold no lock that they may need. */
    public void fire() {
        listeners.forEach(Runnable::run);
    }

    /** Adds a listener that runs in the thread of {@link #fire}, so it must not block or throw. */
    public Subscription addDirect(Runnable listener) {
        listeners.add(listener);
        return () -> listeners.remove(listener);
    }

    /** Adds a listener that runs in the pool. The changes during one call share the next call. */
    public Subscription add(Runnable listener) {
        return addDirect(new PooledListener(listener));
    }

    /** Is like {@link #when(Supplier)}, for a condition. */
    public CompletableFuture<Void> whenTrue(BooleanSupplier condition) {
        return await(found -> {
            if (condition.getAsBoolean()) {
                found.complete(null);
            }
        });
    }

    /**
     * Returns a future for the first result of a function, which is called now and after each
     * change. If the function throws a RegfastException, the future fails.
     */
    public <T> CompletableFuture<T> when(Supplier<Optional<T>> poll) {
        return await(found -> poll.get().ifPresent(found::complete));
    }

    private <T> CompletableFuture<T> await(Consumer<CompletableFuture<T>> poll) {
        CompletableFuture<T> found = new CompletableFuture<>();
        Runnable check =
                () -> {
                    try {
                        poll.accept(found);
                    } catch (RegfastException e) {
                        found.completeExceptionally(e);
                    }
                };
        Subscription subscription = addDirect(check);
        check.run();
        if (found.isDone()) {
            subscription.close();
            return found;
        }
        CompletableFuture<T> result = threads.inPool(found);
        var _ = result.whenComplete((value, error) -> subscription.close());
        return result;
    }

    private final class PooledListener implements Runnable {
        private final Runnable listener;
        private final AtomicInteger changes = new AtomicInteger();

        PooledListener(Runnable listener) {
            this.listener = listener;
        }

        @Override
        public void run() {
            if (changes.getAndIncrement() > 0) {
                return;
            }
            try {
                threads.callbacks().execute(this::deliver);
            } catch (OutOfMemoryError e) {
                changes.set(0); // or no later change would call the listener
                throw e;
            }
        }

        private void deliver() {
            int delivered;
            do {
                delivered = changes.get();
                try {
                    if (listeners.contains(this)) {
                        listener.run();
                    }
                } catch (RuntimeException | Error e) {
                    Errors.log(e);
                }
            } while (changes.addAndGet(-delivered) > 0);
        }
    }
}
