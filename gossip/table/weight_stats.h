/* SPDX-License-Identifier: MIT
 *
 * weight_stats.h - decides which weight a service may advertise, from the tags of the live members.
 *
 * The Go registry uses one weight per group: that of the first member it sees, until it exits. It
 * therefore agrees with other registries only if all members advertise 10000, as its own services
 * do.
 */
#pragma once

#include <stddef.h>

#include "core/base/error.h"
#include "core/base/slice.h"

/* Borrows all names and tags that are passed in. */
struct rf_weight_stats {
    struct rf_slice replicas;    /* of the local service */
    struct rf_slice placement;   /* of the local service */
    struct rf_slice go_registry; /* name of a Go registry; empty if there is none */
    bool is_crc32_default;       /* a registry has the default placement crc32 */
};

/* Returns empty statistics for a service with these tags. */
struct rf_weight_stats rf_weight_stats(struct rf_slice meta);

/* Counts a live member. */
void rf_weight_stats_add(struct rf_weight_stats *weights, struct rf_slice name,
                         struct rf_slice meta);

/* Returns true if the service lacks the tag `replicas`, and should send 10000: a Go registry is in
 * the cluster, or the service's placement, or else the registries' default, is crc32. A rollback to
 * the Go registry then finds the tag. */
bool rf_weight_stats_wants_go_weight(const struct rf_weight_stats *weights);

/* Errors: -EPERM the cluster has a Go registry, and the service gives a weight other than 10000. */
[[nodiscard]] int rf_weight_stats_check(const struct rf_weight_stats *weights,
                                        struct rf_error *err);
