/* SPDX-License-Identifier: MIT
 *
 * nodes.h - the nodes that the SWIM machine knows, by name and as a list from which some are picked
 * at random.
 */
#ifndef RF_GOSSIP_TABLE_NODES_H
#define RF_GOSSIP_TABLE_NODES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/random.h"
#include "core/value/address.h"
#include "gossip/codec/message.h"
#include "gossip/table/address_index.h"
#include "gossip/table/names.h"
#include "gossip/table/suspicion.h"

struct rf_node {
    struct rf_name_link link; /* first; the name, NUL-terminated, lies behind the struct */
    size_t list_index;
    struct rf_address address; /* as announced, never normalised; rf_node_table_set_address */
    struct rf_address_link address_link;
    struct rf_address
        real_address; /* where it is, if it announces a wildcard; no address: unknown */
    uint8_t *meta;    /* own copy, as announced; NULL when empty */
    uint16_t meta_size;
    uint8_t vsn[RF_VSN_SIZE];
    uint32_t incarnation;
    enum rf_node_state_type state;
    uint64_t state_change_ns;
    struct rf_suspicion *suspicion; /* runs while suspect, else NULL */
    uint64_t claim_at_ns;           /* not before is looked again whose the name is */
    uint64_t conflict_ns;           /* of the last input in which its name was at two addresses */
    uint64_t notified_ns;           /* of the last in which it was told something alone */
    char name[];
};

static inline struct rf_node *rf_node_of(struct rf_name_link *link)
{
    return (struct rf_node *)link;
}

/* Alive, or only suspected. */
static inline bool rf_node_is_live(const struct rf_node *node)
{
    return node->state == RF_NODE_ALIVE || node->state == RF_NODE_SUSPECT;
}

/* Where to send what is for a node. */
static inline const struct rf_address *rf_node_destination(const struct rf_node *node)
{
    return node->real_address.ip_size > 0 ? &node->real_address : &node->address;
}

/* So many names are looked at for one address: anybody can invent names. */
enum { RF_NODES_AT_MAX = 16 };

struct rf_node_table {
    struct rf_name_table names;
    struct rf_address_index addresses;
    struct rf_node **list; /* n entries in any state, this node included */
    size_t count;
    size_t capacity;
    size_t count_max;
    size_t state_counts[4]; /* by enum rf_node_state_type */
    uint64_t version;       /* changes whenever another set of nodes is alive or suspect */
};

/* How many nodes are alive or suspect. */
static inline size_t rf_node_table_live_count(const struct rf_node_table *table)
{
    return table->state_counts[RF_NODE_ALIVE] + table->state_counts[RF_NODE_SUSPECT];
}

void rf_node_table_init(struct rf_node_table *table, size_t count_max, uint64_t seed);
void rf_node_table_fini(struct rf_node_table *table);

struct rf_node *rf_node_table_find(const struct rf_node_table *table, struct rf_slice name);

/* All changes of address go through here. The new one is not empty. */
void rf_node_table_set_address(struct rf_node_table *table, struct rf_node *node,
                               const struct rf_address *address);

/* A node at that address, in any state, the one that follows `after` (NULL: the first); NULL: there
 * is none. */
struct rf_node *rf_node_table_at(const struct rf_node_table *table,
                                 const struct rf_address *address, const struct rf_node *after);

/*
 * Adds a node that is dead with incarnation 0, swapped into a random place of the list.
 * Returns NULL with *ret_code RF_ELIMIT (count_max is reached) or -ENOMEM.
 */
struct rf_node *rf_node_table_add(struct rf_node_table *table, struct rf_slice name,
                                  struct rf_random *random, int *ret_code);

/* Takes a node out and frees it. The last of the list takes its place. */
void rf_node_table_remove(struct rf_node_table *table, struct rf_node *node);

/* All changes of state go through here, which keeps the counts. */
void rf_node_table_set_state(struct rf_node_table *table, struct rf_node *node,
                             enum rf_node_state_type state, uint64_t now_ns);

/* Replaces the metadata. False: out of memory, the old one is kept. */
bool rf_node_set_meta(struct rf_node *node, struct rf_slice meta);

/*
 * Picks up to `picks_max` different nodes by at most 3 n draws, of those for which `is_wanted`
 * holds. Returns how many.
 */
size_t rf_node_table_pick(const struct rf_node_table *table, struct rf_random *random,
                          bool (*is_wanted)(const struct rf_node *node, const void *context),
                          const void *context, struct rf_node **ret_picks, size_t picks_max);

/* A wanted function for rf_node_table_pick: alive, and not the node `context`. */
bool rf_node_is_alive_other(const struct rf_node *node, const void *context);

/* Asserts that list, names and counts agree. O(n). */
void rf_node_table_check(const struct rf_node_table *table);

#endif
