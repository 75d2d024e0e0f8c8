/* SPDX-License-Identifier: MIT
 *
 * private.h - the layout of a ring, only for this room. Why it is so: core/ring/RING.md.
 */
#ifndef RF_CORE_RING_PRIVATE_H
#define RF_CORE_RING_PRIVATE_H

#include <stdalign.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/assert.h"
#include "core/ring/ring.h"

enum {
    RF_RING_LINE_SIZE = 64,   /* a cache line of every CPU we run on */
    RF_RING_LINE_POINTS = 15, /* that fit in a line */
    RF_RING_MEAN_POINTS = 8,  /* of a line, as built: 5 to 12 were tried, 8 is near the best */
};

/* The points of one of lines_count equal parts of the circle, by hash, then by their members' ids.
 * Points after the fifteenth spill into the cold array. */
struct rf_ring_line {
    /* Ascending; after the last point UINT16_MAX. */
    alignas(RF_RING_LINE_SIZE) uint16_t residues[RF_RING_LINE_POINTS];
    uint16_t points_count; /* spilled ones too; UINT16_MAX: that or more */
    /* [i]: the member of point i. The rest, at least the last one, is the follower: the member of
     * the first point after this line. So slots[0] answers for an empty line too. */
    uint16_t slots[RF_RING_LINE_POINTS + 1];
};

static_assert(sizeof(struct rf_ring_line) == RF_RING_LINE_SIZE, "a line is a cache line");

struct rf_ring_pool; /* private to memory.c */

/* One block of memory: this, then the arrays. */
struct rf_ring {
    struct rf_ring_line *lines;
    uint64_t lines_count;
    enum rf_ring_form form;
    enum rf_placement placement;
    unsigned position_bits; /* rf_placement_bits */
    /* Line k has cold[offsets[k]] up to cold[offsets[k + 1]], exclusive: a mark for each point in
     * the line, then a struct rf_ring_entry for each spilled one. */
    uint32_t *offsets;
    uint16_t *cold;
    uint64_t *seeds;                /* by slot, for placement v1: rf_placement_v1_seed */
    uint64_t *shares;               /* by slot: the positions that it owns, modulo 2^64 */
    struct rf_ring_member *members; /* [slots_count]; id == NULL: free */
    size_t points_count;
    size_t members_count;
    size_t slots_count;
    struct rf_ring_pool *pool; /* shared with the rings that this was made from, or from it */
    size_t size;               /* of the block */
};

/* What a ring stores of a point. Its full hash follows from this and its line. */
struct rf_ring_entry {
    uint16_t residue;
    uint16_t slot;
    uint16_t mark; /* see rf_ring_mark */
};

/* A point while a ring is made. */
struct rf_ring_point {
    uint64_t hash;
    uint16_t slot;
    uint16_t mark;
};

/* The line of a position, and how far into it: the 16 bits after those that tell the line. */
static inline uint64_t rf_ring_line_of(const struct rf_ring *ring, uint64_t hash,
                                       uint16_t *ret_residue)
{
    unsigned __int128 product = (unsigned __int128)hash * ring->lines_count;
    *ret_residue = (uint16_t)((uint64_t)product >> 48);
    return (uint64_t)(product >> 64);
}

/* The 16 bits that a line lacks to tell a point's hash. On a circle of 2^32 positions these are the
 * lowest of the position. Otherwise they are the point's number, from which it is hashed again. */
static inline uint16_t rf_ring_mark(unsigned position_bits, uint64_t hash, uint32_t number)
{
    return (uint16_t)(position_bits == 32 ? hash >> 32 : number);
}

/* The owner where the line cannot tell it: see rf_ring_line_is_ambiguous. (pure: loops keep the
 * fields of the ring in registers.) */
__attribute__((pure, cold)) uint16_t rf_ring_owner_exact(const struct rf_ring *ring, uint64_t hash,
                                                         unsigned before_count);

/* ---- memory.c ---- */

/* What a new ring is made of. */
struct rf_ring_plan {
    enum rf_placement placement;
    const struct rf_ring_member *members; /* [slots_count]; free slots have no id */
    size_t slots_count;
    size_t points_count;                 /* set by rf_ring_plan_count */
    const struct rf_ring *previous_ring; /* the ring that it is made from, or NULL */
};

/* Errors: -ERANGE too many members or points, or replicas out of range. */
RF_NODISCARD int rf_ring_plan_count(struct rf_ring_plan *plan, struct rf_error *err);

/* Says that there was no memory for this ring. Returns -ENOMEM. */
#define rf_ring_plan_fail(plan, err) \
    rf_error_set(err, -ENOMEM, "ring of %zu points: out of memory", (plan)->points_count)

/* A ring with copies of its members and room for their points. All shares are 0; there is one for
 * each slot of the kin too. NULL: no memory. */
struct rf_ring *rf_ring_new(const struct rf_ring_plan *plan, uint64_t lines_count,
                            size_t cold_count);

/* ---- build.c ---- */

/* Builds the ring from nothing. Errors: -EEXIST, -ENOMEM. */
RF_NODISCARD int rf_ring_plan_build(const struct rf_ring_plan *plan, struct rf_ring **ret_ring,
                                    struct rf_error *err);

#endif
