/* SPDX-License-Identifier: MIT
 *
 * arcs.h - exact key shares of members, key movement between two rings, and the location of a key.
 *
 * Amounts are numbers of positions out of 2^64, so they need 128 bits. In a 32-bit placement each
 * position counts as 2^32 positions.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/ring/ring.h"

#define RF_RING_POSITIONS ((unsigned __int128)1 << 64) /* the entire circle */

constexpr int RF_RING_NO_SLOT = UINT16_MAX; /* never a valid slot */

/*
 * Computes the shares of a ring if it lacks them, before other threads can see it. NULL is allowed.
 * Errors: -ENOMEM. Cost: O(points), and 36 bytes per layer.
 */
[[nodiscard]] int rf_ring_add_shares(struct rf_ring *ring, struct rf_error *err);

/*
 * The positions that `slot` (below rf_ring_slots_count) owns, or 0 if it is free. The ring must
 * have shares, which ignore pins. Cost: O(1).
 */
unsigned __int128 rf_ring_share(const struct rf_ring *ring, uint16_t slot);

/* Positions that move from slot `from` of the old ring to slot `to` of the new ring. */
struct rf_ring_move {
    unsigned __int128 positions; /* at least 1 */
    uint16_t from;               /* RF_RING_NO_SLOT if there is no old ring */
    uint16_t to;                 /* RF_RING_NO_SLOT if there is no new ring */
};

/*
 * Lists what moves when `before` becomes `after`: one entry per pair of members, largest first.
 * NULL stands for an empty ring. Members are matched by id. Both rings must have the same
 * placement.
 *
 * Ownership: free *ret_moves with free(). It is NULL if nothing moves, and unchanged on failure.
 * Errors: -ENOMEM.
 * Cost: O(points of both rings), and 32 to 128 bytes per pair.
 */
[[nodiscard]] int rf_ring_diff(const struct rf_ring *before, const struct rf_ring *after,
                               struct rf_ring_move **ret_moves, size_t *ret_moves_count,
                               struct rf_error *err);

/* Receives the positions first..last, and their new owner. Returns false to stop. */
typedef bool rf_ring_arc_fn(void *user, uint64_t first, uint64_t last, uint16_t to);

/*
 * Reports, in ascending order, the arcs that `slot` owns in `before` and another member owns in
 * `after`. If `after` is NULL, all its arcs go to RF_RING_NO_SLOT. With the rings swapped it
 * reports what a member gains. Returns false if `report` has stopped it, or if out of memory.
 * Cost: reads the slots of all points of `before`, but hashes only the points around those arcs.
 * Without a table, three scans for each point of the member.
 */
bool rf_ring_each_lost(const struct rf_ring *before, uint16_t slot, const struct rf_ring *after,
                       rf_ring_arc_fn *report, void *user);

/* In a v2 ring: the position of the last point before the point `position`, which need not be on
 * the ring, and the member of the first point after it. Both wrap, and ignore pins. Cost: one scan.
 */
uint64_t rf_ring_previous_point(const struct rf_ring *ring, uint64_t position);
uint16_t rf_ring_next_member(const struct rf_ring *ring, uint64_t position);

/* The end of the arc or the pin that has `position`, or UINT64_MAX. Up to it, the owner is the
 * same. */
uint64_t rf_ring_arc_end(const struct rf_ring *ring, uint64_t position);

/* The location of a hash in a ring. */
struct rf_ring_location {
    uint64_t point;  /* position of the point that owns the hash */
    uint32_t number; /* index of the point among its member's points; the first of equal ones */
    uint16_t slot;   /* the owner */
};

/* Ignores pins. Cost: rehashes the owner's points. */
void rf_ring_locate(const struct rf_ring *ring, uint64_t hash,
                    struct rf_ring_location *ret_location);
