/* SPDX-License-Identifier: MIT */
#include "gossip/table/previous_nodes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/grow.h"
#include "gossip/codec/message.h"

void rf_previous_nodes_init(struct rf_previous_nodes *previous, uint64_t seed)
{
    *previous = (struct rf_previous_nodes){};
    rf_name_table_init(&previous->names, seed);
}

void rf_previous_nodes_clear(struct rf_previous_nodes *previous)
{
    uint64_t seed = previous->names.seed;
    rf_previous_nodes_fini(previous);
    rf_previous_nodes_init(previous, seed);
}

void rf_previous_nodes_fini(struct rf_previous_nodes *previous)
{
    for (size_t i = 0; i < previous->count; i++) {
        free(previous->list[i]);
    }
    free(previous->list);
    rf_name_table_fini(&previous->names);
    *previous = (struct rf_previous_nodes){};
}

struct rf_previous_node *rf_previous_nodes_find(const struct rf_previous_nodes *previous,
                                                struct rf_slice name)
{
    return (struct rf_previous_node *)rf_name_table_find(&previous->names, name);
}

static struct rf_previous_node *previous_node_add(struct rf_previous_nodes *previous,
                                                  struct rf_slice name)
{
    struct rf_previous_node *previous_node = calloc(1, sizeof(*previous_node) + name.size + 1);
    if (previous_node == nullptr || !RF_GROW(previous->list, previous->count, previous->capacity)) {
        free(previous_node);
        return nullptr;
    }
    memcpy(previous_node->name, name.data, name.size);
    previous_node->link.name = rf_slice(previous_node->name, name.size);
    if (!rf_name_table_insert(&previous->names, &previous_node->link)) {
        free(previous_node);
        return nullptr;
    }
    previous_node->list_index = previous->count;
    previous->list[previous->count++] = previous_node;
    RF_ASSERT(previous->count == previous->names.table.count);
    return previous_node;
}

int rf_previous_nodes_put(struct rf_previous_nodes *previous, struct rf_slice name,
                          const struct rf_address *address, bool was_alive)
{
    RF_ASSERT(name.size > 0 && name.size <= RF_GOSSIP_NAME_SIZE_MAX);
    struct rf_previous_node *previous_node = rf_previous_nodes_find(previous, name);
    if (previous_node == nullptr && previous->count >= RF_PREVIOUS_NODES_MAX) {
        return RF_ELIMIT;
    }
    if (previous_node == nullptr) {
        previous_node = previous_node_add(previous, name);
    }
    if (previous_node == nullptr) {
        return -ENOMEM;
    }
    previous_node->address = *address;
    previous_node->was_alive = was_alive;
    return 0;
}

void rf_previous_nodes_remove(struct rf_previous_nodes *previous, struct rf_slice name)
{
    struct rf_previous_node *previous_node = rf_previous_nodes_find(previous, name);
    if (previous_node == nullptr) {
        return;
    }
    RF_ASSERT(previous->list[previous_node->list_index] == previous_node);
    rf_name_table_remove(&previous->names, &previous_node->link);
    struct rf_previous_node *last = previous->list[--previous->count];
    previous->list[previous_node->list_index] = last;
    last->list_index = previous_node->list_index;
    free(previous_node);
}

static void swap(struct rf_previous_nodes *previous, size_t a, size_t b)
{
    RF_ASSERT(a < previous->count && b < previous->count);
    struct rf_previous_node *previous_node = previous->list[a];
    previous->list[a] = previous->list[b];
    previous->list[b] = previous_node;
    previous->list[a]->list_index = a;
    previous->list[b]->list_index = b;
}

void rf_previous_nodes_shuffle(struct rf_previous_nodes *previous, struct rf_random *random)
{
    for (size_t i = previous->count; i > 1; i--) {
        swap(previous, i - 1, rf_random_below(random, i));
    }
    size_t alive_count = 0;
    for (size_t i = 0; i < previous->count; i++) {
        if (previous->list[i]->was_alive) {
            swap(previous, i, alive_count++);
        }
    }
}
