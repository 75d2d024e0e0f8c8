/* SPDX-License-Identifier: MIT
 */
#include "gossip/table/suspects.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/grow.h"

static bool fires_before(const struct rf_node *a, const struct rf_node *b)
{
    return a->suspicion->deadline_ns < b->suspicion->deadline_ns;
}

static void put_at(struct rf_suspects *suspects, size_t index, struct rf_node *node)
{
    RF_ASSERT(index < suspects->count);
    suspects->list[index] = node;
    node->suspicion->heap_index = index;
}

static void move_up(struct rf_suspects *suspects, size_t index)
{
    struct rf_node *node = suspects->list[index];
    while (index > 0 && fires_before(node, suspects->list[(index - 1) / 2])) {
        put_at(suspects, index, suspects->list[(index - 1) / 2]);
        index = (index - 1) / 2;
    }
    put_at(suspects, index, node);
}

static void move_down(struct rf_suspects *suspects, size_t index)
{
    struct rf_node *node = suspects->list[index];
    for (;;) {
        size_t child = 2 * index + 1;
        if (child + 1 < suspects->count &&
            fires_before(suspects->list[child + 1], suspects->list[child])) {
            child++;
        }
        if (child >= suspects->count || !fires_before(suspects->list[child], node)) {
            break;
        }
        put_at(suspects, index, suspects->list[child]);
        index = child;
    }
    put_at(suspects, index, node);
}

void rf_suspects_fini(struct rf_suspects *suspects)
{
    free(suspects->list);
    *suspects = (struct rf_suspects){};
}

bool rf_suspects_add(struct rf_suspects *suspects, struct rf_node *node,
                     const struct rf_suspicion *suspicion)
{
    RF_ASSERT(node->suspicion == nullptr);
    struct rf_suspicion *copy = malloc(sizeof(*copy));
    if (copy == nullptr || !RF_GROW(suspects->list, suspects->count, suspects->capacity)) {
        free(copy);
        return false;
    }
    *copy = *suspicion;
    node->suspicion = copy;
    suspects->list[suspects->count] = node;
    move_up(suspects, suspects->count++);
    return true;
}

void rf_suspects_remove(struct rf_suspects *suspects, struct rf_node *node)
{
    if (node->suspicion == nullptr) {
        return;
    }
    size_t index = node->suspicion->heap_index;
    RF_ASSERT(index < suspects->count && suspects->list[index] == node);
    struct rf_node *last = suspects->list[--suspects->count];
    if (last != node) {
        put_at(suspects, index, last);
        move_up(suspects, index);
        move_down(suspects, last->suspicion->heap_index);
    }
    free(node->suspicion);
    node->suspicion = nullptr;
}

void rf_suspects_decrease(struct rf_suspects *suspects, struct rf_node *node)
{
    RF_ASSERT(suspects->list[node->suspicion->heap_index] == node);
    move_up(suspects, node->suspicion->heap_index);
}

void rf_suspects_shift(struct rf_suspects *suspects, uint64_t pause_ns, uint64_t floor_ns)
{
    for (size_t i = 0; i < suspects->count; i++) {
        rf_suspicion_shift(suspects->list[i]->suspicion, pause_ns, floor_ns);
    }
    for (size_t i = 1; i < suspects->count; i++) {
        move_up(suspects, i); /* floors of several pauses may have changed the order */
    }
}
