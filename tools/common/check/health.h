/* SPDX-License-Identifier: MIT
 *
 * health.h - a member becomes unhealthy after three consecutive failed checks, and healthy after
 * one passed check.
 */
#ifndef RF_TOOLS_COMMON_CHECK_HEALTH_H
#define RF_TOOLS_COMMON_CHECK_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

enum { RF_HEALTH_FAILURES_MAX = 3 }; /* one slow reply must not move keys */

/* Zeroed: healthy. Set `is_unhealthy` for a service that has to pass a check first. */
struct rf_health {
    bool is_unhealthy;
    uint8_t failures_count; /* consecutive, up to RF_HEALTH_FAILURES_MAX */
};

/* Counts the result of one check. Returns whether `is_unhealthy` has changed. */
static inline bool rf_health_count(struct rf_health *health, bool is_good)
{
    const bool was_unhealthy = health->is_unhealthy;
    if (is_good) {
        *health = (struct rf_health){0};
    } else if (health->failures_count < RF_HEALTH_FAILURES_MAX) {
        health->is_unhealthy |= ++health->failures_count == RF_HEALTH_FAILURES_MAX;
    }
    return health->is_unhealthy != was_unhealthy;
}

/*
 * A checker ticks twice per interval, and each tick ends the current attempt. Returns whether this
 * tick also starts one: normally every second tick does, but every tick while a failure is being
 * confirmed. A hung service is therefore unhealthy within 2.5 intervals.
 */
static inline bool rf_health_wants_attempt(const struct rf_health *health, bool has_just_tried)
{
    return !has_just_tried || (health->failures_count > 0 && !health->is_unhealthy);
}

#endif
