/* SPDX-License-Identifier: MIT */
#include "net/transport/prefixes.h"

#include <stdlib.h>
#include <xxhash.h>

static uint64_t hash_of(const struct rf_prefixes *prefixes, const struct rf_address *prefix)
{
    return XXH3_64bits_withSeed(prefix->ip, prefix->ip_size, prefixes->seed);
}

void rf_prefixes_fini(struct rf_prefixes *prefixes)
{
    for (int i = 0; i < RF_CLIENT_CLASSES_COUNT; i++) {
        rf_alarms_fini(&prefixes->classes[i].ranks);
    }
    rf_hash_table_fini(&prefixes->table);
}

struct rf_prefix *rf_prefixes_find(const struct rf_prefixes *prefixes,
                                   const struct rf_address *address)
{
    const struct rf_address key = rf_address_prefix(address);
    for (struct rf_hash_table_link *link =
             rf_hash_table_find(&prefixes->table, hash_of(prefixes, &key));
         link != nullptr; link = rf_hash_table_next(link)) {
        struct rf_prefix *prefix = RF_CONTAINER(link, struct rf_prefix, in_table);
        if (rf_address_equal(&prefix->address, &key)) {
            return prefix;
        }
    }
    return nullptr;
}

struct rf_prefix_share *rf_prefixes_largest(const struct rf_prefixes *prefixes,
                                            enum rf_client_class client_class)
{
    struct rf_alarm *first = rf_alarms_first(&prefixes->classes[client_class].ranks);
    return first != nullptr ? RF_CONTAINER(first, struct rf_prefix_share, rank) : nullptr;
}

static void change_count(struct rf_prefixes *prefixes, struct rf_prefix *prefix,
                         enum rf_client_class client_class, int change)
{
    struct rf_prefix_share *share = &prefix->shares[client_class];
    prefix->count += (uint32_t)change;
    share->count += (uint32_t)change;
    const uint64_t rank = (uint64_t)(UINT32_MAX - share->count) << 32 | prefixes->changes_count++;
    rf_alarm_set(&prefixes->classes[client_class].ranks, &share->rank, share->count > 0 ? rank : 0);
    const struct rf_prefix_share *largest = rf_prefixes_largest(prefixes, client_class);
    atomic_store_explicit(&prefixes->classes[client_class].largest,
                          largest != nullptr ? (uint64_t)largest->id << 32 | largest->count : 0,
                          memory_order_relaxed);
    atomic_fetch_add_explicit(&prefixes->classes[client_class].count, (uint32_t)change,
                              memory_order_relaxed);
}

/* Returns NULL if out of memory. */
static struct rf_prefix *add_prefix(struct rf_prefixes *prefixes, const struct rf_address *address)
{
    for (int i = 0; i < RF_CLIENT_CLASSES_COUNT; i++) {
        if (!rf_alarms_reserve(&prefixes->classes[i].ranks, prefixes->table.count)) {
            return nullptr;
        }
    }
    struct rf_prefix *prefix =
        rf_hash_table_reserve(&prefixes->table) ? calloc(1, sizeof(*prefix)) : nullptr;
    if (prefix == nullptr) {
        return nullptr;
    }
    prefix->address = rf_address_prefix(address);
    const uint64_t hash = hash_of(prefixes, &prefix->address);
    rf_hash_table_insert(&prefixes->table, &prefix->in_table, hash);
    for (int i = 0; i < RF_CLIENT_CLASSES_COUNT; i++) {
        prefix->shares[i].id = (uint32_t)hash;
    }
    return prefix;
}

bool rf_prefixes_add(struct rf_prefixes *prefixes, const struct rf_address *address,
                     enum rf_client_class client_class, struct rf_list_link *connection)
{
    struct rf_prefix *prefix = rf_prefixes_find(prefixes, address);
    if (prefix == nullptr) {
        prefix = add_prefix(prefixes, address);
    }
    if (prefix == nullptr) {
        return false;
    }
    rf_list_append(&prefix->shares[client_class].connections, connection);
    change_count(prefixes, prefix, client_class, 1);
    return true;
}

void rf_prefixes_remove(struct rf_prefixes *prefixes, const struct rf_address *address,
                        enum rf_client_class client_class, struct rf_list_link *connection)
{
    struct rf_prefix *prefix = rf_prefixes_find(prefixes, address);
    RF_ASSERT(prefix != nullptr);
    rf_list_remove(&prefix->shares[client_class].connections, connection);
    change_count(prefixes, prefix, client_class, -1);
    if (prefix->count == 0) {
        RF_ASSERT(prefix->begun_count == 0 && prefix->queued.first == nullptr);
        rf_hash_table_remove(&prefixes->table, &prefix->in_table);
        free(prefix);
    }
}

void rf_prefixes_move(struct rf_prefixes *prefixes, const struct rf_address *address,
                      enum rf_client_class from, enum rf_client_class to,
                      struct rf_list_link *connection)
{
    struct rf_prefix *prefix = rf_prefixes_find(prefixes, address);
    RF_ASSERT(prefix != nullptr);
    rf_list_remove(&prefix->shares[from].connections, connection);
    rf_list_append(&prefix->shares[to].connections, connection);
    change_count(prefixes, prefix, to, 1);
    change_count(prefixes, prefix, from, -1);
}

struct rf_prefix_load rf_prefixes_load(const struct rf_prefixes *prefixes,
                                       const struct rf_address *address,
                                       enum rf_client_class client_class)
{
    const struct rf_address key = rf_address_prefix(address);
    const struct rf_prefix *prefix = rf_prefixes_find(prefixes, address);
    return (struct rf_prefix_load){(uint32_t)hash_of(prefixes, &key),
                                   prefix != nullptr ? prefix->shares[client_class].count : 0};
}

struct rf_prefix_load rf_prefixes_largest_load(const struct rf_prefixes *prefixes,
                                               enum rf_client_class client_class)
{
    const uint64_t largest =
        atomic_load_explicit(&prefixes->classes[client_class].largest, memory_order_relaxed);
    return (struct rf_prefix_load){(uint32_t)(largest >> 32), (uint32_t)largest};
}

uint32_t rf_prefixes_count(const struct rf_prefixes *prefixes, enum rf_client_class client_class)
{
    return atomic_load_explicit(&prefixes->classes[client_class].count, memory_order_relaxed);
}
