/* SPDX-License-Identifier: MIT
 *
 * weighted.h - builds the ring for a list of weighted members, without a member table, and selects
 * the members that a ring would have with other weights.
 */
#pragma once

#include "core/catalog/catalog.h"

struct rf_weighted_ring {
    struct rf_ring *ring; /* NULL: no member has a weight */
    size_t *indexes;      /* slot -> index in the member list; ascending */
};

/*
 * Computes the members' point counts for `spec` and builds their ring. A member gets no slot if its
 * weight is 0 or too small relative to the others. A v2 ring gets no table.
 *
 * Ownership: strings are copied. Free *ret_ring with rf_weighted_ring_fini; it is unchanged on
 * failure.
 * Errors: as for rf_ring_build.
 */
[[nodiscard]] int rf_weighted_ring_init(struct rf_placement_spec spec,
                                        const struct rf_weighted_member *members,
                                        size_t members_count, struct rf_weighted_ring *ret_ring,
                                        struct rf_error *err);

/* Accepts a zeroed struct. */
void rf_weighted_ring_fini(struct rf_weighted_ring *weighted);

/* The positions (core/ring/arcs.h) that members[index] owns. Call rf_ring_add_shares first. */
unsigned __int128 rf_weighted_ring_share(const struct rf_weighted_ring *weighted, size_t index);

/* A running member, with the weight that it would have. */
struct rf_ring_candidate {
    struct rf_weighted_member member; /* weight 0: it would not be in the ring */
    bool is_in_ring;                  /* now */
    bool is_unhealthy;
    bool has_failed_check; /* its reason is RF_REASON_CHECK_FAILED */
};

/*
 * Selects the members of the ring that the candidates would form, and returns their number.
 * `ret_members` has room for `count`. Registries, clients and `regfast what-if` share this
 * calculation, so it uses only what a member list shows. That has neither the panic threshold nor
 * the kinds of failure, so panic mode follows the present ring as far as possible.
 */
size_t rf_ring_candidates_select(const struct rf_ring_candidate *candidates, size_t count,
                                 struct rf_weighted_member *ret_members);

/*
 * The members of the group's next ring: the ring once all have taken their next weights.
 * Ownership: free *ret_members with free(). Its strings are the group's.
 * Errors: -ENOMEM.
 */
[[nodiscard]] int rf_group_next_members(const struct rf_group *group,
                                        struct rf_weighted_member **ret_members, size_t *ret_count);

/*
 * Whether removing a member moves its keys to the next member on the ring, and no other keys. If
 * not, the new owners can only be found by building the ring without it.
 */
static inline bool rf_placement_passes_to_next(enum rf_placement placement)
{
    return !rf_placement_counts_by_group(placement) && !rf_placement_is_haproxy(placement);
}
