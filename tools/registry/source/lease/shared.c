/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/shared.h"

#include <sys/eventfd.h>

#include "core/base/clock.h"

RF_COUNTERS_INFO(rf_lease_counters_info, RF_LEASE_COUNTERS);

struct rf_lease_time rf_lease_time_now(void)
{
    return (struct rf_lease_time){rf_clock_boot_ns(), rf_clock_wall_ns() / 1000};
}

struct rf_leases *rf_lease_lock(struct rf_lease_shared *shared)
{
    (void)pthread_mutex_lock(&shared->mutex); /* cannot fail: this thread does not hold it */
    rf_leases_tick(shared->leases, rf_lease_time_now());
    return shared->leases;
}

void rf_lease_unlock(struct rf_lease_shared *shared)
{
    (void)pthread_mutex_unlock(&shared->mutex);
}

void rf_lease_renew_catalog(const struct rf_lease_shared *shared, uint64_t now_ns)
{
    /* Rounded down, so that the readers' cache line changes only once per tick. */
    const uint64_t expires_ns =
        now_ns - now_ns % (RF_LEASES_TICK_MS * RF_MS) + RF_LEASES_SILENCE_MS * RF_MS;
    if (atomic_load(&shared->catalogs->expires_ns) != expires_ns) {
        atomic_store(&shared->catalogs->expires_ns, expires_ns);
    }
}

void rf_lease_wake(const struct rf_lease_shared *shared, enum rf_lease_thread thread)
{
    (void)eventfd_write(shared->wake_fds[thread], 1); /* fails only if it is readable already */
}

void rf_lease_clear_wake(const struct rf_lease_shared *shared, enum rf_lease_thread thread)
{
    eventfd_t count;
    (void)eventfd_read(shared->wake_fds[thread], &count); /* it need not be readable */
}

int rf_lease_timeout_ms(uint64_t deadline_ns)
{
    const uint64_t now_ns = rf_clock_ns();
    return deadline_ns <= now_ns ? 0 : (int)((deadline_ns - now_ns + RF_MS - 1) / RF_MS);
}
