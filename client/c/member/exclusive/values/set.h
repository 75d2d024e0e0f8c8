/* SPDX-License-Identifier: MIT
 *
 * set.h - immutable sets of key positions. NULL is the empty set, and no other set is empty.
 *
 * A result belongs to the heap of the operands, and may be one of them. See heap.h.
 */
#pragma once

#include "client/c/member/exclusive/values/heap.h"
#include "core/placement/placement.h"

constexpr int RF_MERGER_LEVELS = 32;

/* A range is an interval of key positions, with both ends included. */
struct rf_range {
    uint64_t first;
    uint64_t last;
};

struct rf_set {
    struct rf_heap_header header;
    size_t count;
    struct rf_range ranges[]; /* The ranges ascend, and neither overlap nor touch. */
};

static inline size_t rf_set_count(const struct rf_set *set)
{
    return set != nullptr ? set->count : 0;
}

/* A builder starts zeroed, and must be finished. */
struct rf_set_builder {
    struct rf_set *set;
    size_t capacity;
};

/* Appends a range that starts no earlier than the last one. */
void rf_set_add(struct rf_set_builder *builder, struct rf_range range);
const struct rf_set *rf_set_finish(struct rf_set_builder *builder, struct rf_heap *heap);

const struct rf_set *rf_set_all(struct rf_heap *heap);
const struct rf_set *rf_set_copy(struct rf_heap *heap, const struct rf_set *set);

/* Sorts the positions, which may repeat. */
const struct rf_set *rf_set_of(struct rf_heap *heap, uint64_t *positions, size_t count);

const struct rf_set *rf_set_union(const struct rf_set *a, const struct rf_set *b);
const struct rf_set *rf_set_intersect(const struct rf_set *a, const struct rf_set *b);
const struct rf_set *rf_set_minus(const struct rf_set *a, const struct rf_set *b);

/* Unites many sets in pairs, so that each range is copied only a few times. It starts zeroed. */
struct rf_set_merger {
    /* Each level is NULL, or the union of 2^index sets. */
    const struct rf_set *levels[RF_MERGER_LEVELS];
};

void rf_set_merge(struct rf_set_merger *merger, const struct rf_set *set);
const struct rf_set *rf_set_merged(const struct rf_set_merger *merger);

/* Returns the lowest positions of a set, and at least one. The share is a fraction of all positions
 * below 1. */
const struct rf_set *rf_set_prefix(const struct rf_set *set, double share);

/* These do not allocate. */
bool rf_set_contains(const struct rf_set *set, uint64_t position);
bool rf_set_overlaps(const struct rf_set *a, const struct rf_set *b);
bool rf_set_covers(const struct rf_set *set, const struct rf_set *part);
bool rf_set_equal(const struct rf_set *a, const struct rf_set *b);
double rf_set_share(const struct rf_set *set);

/* Selects the keys that have these positions in a placement. */
struct rf_keys {
    enum rf_placement placement;
    const struct rf_set *ranges;
};
