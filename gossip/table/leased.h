/* SPDX-License-Identifier: MIT
 *
 * leased.h - the guests that a node knows (gossip/serf/guest/README.md).
 *
 * On the wire a guest is a node. Here it is not in the table of nodes. So it is never probed, asked
 * for help, counted as a voter, or called after a restart.
 */
#ifndef RF_GOSSIP_TABLE_LEASED_H
#define RF_GOSSIP_TABLE_LEASED_H

#include "core/value/guest.h"
#include "gossip/codec/message.h"
#include "gossip/table/names.h"

/* An ordinary node may have the tags `via` and `ttl` too. This third tag makes a guest. */
#define RF_LEASED_MARK_TAG "registered-by"
#define RF_LEASED_MARK "http"

struct rf_leased {
    struct rf_name_link link; /* first */
    size_t list_index;
    struct rf_address address; /* of its host */
    struct rf_slice meta;      /* owned */
    struct rf_slice via;       /* in `meta` */
    uint32_t ttl_s;
    uint32_t incarnation;
    enum rf_node_state_type state; /* never suspect */
    /* A hosted guest leaves then, an orphan fails, and a guest that is gone is forgotten.
     * UINT64_MAX: it is none of them. */
    uint64_t end_ns;

    bool is_hosted;        /* this node speaks for it */
    uint64_t new_until_ns; /* until then, news of its leave is about an earlier life */
    uint64_t intent_ltime; /* of the last intent that this node has sent for it */

    /* If another node is its host. */
    bool is_orphan;      /* that host is gone */
    bool is_suspected;   /* a suspicion of this incarnation was passed on */
    uint64_t refute_ns;  /* it is said to be dead, and fails then; UINT64_MAX: it is not */
    uint64_t refused_id; /* the last order that the host has refused */
    uint64_t done_ids[RF_GUEST_OPS_COUNT]; /* the last ones that it has carried out */
    char name[];
};

/* Zeroed, with rf_name_table_init for `names`: empty. */
struct rf_leased_table {
    struct rf_name_table names;
    struct rf_leased **list;
    size_t count;
    size_t capacity;
    size_t hosted_count;
};

/* Whether these are the tags of a guest. */
bool rf_leased_is_meta(struct rf_slice meta);

/* Copies the tags of a guest. False: out of memory, the old ones stay. */
bool rf_leased_set_meta(struct rf_leased *leased, struct rf_slice meta);

/* NULL: there is none of that name. */
struct rf_leased *rf_leased_table_find(const struct rf_leased_table *leased_table,
                                       struct rf_slice name);
struct rf_leased *rf_leased_table_find_hosted(const struct rf_leased_table *leased_table,
                                              struct rf_slice name);

/* Adds a guest that is dead, with incarnation 0. NULL: out of memory. */
struct rf_leased *rf_leased_table_add(struct rf_leased_table *leased_table, struct rf_slice name,
                                      struct rf_slice meta);

/* Frees a guest; NULL is allowed. The last one of the list takes its place. */
void rf_leased_table_remove(struct rf_leased_table *leased_table, struct rf_leased *leased);

void rf_leased_table_set_hosted(struct rf_leased_table *leased_table, struct rf_leased *leased,
                                bool is_hosted);
void rf_leased_table_fini(struct rf_leased_table *leased_table);

#endif
