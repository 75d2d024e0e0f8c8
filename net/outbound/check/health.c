/* SPDX-License-Identifier: MIT */
#include "net/outbound/check/health.h"

#include "core/base/clock.h"

/* Returns whether the count has reached `max`. */
static bool count_up(uint32_t *count, uint32_t max)
{
    *count += *count < max;
    return *count >= max;
}

void rf_health_count(struct rf_health *health, const struct rf_check_settings *settings,
                     enum rf_check_result result)
{
    if (result == RF_CHECK_PASSED) {
        health->failures_count = health->timeouts_count = 0;
        if (count_up(&health->passes_count, settings->rise) || !health->has_passed) {
            health->is_failing = health->is_timeout = false;
        }
        health->has_passed = true;
        return;
    }
    health->passes_count = 0;
    health->is_failing |= count_up(&health->failures_count, settings->fall);
    if (result == RF_CHECK_TIMED_OUT) {
        health->is_timeout |= count_up(&health->timeouts_count, settings->fall);
    } else {
        health->timeouts_count = 0;
        health->is_timeout = false;
    }
}

uint64_t rf_health_period_ns(const struct rf_health *health,
                             const struct rf_check_settings *settings)
{
    const bool is_confirming = health->failures_count > 0 && !health->is_failing;
    return settings->interval_ms * RF_MS / (is_confirming ? 2 : 1);
}

enum rf_failure rf_health_failure(const struct rf_health *health)
{
    if (!health->has_passed) {
        return RF_FAILURE_NEVER_PASSED;
    }
    return health->is_timeout ? RF_FAILURE_TIMEOUT : RF_FAILURE_ERROR;
}
