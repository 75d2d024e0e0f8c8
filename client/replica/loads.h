/* SPDX-License-Identifier: MIT
 *
 * loads.h - this process's in-flight request count per member, for bounded loads.
 *
 * A member's cell outlives views, and outlives the member while requests are in flight. Its word is
 * twice the count, plus 1 while the member is not in the ring. The total covers only members in the
 * ring. Each atomic update of a word returns the old value, which shows whether the total must
 * change too.
 *
 * Threads: rf_load_add and rf_load_subtract on any thread; everything else on the writer.
 */
#ifndef RF_CLIENT_REPLICA_LOADS_H
#define RF_CLIENT_REPLICA_LOADS_H

#include <stdalign.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/catalog/catalog.h"

struct rf_load_cell {
    alignas(64) _Atomic(uint64_t) word;
    uint64_t round; /* writer only: the last publication with the member in the ring */
    char id[];
};

struct rf_loads {
    /* Never below the sum of the ring's cells: incremented before a cell, decremented after it. */
    alignas(64) _Atomic(uint64_t) total;
    alignas(64) struct rf_load_cell **cells; /* by id */
    size_t count;
    uint64_t round;
};

/* The cell list prepared for the next publication. */
struct rf_loads_next {
    struct rf_load_cell **cells;
    size_t count;
};

void rf_loads_init(struct rf_loads *loads);
void rf_loads_fini(struct rf_loads *loads);

/*
 * Finds or creates a cell for each member in the ring of `group` (NULL: empty). ret_by_slot has one
 * element per ring slot.
 * Errors: -ENOMEM; nothing has changed.
 */
RF_NODISCARD int rf_loads_prepare(struct rf_loads *loads, const struct rf_group *group,
                                  struct rf_load_cell **ret_by_slot,
                                  struct rf_loads_next *ret_next);

/* Before publishing: adds new members to the total. */
void rf_loads_enter(struct rf_loads *loads, const struct rf_group *group,
                    struct rf_load_cell *const *by_slot, const struct rf_loads_next *next);

/* After publishing: subtracts removed members from the total. */
void rf_loads_leave(struct rf_loads *loads);

/* Frees the idle cells of removed members. Call it only when no reader can see an older view. */
void rf_loads_sweep(struct rf_loads *loads);

static inline uint64_t rf_load_count(const struct rf_load_cell *cell)
{
    return atomic_load_explicit(&cell->word, memory_order_relaxed) >> 1;
}

/* Increments the cell if its count is still `count_seen`. The caller has incremented the total. */
bool rf_load_add(struct rf_loads *loads, struct rf_load_cell *cell, uint64_t count_seen);

void rf_load_subtract(struct rf_loads *loads, struct rf_load_cell *cell);

#endif
