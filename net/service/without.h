/* SPDX-License-Identifier: MIT
 *
 * without.h - the owners of keys as if one member of a group had gone: ?without=ID.
 *
 * Usually its keys go to the next in line, and all others stay. But ketama and ring_hash count the
 * points of all members again, and haproxy gives a key to the nearest point. For these the request
 * builds the ring of the members that remain.
 */
#ifndef RF_NET_SERVICE_WITHOUT_H
#define RF_NET_SERVICE_WITHOUT_H

#include "core/catalog/weighted.h"
#include "net/rpc/request.h"

enum { RF_WITHOUT_POINTS_MAX = 65536 }; /* points of such a ring: a worker needs milliseconds */

struct rf_without {
    const struct rf_query *query;
    const struct rf_group *group;
    struct rf_weighted_ring rest; /* zeroed where the group's own ring tells the owner */
};

/* Finds the group of a query, which need not have a `without`. False: the call has failed, and
 * there is nothing to end. Lifetime: the epoch section's. */
bool rf_without_init(struct rf_without *without, const struct rf_query *query);
void rf_without_fini(struct rf_without *without);

const struct rf_member *rf_without_owner(const struct rf_without *without, struct rf_slice key);

#endif
