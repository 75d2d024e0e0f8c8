/* SPDX-License-Identifier: MIT
 *
 * health.h - a member is sick after three failed checks in a row, and healthy after one good check.
 */
#ifndef RF_TOOLS_COMMON_CHECK_HEALTH_H
#define RF_TOOLS_COMMON_CHECK_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

enum { RF_HEALTH_FAILURES_MAX = 3 }; /* one slow answer shall not move keys */

/* Zeroed: healthy. Set `is_sick` for a service that has to pass a check first. */
struct rf_health {
    bool is_sick;
    uint8_t failures_count; /* in a row, up to RF_HEALTH_FAILURES_MAX */
};

/* Counts the result of one check. Returns whether `is_sick` has changed. */
static inline bool rf_health_count(struct rf_health *health, bool is_good)
{
    const bool was_sick = health->is_sick;
    if (is_good) {
        *health = (struct rf_health){0};
    } else if (health->failures_count < RF_HEALTH_FAILURES_MAX) {
        health->is_sick |= ++health->failures_count == RF_HEALTH_FAILURES_MAX;
    }
    return health->is_sick != was_sick;
}

/*
 * A checker's clock ticks twice in an interval. Each tick ends the try that is under way. Returns
 * whether it also begins one: every second tick does, and each tick while a failure is to be
 * confirmed. So a service that hangs is sick within two and a half intervals.
 */
static inline bool rf_health_wants_try(const struct rf_health *health, bool has_just_tried)
{
    return !has_just_tried || (health->failures_count > 0 && !health->is_sick);
}

#endif
