/* SPDX-License-Identifier: MIT */
#include "gossip/table/probe_schedule.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/random.h"

/* A node's position in the circle. */
struct rf_probe_position {
    uint64_t hash;
    struct rf_node *node;
};

constexpr int NAME_HASH_SEED = 0x7377696d; /* arbitrary, but equal on all nodes */

static int compare(const void *a, const void *b)
{
    const struct rf_probe_position *left = a;
    const struct rf_probe_position *right = b;
    if (left->hash != right->hash) {
        return left->hash < right->hash ? -1 : 1;
    }
    /* Break ties by name, which is equal on all nodes too. */
    return rf_slice_compare(left->node->link.name, right->node->link.name);
}

/* Rebuilds the circle if needed. Returns false if out of memory, or if `self` is not in it. */
static bool refresh(struct rf_probe_schedule *schedule, const struct rf_node_table *table,
                    const struct rf_node *self)
{
    if (schedule->version == table->version && schedule->count > 0) {
        return true;
    }
    size_t count = rf_node_table_live_count(table);
    if (count > schedule->capacity) {
        struct rf_probe_position *circle = realloc(schedule->circle, 2 * count * sizeof(circle[0]));
        if (circle == nullptr) {
            return false;
        }
        schedule->circle = circle;
        schedule->capacity = 2 * count;
    }
    schedule->count = 0;
    for (size_t i = 0; i < table->count; i++) {
        struct rf_node *node = table->list[i];
        if (rf_node_is_live(node)) {
            schedule->circle[schedule->count++] =
                (struct rf_probe_position){rf_name_hash(NAME_HASH_SEED, node->link.name), node};
        }
    }
    RF_ASSERT(schedule->count == count);
    if (!rf_node_is_live(self)) { /* we are leaving */
        schedule->count = 0;
        return false;
    }
    qsort(schedule->circle, count, sizeof(schedule->circle[0]), compare);
    schedule->self_index = 0;
    while (schedule->circle[schedule->self_index].node != self) {
        schedule->self_index++;
    }
    schedule->version = table->version;
    return true;
}

static uint64_t mix(uint64_t value)
{
    struct rf_random random = {.state = value};
    return rf_random_next(&random);
}

static uint64_t greatest_common_divisor(uint64_t a, uint64_t b)
{
    while (b != 0) {
        uint64_t rest = a % b;
        a = b;
        b = rest;
    }
    return a;
}

/* d(k): a permutation of 1..others over a round of `others` intervals. */
static uint64_t distance(uint64_t interval, uint64_t others)
{
    uint64_t hash = mix(interval / others);
    uint64_t step = 1 + hash % others;
    while (greatest_common_divisor(step, others) != 1) {
        step = step % others + 1;
    }
    uint64_t start = mix(hash) % others;
    return 1 + (start + interval % others * step) % others;
}

struct rf_node *rf_probe_schedule_target(struct rf_probe_schedule *schedule,
                                         const struct rf_node_table *nodes,
                                         const struct rf_node *self, uint64_t interval)
{
    if (!refresh(schedule, nodes, self) || schedule->count < 2) {
        return nullptr;
    }
    uint64_t position = schedule->self_index + distance(interval, schedule->count - 1);
    struct rf_node *node = schedule->circle[position % schedule->count].node;
    RF_ASSERT(node != self && rf_node_is_live(node));
    return node;
}

void rf_probe_schedule_fini(struct rf_probe_schedule *schedule)
{
    free(schedule->circle);
    *schedule = (struct rf_probe_schedule){};
}
