/* SPDX-License-Identifier: MIT
 *
 * names.h - finds things by name: a table (core/base/hash_table.h) whose links are embedded in the
 * things.
 *
 * Names come from the network, so the hash is seeded: a stranger cannot aim for one bucket. The
 * table never orders anything, and so it cannot make a run depend on addresses.
 */
#ifndef RF_GOSSIP_TABLE_NAMES_H
#define RF_GOSSIP_TABLE_NAMES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/hash_table.h"
#include "core/base/slice.h"

/* First in the thing it belongs to. */
struct rf_name_link {
    struct rf_hash_table_link link;
    struct rf_slice name; /* borrowed from the thing */
};

struct rf_name_table {
    struct rf_hash_table table;
    uint64_t seed;
};

/* Seeded XXH3: the hash that the tables use, and a fingerprint of a name. */
uint64_t rf_name_hash(uint64_t seed, struct rf_slice name);

void rf_name_table_init(struct rf_name_table *table, uint64_t seed);
void rf_name_table_fini(struct rf_name_table *table); /* the things stay */

/* The thing of that name, or NULL. */
struct rf_name_link *rf_name_table_find(const struct rf_name_table *table, struct rf_slice name);

/* Inserts a thing whose link->name is set and not in the table. False: out of memory. */
bool rf_name_table_insert(struct rf_name_table *table, struct rf_name_link *link);

/* Removes a thing that is in the table. */
void rf_name_table_remove(struct rf_name_table *table, struct rf_name_link *link);

#endif
