/* SPDX-License-Identifier: MIT
 *
 * hash_table.h - an intrusive chained hash table. It stores hashes only; the caller compares keys.
 * A zeroed table is empty. If the keys are strings, map.h is simpler.
 *
 *   struct rf_hash_table_link *link = rf_hash_table_find(&table, hash);
 *   while (link != NULL && !matches(RF_CONTAINER(link, struct item, link), key)) {
 *       link = rf_hash_table_next(link);
 *   }
 *
 * Hash untrusted keys with a secret seed, to prevent hash flooding.
 *
 * Ownership: the caller owns the items; the table borrows them until they are removed.
 * Cost: 8 bytes per item in addition to its link; an operation visits one or two items.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/container.h"

struct rf_hash_table_link {
    struct rf_hash_table_link *next; /* in the same bucket */
    uint64_t hash;
};

struct rf_hash_table {
    struct rf_hash_table_link *
        *buckets; /* NULL before the first reserve; count is a power of two */
    size_t buckets_count;
    size_t count; /* number of items */
};

/* Frees the buckets and leaves the table empty. The items are not freed. */
void rf_hash_table_fini(struct rf_hash_table *table);

/*
 * Reserves capacity for one more item. Returns false if the first buckets cannot be allocated. If a
 * later allocation fails, the table only becomes slower.
 */
bool rf_hash_table_reserve(struct rf_hash_table *table);

/* Inserts an item after rf_hash_table_reserve. Items may share a hash. */
void rf_hash_table_insert(struct rf_hash_table *table, struct rf_hash_table_link *link,
                          uint64_t hash);

/* Removes an item that is in the table. Does not allocate. */
void rf_hash_table_remove(struct rf_hash_table *table, struct rf_hash_table_link *link);

/* Releases memory after many removals. */
void rf_hash_table_shrink(struct rf_hash_table *table);

/* The first item with a hash, and the next item with the same hash, or NULL. */
struct rf_hash_table_link *rf_hash_table_find(const struct rf_hash_table *table, uint64_t hash);
struct rf_hash_table_link *rf_hash_table_next(const struct rf_hash_table_link *link);

/*
 * Visits the items of up to `buckets_count` buckets, so that a long walk can be interrupted. Pass 0
 * as `cursor`, and then each result until that is 0 again. Between the calls the table may change,
 * but must not shrink. An item that stays in it is visited at least once, and perhaps again if the
 * table grows. `visit` may remove its item, but must not otherwise modify the table.
 */
size_t rf_hash_table_scan(const struct rf_hash_table *table, size_t cursor, size_t buckets_count,
                          void (*visit)(void *context, struct rf_hash_table_link *link),
                          void *context);

/* For the macro below. Returns the item after `link`, the first one for NULL, or NULL at the end.
 */
void *rf_hash_table_after(const struct rf_hash_table *table, const struct rf_hash_table_link *link,
                          size_t link_offset);

/*
 * Loops over the items in unspecified order, as `type *item`; `member` is their link. The body may
 * remove the current item, but must not otherwise modify the table.
 */
#define RF_HASH_TABLE_EACH(item, table, type, member)                                             \
    for (type *item = rf_hash_table_after(table, nullptr, offsetof(type, member)), *item##_next;  \
         item != nullptr &&                                                                       \
         (item##_next = rf_hash_table_after(table, &item->member, offsetof(type, member)), true); \
         item = item##_next)
