/* SPDX-License-Identifier: MIT
 *
 * names.h - an intrusive hash table (core/base/hash_table.h) keyed by name.
 *
 * Names come from the network, so the hash is seeded against hash flooding. The table imposes no
 * order, so it cannot make a run depend on memory addresses.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/hash_table.h"
#include "core/base/slice.h"

/* Must be the first field of the item. */
struct rf_name_link {
    struct rf_hash_table_link link;
    struct rf_slice name; /* borrowed from the item */
};

struct rf_name_table {
    struct rf_hash_table table;
    uint64_t seed;
};

/* Seeded XXH3. Used by the tables, and as a fingerprint of a name. */
uint64_t rf_name_hash(uint64_t seed, struct rf_slice name);

void rf_name_table_init(struct rf_name_table *table, uint64_t seed);
void rf_name_table_fini(struct rf_name_table *table); /* does not free the items */

/* Returns the item with that name, or NULL. */
struct rf_name_link *rf_name_table_find(const struct rf_name_table *table, struct rf_slice name);

/* Inserts an item whose link->name is set and not yet in the table. Returns false if out of
 * memory. */
bool rf_name_table_insert(struct rf_name_table *table, struct rf_name_link *link);

/* The item must be in the table. */
void rf_name_table_remove(struct rf_name_table *table, struct rf_name_link *link);
