/* SPDX-License-Identifier: MIT
 *
 * pipeline.h - looks up single keys in any mix of groups.
 *
 * A lookup follows a chain of pointers: the name index, the group, its ring, the layers or a line
 * of the table, and the owner. Taking each step for many lookups at once overlaps their cache
 * misses.
 */
#pragma once

#include "net/service/reply_mark.h"
#include "net/service/work.h"

constexpr int RF_PIPELINE_MAX = RF_CATALOG_BATCH_MAX;
constexpr int RF_PIPELINE_OWNERS_MAX = RF_LIGHT_OWNERS_MAX;

struct rf_lookup {
    struct rf_slice key;
    /* The owners to find, up to RF_PIPELINE_OWNERS_MAX. With 0, the caller chooses members from
     * `hash`. The pipeline lowers it if the ring has fewer members. */
    uint16_t slots_count;
    bool is_in_zone; /* the caller will search only a zone, so the ring is not prefetched */

    /* The results. Without a group, `owner` is NULL, `work` is 0, and the others are not set. */
    enum rf_reply_mark mark;
    uint16_t slots[RF_PIPELINE_OWNERS_MAX];
    const struct rf_wire_owner_short *owner; /* of slots[0]; NULL if no slot was wanted */
    uint64_t hash;
    size_t work; /* see work.h */
};

/* Element i of each array belongs to lookup i. */
struct rf_pipeline {
    size_t count;
    struct rf_slice names[RF_PIPELINE_MAX]; /* of the groups; empty for a lookup to skip */
    /* The result of rf_service_use with RF_NEED_OWNER. For NULL, call it to get the error. */
    const struct rf_group *groups[RF_PIPELINE_MAX];
    struct rf_lookup lookups[RF_PIPELINE_MAX];
};

/*
 * Fills in the results of lookups that the caller has authorized. It does not count them. It ends
 * after the lookup with which the work reaches `work_max`, or whose ring is not built, and lowers
 * pipeline->count accordingly.
 * Lifetime: the results are valid until the end of the epoch section.
 */
void rf_pipeline_run(struct rf_pipeline *pipeline, const struct rf_service_context *context,
                     size_t work_max);
