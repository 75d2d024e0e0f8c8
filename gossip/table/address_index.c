/* SPDX-License-Identifier: MIT */
#include "gossip/table/address_index.h"

#include "core/base/assert.h"
#include "gossip/table/names.h"

void rf_address_index_init(struct rf_address_index *index, uint64_t seed)
{
    *index = (struct rf_address_index){.seed = seed};
}

void rf_address_index_fini(struct rf_address_index *index)
{
    rf_hash_table_fini(&index->table);
}

static uint64_t hash_of(const struct rf_address_index *index, const struct rf_address *key)
{
    return rf_name_hash(index->seed ^ key->port, rf_slice(key->ip, key->ip_size));
}

bool rf_address_index_reserve(struct rf_address_index *index)
{
    return rf_hash_table_reserve(&index->table);
}

void rf_address_index_remove(struct rf_address_index *index, struct rf_address_link *link)
{
    if (link->key.ip_size > 0) {
        rf_hash_table_remove(&index->table, &link->link);
        link->key = (struct rf_address){};
    }
}

void rf_address_index_move(struct rf_address_index *index, struct rf_address_link *link,
                           const struct rf_address *address)
{
    rf_address_index_remove(index, link);
    RF_ASSERT(address->ip_size > 0);
    link->key = rf_address_unmapped(address);
    rf_hash_table_insert(&index->table, &link->link, hash_of(index, &link->key));
}

struct rf_address_link *rf_address_index_find(const struct rf_address_index *index,
                                              const struct rf_address *address,
                                              const struct rf_address_link *after)
{
    struct rf_address key = rf_address_unmapped(address);
    struct rf_hash_table_link *link = after == nullptr
                                          ? rf_hash_table_find(&index->table, hash_of(index, &key))
                                          : rf_hash_table_next(&after->link);
    while (link != nullptr &&
           !rf_address_equal(&RF_CONTAINER(link, struct rf_address_link, link)->key, &key)) {
        link = rf_hash_table_next(link);
    }
    return link == nullptr ? nullptr : RF_CONTAINER(link, struct rf_address_link, link);
}
