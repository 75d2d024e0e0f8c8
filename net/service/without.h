/* SPDX-License-Identifier: MIT
 *
 * without.h - looks up keys as if one member had left the group.
 *
 * Most placements pass that member's keys to the next member on the ring, and move no other key.
 * But ketama and ring_hash recompute the points of all members, and haproxy picks the nearest
 * point. For those, a temporary ring of the remaining members is built.
 */
#ifndef RF_NET_SERVICE_WITHOUT_H
#define RF_NET_SERVICE_WITHOUT_H

#include "core/catalog/weighted.h"
#include "net/service/lookup.h"

enum { RF_WITHOUT_POINTS_MAX = 65536 }; /* a temporary ring of this size takes milliseconds */

struct rf_without {
    const struct rf_group *group;
    struct rf_slice id;
    struct rf_weighted_ring rest; /* zeroed if the group's own ring is sufficient */
};

/*
 * `group` was found with RF_NEED_OWNER. An empty or unknown `id` excludes no member.
 *
 * Lifetime: borrows both; call rf_without_fini within the epoch section, unless this fails.
 * Errors:   RF_ENOTFOUND no other member is in the ring; -E2BIG too many points; -ENOMEM.
 */
RF_NODISCARD int rf_without_init(struct rf_without *without, const struct rf_group *group,
                                 struct rf_slice id, struct rf_error *err);
void rf_without_fini(struct rf_without *without);

/* `hash` is from rf_service_hash. */
const struct rf_member *rf_without_owner(const struct rf_without *without, uint64_t hash);

#endif
