/* SPDX-License-Identifier: MIT
 */
#include "gossip/table/nodes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/grow.h"

constexpr int PICKS_MAX = 64;

void rf_node_table_init(struct rf_node_table *table, size_t count_max, uint64_t seed)
{
    *table = (struct rf_node_table){.count_max = count_max};
    rf_name_table_init(&table->names, seed);
    rf_address_index_init(&table->addresses, seed);
}

static void node_free(struct rf_node *node)
{
    free(node->suspicion);
    free(node->meta);
    free(node);
}

void rf_node_table_fini(struct rf_node_table *table)
{
    for (size_t i = 0; i < table->count; i++) {
        node_free(table->list[i]);
    }
    free(table->list);
    rf_name_table_fini(&table->names);
    rf_address_index_fini(&table->addresses);
    *table = (struct rf_node_table){};
}

struct rf_node *rf_node_table_find(const struct rf_node_table *table, struct rf_slice name)
{
    struct rf_name_link *link = rf_name_table_find(&table->names, name);
    return link == nullptr ? nullptr : rf_node_of(link);
}

static void swap(struct rf_node_table *table, size_t a, size_t b)
{
    RF_ASSERT(a < table->count && b < table->count);
    struct rf_node *node = table->list[a];
    table->list[a] = table->list[b];
    table->list[b] = node;
    table->list[a]->list_index = a;
    table->list[b]->list_index = b;
}

struct rf_node *rf_node_table_add(struct rf_node_table *table, struct rf_slice name,
                                  struct rf_random *random, int *ret_code)
{
    if (table->count >= table->count_max) {
        *ret_code = RF_ELIMIT;
        return nullptr;
    }
    struct rf_node *node = calloc(1, sizeof(*node) + name.size + 1);
    if (node == nullptr || !RF_GROW(table->list, table->count, table->capacity) ||
        !rf_address_index_reserve(&table->addresses)) {
        free(node);
        *ret_code = -ENOMEM;
        return nullptr;
    }
    memcpy(node->name, name.data, name.size);
    node->link.name = rf_slice(node->name, name.size);
    if (!rf_name_table_insert(&table->names, &node->link)) {
        free(node);
        *ret_code = -ENOMEM;
        return nullptr;
    }
    node->state = RF_NODE_DEAD;
    table->state_counts[RF_NODE_DEAD]++;
    node->list_index = table->count;
    table->list[table->count++] = node;
    swap(table, node->list_index, rf_random_below(random, table->count));
    RF_ASSERT(table->count == table->names.table.count);
    return node;
}

void rf_node_table_remove(struct rf_node_table *table, struct rf_node *node)
{
    RF_ASSERT(table->list[node->list_index] == node);
    RF_ASSERT(node->suspicion == nullptr && table->state_counts[node->state] > 0);
    swap(table, node->list_index, table->count - 1);
    table->count--;
    table->state_counts[node->state]--;
    table->version += rf_node_is_live(node);
    rf_node_table_set_registry(table, node, false);
    rf_name_table_remove(&table->names, &node->link);
    rf_address_index_remove(&table->addresses, &node->address_link);
    node_free(node);
}

void rf_node_table_set_address(struct rf_node_table *table, struct rf_node *node,
                               const struct rf_address *address)
{
    RF_ASSERT(table->list[node->list_index] == node);
    if (!rf_address_equal(&node->address, address)) {
        node->real_address = (struct rf_address){};
    }
    node->address = *address;
    rf_address_index_move(&table->addresses, &node->address_link, address);
}

struct rf_node *rf_node_table_at(const struct rf_node_table *table,
                                 const struct rf_address *address, const struct rf_node *after)
{
    struct rf_address_link *link = rf_address_index_find(
        &table->addresses, address, after == nullptr ? nullptr : &after->address_link);
    return link == nullptr ? nullptr : RF_CONTAINER(link, struct rf_node, address_link);
}

void rf_node_table_set_state(struct rf_node_table *table, struct rf_node *node,
                             enum rf_node_state_type state, uint64_t now_ns)
{
    RF_ASSERT(table->state_counts[node->state] > 0 && table->list[node->list_index] == node);
    table->state_counts[node->state]--;
    const bool was_live = rf_node_is_live(node);
    node->state = state;
    table->version += rf_node_is_live(node) != was_live;
    node->state_change_ns = now_ns;
    table->state_counts[state]++;
}

void rf_node_table_set_registry(struct rf_node_table *table, struct rf_node *node, bool is_registry)
{
    rf_list_set(&table->registries, &node->registry_link, is_registry);
    node->is_registry = is_registry;
}

bool rf_node_set_meta(struct rf_node *node, struct rf_slice meta)
{
    if (rf_slice_equal(rf_slice(node->meta, node->meta_size), meta)) {
        return true;
    }
    RF_ASSERT(meta.size <= RF_META_SIZE_MAX);
    uint8_t *copy = nullptr;
    if (meta.size > 0) {
        copy = malloc(meta.size);
        if (copy == nullptr) {
            return false;
        }
        memcpy(copy, meta.data, meta.size);
    }
    free(node->meta);
    node->meta = copy;
    node->meta_size = (uint16_t)meta.size;
    return true;
}

bool rf_node_is_alive_other(const struct rf_node *node, const void *context)
{
    return node->state == RF_NODE_ALIVE && node != context;
}

size_t rf_node_table_pick(const struct rf_node_table *table, struct rf_random *random,
                          bool (*is_wanted)(const struct rf_node *node, const void *context),
                          const void *context, struct rf_node **ret_picks, size_t picks_max)
{
    RF_ASSERT(picks_max <= PICKS_MAX);
    size_t picks_count = 0;
    for (size_t draw = 0; draw < 3 * table->count && picks_count < picks_max; draw++) {
        struct rf_node *node = table->list[rf_random_below(random, table->count)];
        bool is_new = true;
        for (size_t i = 0; i < picks_count; i++) {
            is_new = is_new && ret_picks[i] != node;
        }
        if (is_new && is_wanted(node, context)) {
            ret_picks[picks_count++] = node;
        }
    }
    return picks_count;
}
