/* SPDX-License-Identifier: MIT
 *
 * watch.h - helpers for fault scenarios: marks members as bad, counts false failures, and retries
 * joins.
 */
#pragma once

#include "tests/sim/cluster/cluster.h"

/* A false failure is a FAILED output about a member whose process is running. */
struct rf_watch {
    bool *is_bad; /* by index */
    size_t count; /* of nodes */
    size_t bad_count;
    uint64_t deaths;
    uint64_t healthy_deaths; /* those of members that are not bad */
    /* those that were also reported by members that are not bad */
    uint64_t healthy_deaths_at_healthy;
};

/* Picks the bad members, and starts counting through sim->on_member. */
void rf_watch_begin(struct rf_watch *watch, struct rf_sim *sim, size_t bad_count);
void rf_watch_end(struct rf_watch *watch, struct rf_sim *sim);

/* A custom on_member callback must call this first. */
void rf_watch_member(struct rf_watch *watch, const struct rf_sim *sim, size_t observer,
                     const struct rf_output *output);

/* Joins node context->index through one of the first `seeds_count` nodes. Retries after 1, 2, 4 ...
 * 30 s while it fails or the node is alone. gossip/node/joiner.c retries more often. */
struct rf_joining {
    size_t index;
    size_t seeds_count; /* at least 2 if this node is one of them */
    uint32_t tries;     /* 0 at first */
    uint32_t generation;
    uint32_t joins_done; /* before */
};

void rf_joining_step(struct rf_sim *sim, void *joining);
