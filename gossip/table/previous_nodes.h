/* SPDX-License-Identifier: MIT
 *
 * previous_nodes.h - nodes known before a restart, with their last addresses, like Serf's
 * PreviousNode. They come from the snapshot and are used only to rejoin the cluster.
 *
 * Not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/random.h"
#include "core/encoding/address.h"
#include "gossip/table/names.h"

constexpr int RF_PREVIOUS_NODES_MAX = 65536; /* far more than needed to find a live one */

struct rf_previous_node {
    struct rf_name_link link; /* must be first */
    size_t list_index;
    struct rf_address address;
    bool was_alive; /* false: it had failed */
    char name[];
};

struct rf_previous_nodes {
    struct rf_name_table names;
    struct rf_previous_node **list;
    size_t count;
    size_t capacity;
};

/* `seed` seeds the name hash; see names.h. */
void rf_previous_nodes_init(struct rf_previous_nodes *previous, uint64_t seed);
void rf_previous_nodes_fini(struct rf_previous_nodes *previous);

struct rf_previous_node *rf_previous_nodes_find(const struct rf_previous_nodes *previous,
                                                struct rf_slice name);

/*
 * Adds or updates a node. `name` is copied, and has 1..RF_GOSSIP_NAME_SIZE_MAX bytes.
 * Errors: RF_ELIMIT the table is full; -ENOMEM. The table is unchanged on error.
 */
[[nodiscard]] int rf_previous_nodes_put(struct rf_previous_nodes *previous, struct rf_slice name,
                                        const struct rf_address *address, bool was_alive);

/* Removes a node, if present. The last list entry moves into its slot. */
void rf_previous_nodes_remove(struct rf_previous_nodes *previous, struct rf_slice name);
void rf_previous_nodes_clear(struct rf_previous_nodes *previous);

/* Shuffles the list, with the nodes that were alive first. */
void rf_previous_nodes_shuffle(struct rf_previous_nodes *previous, struct rf_random *random);
