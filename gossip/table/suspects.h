/* SPDX-License-Identifier: MIT
 *
 * suspects.h - a min-heap of suspect nodes, ordered by suspicion deadline.
 */
#pragma once

#include "gossip/table/nodes.h"

/* A zeroed struct is empty. */
struct rf_suspects {
    struct rf_node **list; /* list[0] expires first; read-only */
    size_t count;
    size_t capacity;
};

void rf_suspects_fini(struct rf_suspects *suspects);

/* Adds `node` and gives it a copy of `suspicion`. Returns false if out of memory. */
bool rf_suspects_add(struct rf_suspects *suspects, struct rf_node *node,
                     const struct rf_suspicion *suspicion);

/* Removes `node` and frees its suspicion. Does nothing if it is not a suspect. */
void rf_suspects_remove(struct rf_suspects *suspects, struct rf_node *node);

/* Restores the heap order after the deadline of `node` has decreased. */
void rf_suspects_decrease(struct rf_suspects *suspects, struct rf_node *node);

/* Applies rf_suspicion_shift to every suspect. */
void rf_suspects_shift(struct rf_suspects *suspects, uint64_t pause_ns, uint64_t floor_ns);
