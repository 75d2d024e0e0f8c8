/* SPDX-License-Identifier: MIT */
#include "net/base/alarms.h"

#include "core/base/assert.h"
#include "core/base/grow.h"

static void put(struct rf_alarms *alarms, size_t at, struct rf_alarm_entry entry)
{
    alarms->heap[at] = entry;
    entry.alarm->position = (uint32_t)at + 1;
}

/* Moves the hole `at` up or down until `entry` belongs there. */
static void sift(struct rf_alarms *alarms, size_t at, struct rf_alarm_entry entry)
{
    const struct rf_alarm_entry *heap = alarms->heap;
    for (; at > 0 && entry.deadline_ns < heap[(at - 1) / 2].deadline_ns; at = (at - 1) / 2) {
        put(alarms, at, heap[(at - 1) / 2]);
    }
    for (size_t child; (child = 2 * at + 1) < alarms->count; at = child) {
        child += child + 1 < alarms->count && heap[child + 1].deadline_ns < heap[child].deadline_ns;
        if (heap[child].deadline_ns >= entry.deadline_ns) {
            break;
        }
        put(alarms, at, heap[child]);
    }
    put(alarms, at, entry);
}

bool rf_alarms_reserve(struct rf_alarms *alarms, size_t count)
{
    RF_ASSERT(count <= alarms->capacity);
    return RF_GROW(alarms->heap, count, alarms->capacity);
}

void rf_alarms_fini(struct rf_alarms *alarms)
{
    RF_ASSERT(alarms->count == 0);
    free(alarms->heap);
}

void rf_alarm_set(struct rf_alarms *alarms, struct rf_alarm *alarm, uint64_t deadline_ns)
{
    if (deadline_ns != 0) {
        const size_t at = rf_alarm_is_set(alarm) ? alarm->position - 1 : alarms->count++;
        RF_ASSERT(at < alarms->capacity);
        sift(alarms, at, (struct rf_alarm_entry){deadline_ns, alarm});
    } else if (rf_alarm_is_set(alarm)) {
        const size_t at = alarm->position - 1;
        RF_ASSERT(alarms->heap[at].alarm == alarm);
        alarm->position = 0;
        alarms->count--;
        if (at < alarms->count) {
            sift(alarms, at, alarms->heap[alarms->count]);
        }
    }
}

struct rf_alarm *rf_alarms_take(struct rf_alarms *alarms)
{
    RF_ASSERT(alarms->count > 0);
    struct rf_alarm *alarm = alarms->heap[0].alarm;
    rf_alarm_set(alarms, alarm, 0);
    return alarm;
}
