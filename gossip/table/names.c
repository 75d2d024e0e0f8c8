/* SPDX-License-Identifier: MIT
 */
#include "gossip/table/names.h"

#include <string.h>

#include "core/base/assert.h"

static uint64_t mix(uint64_t a, uint64_t b)
{
    unsigned __int128 product = (unsigned __int128)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* Multiply-and-fold over words, in the manner of wyhash. */
uint64_t rf_name_hash(uint64_t seed, struct rf_slice name)
{
    uint64_t hash = mix(seed ^ 0xa0761d6478bd642f, name.size ^ 0xe7037ed1a0b428db);
    size_t left = name.size;
    const uint8_t *at = name.data;
    while (left > 0) {
        uint64_t word = 0;
        size_t step = left < sizeof(word) ? left : sizeof(word);
        memcpy(&word, at, step);
        hash = mix(hash ^ word ^ 0x8ebc6af09c88c6e3, seed ^ 0x589965cc75374cc3);
        at += step;
        left -= step;
    }
    return mix(hash ^ seed, 0x1d8e4e27c47d124f);
}

void rf_name_table_init(struct rf_name_table *table, uint64_t seed)
{
    *table = (struct rf_name_table){.seed = seed};
}

void rf_name_table_fini(struct rf_name_table *table)
{
    rf_table_fini(&table->table);
}

struct rf_name_link *rf_name_table_find(const struct rf_name_table *table, struct rf_slice name)
{
    struct rf_table_link *link = rf_table_find(&table->table, rf_name_hash(table->seed, name));
    for (; link != NULL; link = rf_table_next(link)) {
        struct rf_name_link *found = RF_CONTAINER(link, struct rf_name_link, link);
        if (rf_slice_equal(found->name, name)) {
            return found;
        }
    }
    return NULL;
}

bool rf_name_table_insert(struct rf_name_table *table, struct rf_name_link *link)
{
    RF_ASSERT(rf_name_table_find(table, link->name) == NULL);
    if (!rf_table_reserve(&table->table)) {
        return false;
    }
    rf_table_insert(&table->table, &link->link, rf_name_hash(table->seed, link->name));
    return true;
}

void rf_name_table_remove(struct rf_name_table *table, struct rf_name_link *link)
{
    rf_table_remove(&table->table, &link->link);
}
