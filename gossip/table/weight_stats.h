/* SPDX-License-Identifier: MIT
 *
 * weight_stats.h - which weight a service may announce, judged by the tags of the living members.
 *
 * The Go registry has one weight for each group. It takes that of the first member that it meets,
 * and keeps it until it ends. So it agrees with other registries only if all members announce
 * 10000, as its own services do.
 */
#ifndef RF_GOSSIP_TABLE_WEIGHT_STATS_H
#define RF_GOSSIP_TABLE_WEIGHT_STATS_H

#include <stdbool.h>
#include <stddef.h>

#include "core/base/error.h"
#include "core/base/slice.h"

/* It borrows all names and tags that it is given. */
struct rf_weight_stats {
    struct rf_slice group;       /* of the service */
    struct rf_slice replicas;    /* of the service */
    struct rf_slice go_registry; /* the name of one; empty: there is none */
    size_t members_count;        /* of the group, without members that drain */
    size_t go_weights_count;     /* how many of them announce 10000 */
};

/* Starts the count for a service with these tags. */
struct rf_weight_stats rf_weight_stats(struct rf_slice meta);

/* Counts a living member. */
void rf_weight_stats_add(struct rf_weight_stats *weights, struct rf_slice name,
                         struct rf_slice meta);

/* Whether a service without a given weight takes 10000: there is a Go registry, or most members of
 * the group have that weight. */
bool rf_weight_stats_wants_go_weight(const struct rf_weight_stats *weights);

/* Errors: -EPERM there is a Go registry, and the weight of the service is not 10000. */
RF_NODISCARD int rf_weight_stats_check(const struct rf_weight_stats *weights, struct rf_error *err);

#endif
