/* SPDX-License-Identifier: MIT
 *
 * nodes.h - the SWIM node table: indexed by name and address, with a list for random selection.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/list.h"
#include "core/base/random.h"
#include "core/encoding/address.h"
#include "gossip/codec/message.h"
#include "gossip/table/address_index.h"
#include "gossip/table/names.h"
#include "gossip/table/suspicion.h"

struct rf_swim_claim; /* private to gossip/swim/claim.c */

struct rf_node {
    struct rf_name_link link; /* must be first */
    size_t list_index;
    struct rf_address address; /* as advertised, not normalized; see rf_node_table_set_address */
    struct rf_address_link address_link;
    struct rf_address real_address; /* real address if it advertises a wildcard; empty if unknown */
    uint8_t *meta;                  /* owned copy; NULL when empty */
    uint16_t meta_size;
    uint8_t vsn[RF_VSN_SIZE];
    bool is_registry;   /* by its tags; it is then in the table's `registries` */
    bool is_unverified; /* it has not answered since this node was away: swim/verify.c */
    struct rf_list_link registry_link;
    uint32_t incarnation;
    enum rf_node_state_type state;
    uint64_t state_change_ns;
    uint64_t returned_ns;           /* when a claim last revived it at its address; 0: never */
    struct rf_suspicion *suspicion; /* non-NULL only while suspect */
    struct rf_swim_claim *claims;   /* the claims to its name, newest first; borrowed */
    uint64_t conflict_ns;           /* last input that reported its name at a second address */
    uint64_t notified_ns;           /* last input that sent it a direct notification */
    char name[];
};

static inline struct rf_node *rf_node_of(struct rf_name_link *link)
{
    return (struct rf_node *)link;
}

/* Returns true if the node is alive or suspect. */
static inline bool rf_node_is_live(const struct rf_node *node)
{
    return node->state == RF_NODE_ALIVE || node->state == RF_NODE_SUSPECT;
}

/* Returns the address to send to. */
static inline const struct rf_address *rf_node_destination(const struct rf_node *node)
{
    return node->real_address.ip_size > 0 ? &node->real_address : &node->address;
}

/* Maximum number of nodes examined per address, since a peer can invent names. */
constexpr int RF_NODES_AT_MAX = 16;

struct rf_node_table {
    struct rf_name_table names;
    struct rf_address_index addresses;
    struct rf_node **list; /* nodes in any state, including this one */
    size_t count;
    struct rf_list registries; /* those of them with `is_registry` */
    size_t capacity;
    size_t count_max;
    size_t state_counts[4]; /* by enum rf_node_state_type */
    uint64_t version;       /* changes with the set of alive and suspect nodes */
};

/* Returns the number of alive and suspect nodes. */
static inline size_t rf_node_table_live_count(const struct rf_node_table *table)
{
    return table->state_counts[RF_NODE_ALIVE] + table->state_counts[RF_NODE_SUSPECT];
}

void rf_node_table_init(struct rf_node_table *table, size_t count_max, uint64_t seed);
void rf_node_table_fini(struct rf_node_table *table);

struct rf_node *rf_node_table_find(const struct rf_node_table *table, struct rf_slice name);

/* The only way to change an address, which must not be empty. */
void rf_node_table_set_address(struct rf_node_table *table, struct rf_node *node,
                               const struct rf_address *address);

/* Returns the node at `address`, in any state, that follows `after` (NULL: the first one), or
 * NULL. */
struct rf_node *rf_node_table_at(const struct rf_node_table *table,
                                 const struct rf_address *address, const struct rf_node *after);

/* Adds a node in state dead with incarnation 0, at a random list position. On failure returns NULL
 * and sets *ret_code to RF_ELIMIT (count_max reached) or -ENOMEM. */
struct rf_node *rf_node_table_add(struct rf_node_table *table, struct rf_slice name,
                                  struct rf_random *random, int *ret_code);

/* Removes and frees a node. The last list entry moves into its slot. */
void rf_node_table_remove(struct rf_node_table *table, struct rf_node *node);

/* The only way to change a state; maintains the counts. */
void rf_node_table_set_state(struct rf_node_table *table, struct rf_node *node,
                             enum rf_node_state_type state, uint64_t now_ns);

/* The only way to change `is_registry`. */
void rf_node_table_set_registry(struct rf_node_table *table, struct rf_node *node,
                                bool is_registry);

/* Replaces the metadata. Returns false if out of memory, and keeps the old value. */
bool rf_node_set_meta(struct rf_node *node, struct rf_slice meta);

/* Picks up to `picks_max` distinct random nodes that satisfy `is_wanted`, in at most 3n draws, like
 * memberlist's kRandomNodes. Returns their number. */
size_t rf_node_table_pick(const struct rf_node_table *table, struct rf_random *random,
                          bool (*is_wanted)(const struct rf_node *node, const void *context),
                          const void *context, struct rf_node **ret_picks, size_t picks_max);

/* Predicate for rf_node_table_pick: the node is alive and is not `context`. */
bool rf_node_is_alive_other(const struct rf_node *node, const void *context);
