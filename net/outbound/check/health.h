/* SPDX-License-Identifier: MIT
 *
 * health.h - turns the results of a check into health, and schedules its attempts.
 */
#pragma once

#include "core/value/check_target.h"
#include "core/value/member.h"

enum rf_check_result { RF_CHECK_PASSED, RF_CHECK_ERROR, RF_CHECK_TIMED_OUT };

/* Zeroed: no result yet. The service is healthy if it has passed and is not failing. */
struct rf_health {
    bool has_passed; /* ever */
    bool is_failing; /* from `fall` consecutive failures until `rise` passes, or the first ever */
    bool is_timeout; /* it is failing, and no error came with or after its last `fall` timeouts */
    uint32_t failures_count; /* these three are consecutive, and stop at their threshold */
    uint32_t timeouts_count;
    uint32_t passes_count;
};

/* In both functions, `settings` has its defaults filled in. */
void rf_health_count(struct rf_health *health, const struct rf_check_settings *settings,
                     enum rf_check_result result);

/* The time from the start of one attempt to the next: the interval, or half of it while a failure
 * is being confirmed. Attempts never overlap. */
uint64_t rf_health_period_ns(const struct rf_health *health,
                             const struct rf_check_settings *settings);

/* For a service that is not healthy. */
enum rf_failure rf_health_failure(const struct rf_health *health);
