/* SPDX-License-Identifier: MIT
 *
 * leased.h - the table of leased members (docs/internals/gossip.md).
 *
 * On the wire a leased member is a node. Locally it is kept out of the node table, so it is never
 * probed, used for indirect probes, counted as a voter, or contacted after a restart.
 */
#ifndef RF_GOSSIP_TABLE_LEASED_H
#define RF_GOSSIP_TABLE_LEASED_H

#include "core/value/guest.h"
#include "gossip/codec/message.h"
#include "gossip/table/names.h"

/* Marks a leased member. The tags `via` and `ttl` are not enough: an ordinary node may have
 * them. */
#define RF_LEASED_MARK_TAG "registered-by"
#define RF_LEASED_MARK "http"

struct rf_leased {
    struct rf_name_link link; /* must be first */
    size_t list_index;
    struct rf_address address; /* of the hosting registry */
    struct rf_slice meta;      /* owned */
    struct rf_slice via;       /* points into `meta` */
    uint32_t ttl_s;
    uint32_t incarnation;
    enum rf_node_state_type state; /* never suspect */
    /* When a hosted member expires, an orphan fails, or a tombstone is reaped; otherwise
     * UINT64_MAX. */
    uint64_t end_ns;

    bool is_hosted;        /* this node holds its lease */
    uint64_t new_until_ns; /* until then, a leave message refers to an earlier registration */
    uint64_t intent_ltime; /* of the last intent that this node sent for it */

    /* Used when another node is the host. */
    bool is_orphan;      /* the host is gone */
    bool is_suspected;   /* a suspicion of this incarnation was rebroadcast */
    uint64_t refute_ns;  /* reported dead: fails at this time unless refuted; else UINT64_MAX */
    uint64_t refused_id; /* last request that the host rejected */
    uint64_t done_ids[RF_GUEST_OPS_COUNT]; /* last requests that the host applied */
    char name[];
};

/* To initialize, zero it and call rf_name_table_init on `names`. */
struct rf_leased_table {
    struct rf_name_table names;
    struct rf_leased **list;
    size_t count;
    size_t capacity;
    size_t hosted_count;
};

/* Returns true if the tags describe a leased member. */
bool rf_leased_is_meta(struct rf_slice meta);

/* Copies the tags. Returns false if out of memory, and keeps the old ones. */
bool rf_leased_set_meta(struct rf_leased *leased, struct rf_slice meta);

/* Both return NULL if the name is not found. */
struct rf_leased *rf_leased_table_find(const struct rf_leased_table *leased_table,
                                       struct rf_slice name);
struct rf_leased *rf_leased_table_find_hosted(const struct rf_leased_table *leased_table,
                                              struct rf_slice name);

/* Adds a member in state dead with incarnation 0. Returns NULL if out of memory. */
struct rf_leased *rf_leased_table_add(struct rf_leased_table *leased_table, struct rf_slice name,
                                      struct rf_slice meta);

/* Removes and frees a member; accepts NULL. The last list entry moves into its slot. */
void rf_leased_table_remove(struct rf_leased_table *leased_table, struct rf_leased *leased);

void rf_leased_table_set_hosted(struct rf_leased_table *leased_table, struct rf_leased *leased,
                                bool is_hosted);
void rf_leased_table_fini(struct rf_leased_table *leased_table);

#endif
