/* SPDX-License-Identifier: MIT
 *
 * address_index.h - an intrusive hash index (core/base/hash_table.h) of nodes by address.
 *
 * An IPv4 address and its IPv4-mapped form are equal here. Several nodes may share an address. The
 * hash is seeded because addresses come from the network.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/hash_table.h"
#include "core/encoding/address.h"

/* As rf_address_equal, but an IPv4 address equals its IPv4-mapped form. */
static inline bool rf_address_is_same(const struct rf_address *a, const struct rf_address *b)
{
    const struct rf_address first = rf_address_unmapped(a);
    const struct rf_address second = rf_address_unmapped(b);
    return rf_address_equal(&first, &second);
}

/* Embedded in the indexed item. The index owns its contents while the item is indexed. */
struct rf_address_link {
    struct rf_hash_table_link link;
    struct rf_address key; /* unmapped; empty while not indexed */
};

struct rf_address_index {
    struct rf_hash_table table;
    uint64_t seed;
};

void rf_address_index_init(struct rf_address_index *index, uint64_t seed);
void rf_address_index_fini(struct rf_address_index *index); /* does not free the items */

/* Reserves capacity for one more item. Returns false if out of memory. */
bool rf_address_index_reserve(struct rf_address_index *index);

/* Indexes an item under `address`, replacing its previous address. Capacity must be reserved. */
void rf_address_index_move(struct rf_address_index *index, struct rf_address_link *link,
                           const struct rf_address *address);

/* Removes an item; does nothing if it is not indexed. */
void rf_address_index_remove(struct rf_address_index *index, struct rf_address_link *link);

/* Returns the item at `address` that follows `after` (NULL: the first one), or NULL. */
struct rf_address_link *rf_address_index_find(const struct rf_address_index *index,
                                              const struct rf_address *address,
                                              const struct rf_address_link *after);
