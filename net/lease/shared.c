/* SPDX-License-Identifier: MIT */
#include "net/lease/shared.h"

#include <errno.h>

#include "core/base/clock.h"
#include "core/base/text.h"

RF_COUNTERS_INFO(rf_lease_counters_info, RF_LEASE_COUNTERS);

struct rf_lease_time rf_lease_time_now(void)
{
    return (struct rf_lease_time){rf_clock_boot_ns(), rf_clock_wall_ns() / 1000};
}

struct rf_leases *rf_lease_lock(struct rf_lease_shared *shared)
{
    pthread_mutex_lock(&shared->mutex); /* cannot fail: the caller does not hold the mutex */
    rf_leases_tick(shared->leases, rf_lease_time_now());
    return shared->leases;
}

void rf_lease_unlock(struct rf_lease_shared *shared)
{
    pthread_mutex_unlock(&shared->mutex);
}

void rf_lease_renew_catalog(const struct rf_lease_shared *shared, uint64_t now_ns)
{
    /* All workers read `expires_ns`, and each store invalidates that cache line on their cores.
     * Rounding the time down to a multiple of RF_LEASES_TICK_MS limits the stores to one per
     * tick. */
    const uint64_t expires_ns =
        now_ns - now_ns % (RF_LEASES_TICK_MS * RF_MS) + RF_LEASES_SILENCE_MS * RF_MS;
    if (atomic_load(&shared->catalogs->expires_ns) != expires_ns) {
        atomic_store(&shared->catalogs->expires_ns, expires_ns);
    }
}

void rf_lease_wake(const struct rf_lease_shared *shared, enum rf_lease_thread thread)
{
    rf_loop_wake(&shared->loops[thread]);
}

void rf_lease_report_holds(struct rf_lease_shared *shared, size_t count)
{
    const bool had_holds = rf_counter_get(&shared->counters.lease_holds) > 0;
    rf_counter_set(&shared->counters.lease_holds, count > 0);
    if (count > 0 && !had_holds) {
        rf_log(&shared->log, RF_LOG_WARN,
               "lease_hold_started text=\"nearly all members have stopped renewing, so they stay "
               "listed; check that they can reach the registries\"");
    } else if (count == 0 && had_holds) {
        rf_log(&shared->log, RF_LOG_INFO, "lease_hold_ended");
    }
}
