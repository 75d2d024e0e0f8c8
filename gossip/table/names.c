/* SPDX-License-Identifier: MIT
 */
#include "gossip/table/names.h"

#include <xxhash.h>

#include "core/base/assert.h"

uint64_t rf_name_hash(uint64_t seed, struct rf_slice name)
{
    return XXH3_64bits_withSeed(name.data, name.size, seed);
}

void rf_name_table_init(struct rf_name_table *table, uint64_t seed)
{
    *table = (struct rf_name_table){.seed = seed};
}

void rf_name_table_fini(struct rf_name_table *table)
{
    rf_hash_table_fini(&table->table);
}

struct rf_name_link *rf_name_table_find(const struct rf_name_table *table, struct rf_slice name)
{
    struct rf_hash_table_link *link =
        rf_hash_table_find(&table->table, rf_name_hash(table->seed, name));
    for (; link != nullptr; link = rf_hash_table_next(link)) {
        struct rf_name_link *found = RF_CONTAINER(link, struct rf_name_link, link);
        if (rf_slice_equal(found->name, name)) {
            return found;
        }
    }
    return nullptr;
}

bool rf_name_table_insert(struct rf_name_table *table, struct rf_name_link *link)
{
    RF_ASSERT(rf_name_table_find(table, link->name) == nullptr);
    if (!rf_hash_table_reserve(&table->table)) {
        return false;
    }
    rf_hash_table_insert(&table->table, &link->link, rf_name_hash(table->seed, link->name));
    return true;
}

void rf_name_table_remove(struct rf_name_table *table, struct rf_name_link *link)
{
    rf_hash_table_remove(&table->table, &link->link);
}
