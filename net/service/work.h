/* SPDX-License-Identifier: MIT
 *
 * work.h - what requests cost a worker. The unit is a byte of formatted output, about 5 ns.
 *
 * Protocols report their work, so that the worker can end a connection's turn and its own round.
 * Counting keeps that independent of the clock.
 */
#pragma once

#include "core/ring/inline.h"
#include "net/service/context.h"

/* What a busy worker still does at once for a connection: the work of about ten HTTP lookups,
 * on requests and shared replies of at most this many bytes. */
constexpr int RF_LIGHT_WORK_SIZE = 2048;
constexpr int RF_LIGHT_SIZE_MAX = 1024;
/* That includes a MATCH_MANY of this many bytes, and this many owners. */
constexpr int RF_LIGHT_KEYS_SIZE_MAX = 256;
constexpr int RF_LIGHT_OWNERS_MAX = 4;
constexpr int RF_HOT_LIST_WORK_SIZE = 16 * 1024; /* rf_hot_keys_list */
constexpr int RF_BATCH_WORK_SIZE = 256 * 1024;   /* a turn of a batch of keys: see batch.h */

/* Hashing and finding `count` keys of `size` bytes in total. The other placements may use MD5. */
static inline size_t rf_work_of_keys(const struct rf_group *group, size_t count, size_t size)
{
    if (group->spec.placement != RF_PLACEMENT_V2) {
        return 32 * count + size / 2;
    }
    return rf_ring_owner_work(group->ring) * count + size / 64;
}

/* Summing the counters and histograms of all workers. */
static inline size_t rf_work_of_statistics(const struct rf_service_context *context)
{
    return (size_t)4096 * (context->info->workers_count + 1);
}
