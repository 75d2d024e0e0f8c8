/* SPDX-License-Identifier: MIT
 *
 * private.h - the memory layout of a ring; see docs/internals/ring.md. Private to core/ring.
 */
#ifndef RF_CORE_RING_PRIVATE_H
#define RF_CORE_RING_PRIVATE_H

#include <stdalign.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/assert.h"
#include "core/ring/ring.h"

enum {
    RF_RING_LINE_SIZE = 64,   /* the cache line size of all supported CPUs */
    RF_RING_LINE_POINTS = 15, /* points that fit in a line */
    RF_RING_MEAN_POINTS = 8,  /* mean points per line after a build; the best of 5 to 12 */
};

/*
 * The points in one of lines_count equal parts of the circle, sorted by hash, then by member id.
 * Points after the fifteenth spill into the cold array.
 */
struct rf_ring_line {
    /* Ascending, padded with UINT16_MAX. */
    alignas(RF_RING_LINE_SIZE) uint16_t residues[RF_RING_LINE_POINTS];
    uint16_t points_count; /* including spilled points; saturates at UINT16_MAX */
    /* slots[i] is the member of point i. The remaining entries, at least one, hold the follower:
     * the member of the first point after this line. So slots[0] is also valid for an empty
     * line. */
    uint16_t slots[RF_RING_LINE_POINTS + 1];
};

static_assert(sizeof(struct rf_ring_line) == RF_RING_LINE_SIZE, "a line is a cache line");

struct rf_ring_pool; /* private to memory.c */

/* The header of a ring's memory block. The arrays follow it. */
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
    struct rf_ring_pool *pool; /* shared by all versions of this ring */
    size_t size;               /* of the block */
};

/* The stored form of a point. Together with the line number it determines the full hash. */
struct rf_ring_entry {
    uint16_t residue;
    uint16_t slot;
    uint16_t mark; /* see rf_ring_mark */
};

/* A point during a build or update. */
struct rf_ring_point {
    uint64_t hash;
    uint16_t slot;
    uint16_t mark;
};

/* Returns the line of a position. The residue is the next 16 bits: the offset within the line. */
static inline uint64_t rf_ring_line_of(const struct rf_ring *ring, uint64_t hash,
                                       uint16_t *ret_residue)
{
    unsigned __int128 product = (unsigned __int128)hash * ring->lines_count;
    *ret_residue = (uint16_t)((uint64_t)product >> 48);
    return (uint64_t)(product >> 64);
}

/*
 * The extra 16 bits needed to recover a point's hash. For 32-bit positions they are the lowest bits
 * of the position. Otherwise they are the point's number, from which the hash is recomputed.
 */
static inline uint16_t rf_ring_mark(unsigned position_bits, uint64_t hash, uint32_t number)
{
    return (uint16_t)(position_bits == 32 ? hash >> 32 : number);
}

/*
 * The slow path for an ambiguous line: see rf_ring_line_is_ambiguous. It is declared pure so that
 * calling loops keep the ring's fields in registers.
 */
__attribute__((pure, cold)) uint16_t rf_ring_owner_exact(const struct rf_ring *ring, uint64_t hash,
                                                         unsigned before_count);

/* ---- memory.c ---- */

/* The inputs of a new ring. */
struct rf_ring_plan {
    enum rf_placement placement;
    const struct rf_ring_member *members; /* [slots_count]; free slots have no id */
    size_t slots_count;
    size_t points_count;                 /* set by rf_ring_plan_count */
    const struct rf_ring *previous_ring; /* the previous version of the ring, or NULL */
};

/* Errors: -ERANGE too many members or points, or replicas out of range. */
RF_NODISCARD int rf_ring_plan_count(struct rf_ring_plan *plan, struct rf_error *err);

/* Reports that the ring could not be allocated. Returns -ENOMEM. */
#define rf_ring_plan_fail(plan, err) \
    rf_error_set(err, -ENOMEM, "ring of %zu points: out of memory", (plan)->points_count)

/*
 * Allocates a ring with copies of its members and space for their points. All shares are 0, and the
 * shares array also covers the slots of the previous version. Returns NULL if out of memory.
 */
struct rf_ring *rf_ring_new(const struct rf_ring_plan *plan, uint64_t lines_count,
                            size_t cold_count);

/* ---- build.c ---- */

/*
 * Builds the ring from scratch.
 * Errors: -EEXIST, -ENOMEM.
 */
RF_NODISCARD int rf_ring_plan_build(const struct rf_ring_plan *plan, struct rf_ring **ret_ring,
                                    struct rf_error *err);

#endif
