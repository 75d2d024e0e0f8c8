/* SPDX-License-Identifier: MIT */
#include "gossip/table/probe_schedule.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/random.h"

/* Where in the circle a node stands. */
struct rf_turn {
    uint64_t hash;
    struct rf_node *node;
};

enum { NAME_HASH_SEED = 0x7377696d /* any that all agree on */ };

static int compare(const void *a, const void *b)
{
    const struct rf_turn *left = a;
    const struct rf_turn *right = b;
    if (left->hash != right->hash) {
        return left->hash < right->hash ? -1 : 1;
    }
    /* equal hashes: by name, which all see alike too */
    struct rf_slice left_name = left->node->link.name;
    struct rf_slice right_name = right->node->link.name;
    size_t size = left_name.size < right_name.size ? left_name.size : right_name.size;
    int order = memcmp(left_name.data, right_name.data, size);
    return order != 0 ? order : left_name.size < right_name.size ? -1 : 1;
}

/* Brings the circle up to date. False: out of memory, or we do not stand in it. */
static bool refresh(struct rf_turns *turns, const struct rf_node_table *table,
                    const struct rf_node *self)
{
    if (turns->version == table->version && turns->count > 0) {
        return true;
    }
    size_t count = rf_node_table_there_count(table);
    if (count > turns->capacity) {
        struct rf_turn *circle = realloc(turns->circle, 2 * count * sizeof(circle[0]));
        if (circle == NULL) {
            return false;
        }
        turns->circle = circle;
        turns->capacity = 2 * count;
    }
    turns->count = 0;
    for (size_t i = 0; i < table->count; i++) {
        struct rf_node *node = table->list[i];
        if (rf_node_is_there(node)) {
            turns->circle[turns->count++] =
                (struct rf_turn){rf_name_hash(NAME_HASH_SEED, node->link.name), node};
        }
    }
    RF_ASSERT(turns->count == count);
    if (!rf_node_is_there(self)) { /* we are leaving */
        turns->count = 0;
        return false;
    }
    qsort(turns->circle, count, sizeof(turns->circle[0]), compare);
    turns->self_index = 0;
    while (turns->circle[turns->self_index].node != self) {
        turns->self_index++;
    }
    turns->version = table->version;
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

/* d(k): over a round, `others` intervals, a permutation of 1 .. others. */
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

struct rf_node *rf_turns_target(struct rf_turns *turns, const struct rf_node_table *nodes,
                                const struct rf_node *self, uint64_t interval)
{
    if (!refresh(turns, nodes, self) || turns->count < 2) {
        return NULL;
    }
    uint64_t place = turns->self_index + distance(interval, turns->count - 1);
    struct rf_node *node = turns->circle[place % turns->count].node;
    RF_ASSERT(node != self && rf_node_is_there(node));
    return node;
}

void rf_turns_fini(struct rf_turns *turns)
{
    free(turns->circle);
    *turns = (struct rf_turns){0};
}
