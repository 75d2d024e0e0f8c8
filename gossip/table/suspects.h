/* SPDX-License-Identifier: MIT
 *
 * suspects.h - the nodes that are suspected, with the one whose time ends first in front.
 */
#ifndef RF_GOSSIP_TABLE_SUSPECTS_H
#define RF_GOSSIP_TABLE_SUSPECTS_H

#include "gossip/table/nodes.h"

/* Zeroed: there are none. */
struct rf_suspects {
    struct rf_node **list; /* a heap by deadline: list[0] is the first to die; to be read only */
    size_t count;
    size_t capacity;
};

void rf_suspects_fini(struct rf_suspects *suspects);

/* `node` is suspected from now on: it gets a copy of `suspicion`. False: out of memory, it is not.
 */
bool rf_suspects_add(struct rf_suspects *suspects, struct rf_node *node,
                     const struct rf_suspicion *suspicion);

/* `node` is suspected no longer. Does nothing if it was not. */
void rf_suspects_remove(struct rf_suspects *suspects, struct rf_node *node);

/* To be called after the deadline of `node` has come nearer. */
void rf_suspects_decrease(struct rf_suspects *suspects, struct rf_node *node);

/* rf_suspicion_shift for all of them. */
void rf_suspects_shift(struct rf_suspects *suspects, uint64_t pause_ns, uint64_t floor_ns);

/* Asserts that places and order are right. O(n). */
void rf_suspects_check(const struct rf_suspects *suspects);

#endif
