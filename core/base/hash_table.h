/* SPDX-License-Identifier: MIT
 *
 * hash_table.h - a hash table whose links are embedded in the things: it finds things by a hash,
 * and the caller, who knows the keys, picks the right one of those that share it. A table of zeroes
 * is empty.
 *
 *   struct rf_hash_table_link *link = rf_hash_table_find(&table, hash);
 *   while (link != NULL && !is_the_one(RF_CONTAINER(link, struct thing, link), key)) {
 *       link = rf_hash_table_next(link);
 *   }
 *
 * Whoever takes keys from the network hashes them with a secret seed, so that strangers cannot aim
 * for one bucket.
 *
 * Ownership: things are the caller's; a table borrows them until they are removed.
 * Cost:      8 bytes a thing beside its link; each operation looks at one or two things.
 */
#ifndef RF_CORE_BASE_HASH_TABLE_H
#define RF_CORE_BASE_HASH_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/container.h"

struct rf_hash_table_link {
    struct rf_hash_table_link *next; /* in the bucket */
    uint64_t hash;
};

struct rf_hash_table {
    struct rf_hash_table_link **buckets; /* a power of two of them; NULL before the first reserve */
    size_t buckets_count;
    size_t count; /* of things */
};

/* Frees the table's own memory and leaves it empty; the things stay. */
void rf_hash_table_fini(struct rf_hash_table *table);

/* Makes room for one more thing. False: out of memory. (A table that has buckets always has room:
 * if it cannot grow, it becomes slower.) */
bool rf_hash_table_reserve(struct rf_hash_table *table);

/* Puts in a thing, for which there is room, under `hash`. Things may share a hash. */
void rf_hash_table_insert(struct rf_hash_table *table, struct rf_hash_table_link *link,
                          uint64_t hash);

/* Takes out a thing that is in the table. Allocates nothing. */
void rf_hash_table_remove(struct rf_hash_table *table, struct rf_hash_table_link *link);

/* Gives memory back after many removals. */
void rf_hash_table_shrink(struct rf_hash_table *table);

/* The first thing of that hash, and the next one of the same hash; NULL: there is none. */
struct rf_hash_table_link *rf_hash_table_find(const struct rf_hash_table *table, uint64_t hash);
struct rf_hash_table_link *rf_hash_table_next(const struct rf_hash_table_link *link);

/* Calls `visit` for each thing, in no order to rely on. It may remove the thing that it is given,
 * and changes nothing else in the table. */
void rf_hash_table_visit(struct rf_hash_table *table,
                         void (*visit)(struct rf_hash_table_link *link, void *context),
                         void *context);

#endif
