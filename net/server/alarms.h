/* SPDX-License-Identifier: MIT
 *
 * alarms.h - deadlines of any length, the earliest first: a binary heap. Threads: one.
 */
#ifndef RF_NET_SERVER_ALARMS_H
#define RF_NET_SERVER_ALARMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"

/* Embedded in what is to be woken. Zeroed: not set. */
struct rf_alarm {
    uint32_t place; /* in the heap, from 1 */
};

/* Zeroed: empty. All fields are private. */
struct rf_alarms {
    struct rf_alarm_entry {
        uint64_t deadline_ns;
        struct rf_alarm *alarm;
    } * heap;
    size_t count;
    size_t capacity;
};

/* Makes room for one more alarm than `count`, for which there is room. False: out of memory. */
RF_NODISCARD bool rf_alarms_reserve(struct rf_alarms *alarms, size_t count);

/* No alarm may be set any more. */
void rf_alarms_fini(struct rf_alarms *alarms);

/* Sets or moves an alarm for which room was reserved. A deadline of 0 clears it. Cost: O(log n). */
void rf_alarm_set(struct rf_alarms *alarms, struct rf_alarm *alarm, uint64_t deadline_ns);

/* Clears the earliest alarm and returns it. There must be one. */
struct rf_alarm *rf_alarms_take(struct rf_alarms *alarms);

static inline bool rf_alarm_is_set(const struct rf_alarm *alarm)
{
    return alarm->place != 0;
}

/* The earliest deadline; UINT64_MAX: none. */
static inline uint64_t rf_alarms_deadline_ns(const struct rf_alarms *alarms)
{
    return alarms->count == 0 ? UINT64_MAX : alarms->heap[0].deadline_ns;
}

#endif
