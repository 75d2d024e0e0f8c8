/* SPDX-License-Identifier: MIT
 *
 * balancers.h - one worker's balancers, for the groups in which lookups use zones or spread.
 */
#pragma once

#include "core/balance/balancer.h"
#include "core/base/list.h"

/* Enough to spread among 40 000 members. Beyond it, the least recently used group is dropped, and
 * has to find its hot keys again. */
constexpr int RF_BALANCERS_SIZE_MAX = 32 * 1024 * 1024;

/* A group that is unused for this long is dropped too, so that removed groups do not accumulate. */
constexpr int RF_BALANCERS_IDLE_S = 600;

/* Zeroed: empty. */
struct rf_balancers {
    struct rf_map groups;
    struct rf_list by_use; /* the most recent is last */
    size_t size;           /* bytes of all but the last, which may still grow */
    struct rf_random random;
    char zone[RF_ZONE_SIZE]; /* of the last choice that was made without a balancer */
};

void rf_balancers_fini(struct rf_balancers *balancers);

/* Returns the group's balancer after rf_balancer_use, or NULL if out of memory. Its `work` counts
 * from this call. Lifetime: until the next call. */
struct rf_balancer *rf_balancers_use(struct rf_balancers *balancers, const struct rf_group *group,
                                     uint64_t now_ns);

/*
 * rf_balancer_choose for a group. While the memory is nearly full, only a random sample of the
 * lookups may create a balancer or its counters, and the others get the key's owner. Groups thus do
 * not evict each other with every lookup, and one that has a hot key is soon admitted.
 *
 * Adds its cost to *work, in units of about 5 ns. Returns false if out of memory.
 * Lifetime of the choice's zone: until the next choice, or the use of another group.
 */
bool rf_balancers_choose(struct rf_balancers *balancers, const struct rf_group *group,
                         uint64_t hash, const struct rf_match_options *options, uint64_t now_ns,
                         struct rf_choice *ret_choice, size_t *work);
