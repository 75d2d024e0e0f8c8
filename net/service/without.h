/* SPDX-License-Identifier: MIT
 *
 * without.h - looks up keys as if one member had left the group, or all had their next weights.
 *
 * Usually that member's keys pass to the next member on the ring, and no other key moves. But
 * ketama and ring_hash recompute the points of all members, haproxy picks the nearest point, and a
 * departure can change the placement, start panic mode, or make room for a member that was left
 * out. For those cases the catalog builds the group without the member: see rf_group_without.
 */
#pragma once

#include "net/service/lookup.h"

struct rf_without {
    const struct rf_group *group;    /* has a ring */
    const struct rf_member *skipped; /* its keys go to the next member; may be NULL */
};

/*
 * Prepares lookups in the named group, which has a member in its ring. An empty or unknown `id`
 * excludes no member. *version_min is 0 at first, and is kept between the attempts of one request,
 * so that it gets an answer even while the group keeps changing. `since_ns` is when it arrived.
 *
 * Lifetime: the epoch section.
 * Errors:   -EAGAIN a ring has been requested; RF_ENOTFOUND no other member would be in the ring.
 */
[[nodiscard]] int rf_without_init(struct rf_without *without,
                                  const struct rf_service_context *context, struct rf_slice name,
                                  struct rf_slice id, uint64_t since_ns, uint64_t *version_min,
                                  struct rf_error *err);

/*
 * Finds the group with its next weights, or NULL if its next ring is empty. `group` was found with
 * RF_NEED_OWNER. The other arguments are as above.
 * Errors: -EAGAIN the next ring has been requested.
 */
[[nodiscard]] int rf_service_next_group(const struct rf_service_context *context,
                                        const struct rf_group *group, uint64_t since_ns,
                                        uint64_t *version_min, const struct rf_group **ret_next);

/* The owner of a key in such a group. It does not count as another lookup. */
static inline const struct rf_member *rf_service_next_owner(const struct rf_group *next,
                                                            struct rf_slice key)
{
    return rf_group_slot(
        next, rf_ring_owner(next->ring, rf_placement_spec_hash(next->spec, key.data, key.size)));
}

/* The owner's slot, for a hash in the placement of `without->group`. Adds its cost to *work. */
uint16_t rf_without_slot(const struct rf_without *without, uint64_t hash, size_t *work);
