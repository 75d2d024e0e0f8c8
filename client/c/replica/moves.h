/* SPDX-License-Identifier: MIT
 *
 * moves.h - the keys that one member has lost and gained over any number of views.
 *
 * They are recorded as arcs, so no old ring is kept alive. If a record would exceed its limits, or
 * memory runs out, it covers all keys instead: it may report too much, but never too little.
 */
#pragma once

#include "client/c/regfast.h"
#include "client/c/replica/view.h"

constexpr int RF_MOVES_ARCS_MAX = 1 << 18; /* per direction: 6 MiB */
constexpr int RF_MOVES_PEERS_MAX = 4096;   /* other members, per direction */

/* The keys that have moved in one direction. All zero: none. */
struct rf_moved {
    struct rf_moved_arc *arcs; /* sorted and disjoint */
    size_t arcs_count;
    struct rf_moved_peer **peers; /* sorted by id and address */
    size_t peers_count;
    size_t peers_capacity;
    struct rf_placement_spec spec; /* of the arcs */
    bool is_all;                   /* all keys, with an unknown peer; there are no arcs */
};

/* All zero: nothing has moved. */
struct rf_moves {
    struct rf_moved lost;
    struct rf_moved gained;
    uint64_t since_ms; /* the member's; a later one shows that it was out of the ring */
};

/*
 * Records what the member `id` loses and gains when `before` becomes `after`. Either may be
 * NULL for no view. For a key that has moved before, the newer peer replaces the older.
 * Cost: O(points) if the rings differ.
 */
void rf_moves_add(struct rf_moves *moves, const char *id, const struct rf_view *before,
                  const struct rf_view *after);

bool rf_moves_is_empty(const struct rf_moves *moves);

/*
 * Turns the record into a result with `lost` and `gained` filled in, and leaves it empty. Returns
 * NULL, and keeps the record, if out of memory.
 */
struct regfast_moves *rf_moves_take(struct rf_moves *moves);

void rf_moves_clear(struct rf_moves *moves);
