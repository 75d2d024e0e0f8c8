/* SPDX-License-Identifier: MIT
 *
 * alarms.h - a binary min-heap of deadlines. Threads: one.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"

/* Embedded in its owner. Zeroed: not set. */
struct rf_alarm {
    uint32_t position; /* in the heap, from 1 */
};

/* Zeroed: empty. All fields are private. */
struct rf_alarms {
    struct rf_alarm_entry {
        uint64_t deadline_ns;
        struct rf_alarm *alarm;
    } *heap;
    size_t count;
    size_t capacity;
};

/* Grows the capacity from at least `count` to at least `count` + 1. False: out of memory. */
[[nodiscard]] bool rf_alarms_reserve(struct rf_alarms *alarms, size_t count);

/* The heap must be empty. */
void rf_alarms_fini(struct rf_alarms *alarms);

/* Sets or moves an alarm; its capacity must be reserved. A deadline of 0 clears it. Cost: O(log
 * n). */
void rf_alarm_set(struct rf_alarms *alarms, struct rf_alarm *alarm, uint64_t deadline_ns);

/* Clears the earliest alarm and returns it. There must be one. */
struct rf_alarm *rf_alarms_take(struct rf_alarms *alarms);

/* The earliest alarm; NULL: none. */
static inline struct rf_alarm *rf_alarms_first(const struct rf_alarms *alarms)
{
    return alarms->count == 0 ? nullptr : alarms->heap[0].alarm;
}

static inline bool rf_alarm_is_set(const struct rf_alarm *alarm)
{
    return alarm->position != 0;
}

static inline bool rf_alarm_is_due(const struct rf_alarms *alarms, const struct rf_alarm *alarm,
                                   uint64_t now_ns)
{
    return rf_alarm_is_set(alarm) && alarms->heap[alarm->position - 1].deadline_ns <= now_ns;
}

/* The earliest deadline; UINT64_MAX: none. */
static inline uint64_t rf_alarms_deadline_ns(const struct rf_alarms *alarms)
{
    return alarms->count == 0 ? UINT64_MAX : alarms->heap[0].deadline_ns;
}
