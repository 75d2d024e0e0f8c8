// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerFieldUpdater;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReferenceFieldUpdater;
import java.util.function.LongSupplier;

/**
 * Gives a ring tables while the ring is busy. The cache does not refer to its ring, so its timer
 * does not keep a replaced ring in memory.
 */
final class TableCache {
    // "Lookup tables in Go and Java" in docs/internals/client.md explains these numbers.
    private static final Duration BUSY_PERIOD = Duration.ofSeconds(1);
    private static final Duration IDLE_PERIOD = Duration.ofSeconds(10);
    private static final int BUSY_POINTS = 4 << 20;
    private static final int MAX_BUSY_LOOKUPS = 32768;

    private static final Executor TIMER =
            CompletableFuture.delayedExecutor(IDLE_PERIOD.toNanos(), NANOSECONDS, Runnable::run);

    // Every lookup reads these two fields. Atomic objects would each add a dependent load.
    private static final AtomicReferenceFieldUpdater<TableCache, SectorTables> TABLES =
            AtomicReferenceFieldUpdater.newUpdater(TableCache.class, SectorTables.class, "tables");
    private static final AtomicIntegerFieldUpdater<TableCache> LOOKUPS =
            AtomicIntegerFieldUpdater.newUpdater(TableCache.class, "lookups");

    /**
     * A ring gets tables after this many lookups in one busy period, and loses them after fewer in
     * one idle period.
     */
    private final int busyLookups;

    private final long weight;
    private final LongSupplier clock;
    private final Executor timer;
    private volatile SectorTables tables;

    /** Counts the lookups without tables. */
    private final AtomicInteger scans = new AtomicInteger();

    /** When the current batch of {@link #busyLookups} scans began. */
    private final AtomicLong batchStart;

    /**
     * Counts the lookups with tables in the current idle period. It stops at {@link #busyLookups},
     * so that the readers of a busy ring rarely write to shared memory.
     */
    private volatile int lookups;

    TableCache(long weight) {
        this(weight, System::nanoTime, TIMER);
    }

    /** The clock gives nanoseconds, and the timer runs each task after one idle period. */
    TableCache(long weight, LongSupplier clock, Executor timer) {
        this.weight = weight;
        this.clock = clock;
        this.timer = timer;
        long pointsPerScan = weight / Points.SECTORS + 1;
        busyLookups = (int) Math.min(BUSY_POINTS / pointsPerScan, MAX_BUSY_LOOKUPS);
        batchStart = new AtomicLong(clock.getAsLong());
    }

    /** Counts a lookup, and returns the tables, or null unless the ring is busy. */
    SectorTables use() {
        SectorTables current = tables;
        if (current == null) {
            countScan();
        } else if (lookups < busyLookups) {
            LOOKUPS.incrementAndGet(this);
        }
        return current;
    }

    private void countScan() {
        int count = scans.incrementAndGet();
        if (count % busyLookups != 0) {
            return;
        }
        long now = clock.getAsLong();
        long start = batchStart.getAndSet(now);
        if (now - start <= BUSY_PERIOD.toNanos()) {
            admit();
        }
    }

    void admit() {
        boolean isFirst = TABLES.compareAndSet(this, null, new SectorTables(weight));
        if (isFirst) {
            startIdlePeriod();
        }
    }

    private void startIdlePeriod() {
        lookups = 0;
        timer.execute(this::dropIfIdle);
    }

    private void dropIfIdle() {
        if (lookups < busyLookups) {
            drop();
            return;
        }
        startIdlePeriod();
    }

    /** Releases the tables. Lookups that are reading them can finish. */
    void drop() {
        SectorTables dropped = TABLES.getAndSet(this, null);
        if (dropped != null) {
            dropped.release();
        }
    }
}
