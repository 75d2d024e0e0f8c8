/* SPDX-License-Identifier: MIT
 *
 * previous_nodes.h - nodes by name with the address where they were last seen: what a node knows of
 * its cluster beside its members, from a snapshot, and whom it may call to find the cluster again.
 *
 * Threads: none; one caller at a time.
 */
#ifndef RF_GOSSIP_TABLE_PREVIOUS_NODES_H
#define RF_GOSSIP_TABLE_PREVIOUS_NODES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/random.h"
#include "core/value/address.h"
#include "gossip/table/names.h"

enum { RF_PREVIOUS_NODES_MAX = 65536 /* far more than are needed to find one that is up */ };

struct rf_previous_node {
    struct rf_name_link link; /* first; the name, NUL-terminated, lies behind the struct */
    size_t list_index;
    struct rf_address address;
    bool was_alive; /* when it was last heard of; else it had failed */
    char name[];
};

struct rf_previous_nodes {
    struct rf_name_table names;
    struct rf_previous_node **list;
    size_t count;
    size_t capacity;
};

/* `seed` is of the hash: see names.h. */
void rf_previous_nodes_init(struct rf_previous_nodes *previous, uint64_t seed);
void rf_previous_nodes_fini(struct rf_previous_nodes *previous);

struct rf_previous_node *rf_previous_nodes_find(const struct rf_previous_nodes *previous,
                                                struct rf_slice name);

/*
 * Adds a contact, or replaces what is known of it. `name` is copied: 1..RF_GOSSIP_NAME_SIZE_MAX.
 * Errors: RF_ELIMIT there are RF_PREVIOUS_NODES_MAX others; -ENOMEM. Then nothing has changed.
 */
RF_NODISCARD int rf_previous_nodes_put(struct rf_previous_nodes *previous, struct rf_slice name,
                                       const struct rf_address *address, bool was_alive);

/* Forgets a contact, if there is one of that name; the last of the list takes its place. */
void rf_previous_nodes_remove(struct rf_previous_nodes *previous, struct rf_slice name);
void rf_previous_nodes_clear(struct rf_previous_nodes *previous);

/* Random order, but first all that were alive. */
void rf_previous_nodes_shuffle(struct rf_previous_nodes *previous, struct rf_random *random);

/* Asserts that list and names agree. O(n). */
void rf_previous_nodes_check(const struct rf_previous_nodes *previous);

#endif
