/* SPDX-License-Identifier: MIT
 *
 * reconciler.h - from what gossip says about members to the member table of the next catalog.
 *
 * Whatever a node gossips, only its own place in the member table depends on it: a member whose
 * tags make no sense is left out (also if it was in before, so that the catalog depends on what is
 * gossiped now and not on history), counted, and logged once for each reason. A member without a
 * `group` is an ordinary node of the cluster that offers no service.
 */
#ifndef RF_TOOLS_REGISTRY_RECONCILE_RECONCILER_H
#define RF_TOOLS_REGISTRY_RECONCILE_RECONCILER_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/log.h"
#include "core/catalog/catalog.h"
#include "core/metrics/counters.h"
#include "gossip/gossip.h"

enum {
    /* Remembered (member, reason) pairs that have been logged: 32 KiB. Where two fall on the same
     * place the later one wins, so at worst a line is logged again. */
    RF_RECONCILER_TOLD_COUNT = 4096,
    /* Lines a minute: reasons hold what others write, so they could be new every time. What is left
     * out is told the next time that its member is announced. */
    RF_RECONCILER_LINES_MAX = 60,
    /* Places for Go registries. Of two on the same place the later one is remembered. */
    RF_RECONCILER_GO_COUNT = 64,
};

/* X(field, metric family, label values): see core/metrics/counters.h. */
#define RF_RECONCILER_COUNTERS(X)                         \
    X(members_refused, regfast_members_refused_total, "") \
    X(members_capped, regfast_members_capped_total, "")   \
    X(member_failures, regfast_member_failures_total, "")

RF_COUNTERS_STRUCT(rf_reconciler_counters, RF_RECONCILER_COUNTERS);

enum { RF_RECONCILER_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_RECONCILER_COUNTERS) };

extern const struct rf_counter_info rf_reconciler_counters_info[RF_RECONCILER_COUNTERS_COUNT];

/* Caller's storage, cache-line aligned, zeroed but for the first three. Threads: the publisher's;
 * the counters may be read by any. */
struct rf_reconciler {
    struct rf_member_table *table; /* borrowed */
    struct rf_log log;
    struct rf_placement_spec default_spec; /* of this registry */
    struct rf_reconciler_counters counters;
    uint64_t told[RF_RECONCILER_TOLD_COUNT];
    uint64_t go_registries[RF_RECONCILER_GO_COUNT]; /* hashes of their ids */

    uint64_t minute;      /* of the monotonic clock */
    uint32_t lines_count; /* in it */
    bool has_no_room;     /* since the last list somebody was refused for a limit */
    bool wants_list;      /* since then something has changed: there may be room now */
};

/*
 * Brings the member table up to what the event says; nothing is committed.
 *
 * Returns false if memory was short: the member table may lack a change, and an event of kind
 * RF_GOSSIP_EVENT_RESYNC with the whole list, applied later, mends it. So it does if `wants_list`
 * is set: members that there was no room for are not announced again when there is.
 */
bool rf_reconciler_apply(struct rf_reconciler *reconciler, enum rf_gossip_event_kind kind,
                         const struct rf_gossip_members *members);

/* Updates the panic mode of changed groups. Call it before each commit. */
void rf_reconciler_update_panic(struct rf_reconciler *reconciler);

/* Logs the groups of a new catalog whose members begin to disagree on the placement, and those
 * whose placement has changed. Warns of a placement that a Go registry does not follow, and of a
 * member that gets next to no keys. */
void rf_reconciler_note_placements(struct rf_reconciler *reconciler,
                                   const struct rf_catalog *before, const struct rf_catalog *after);

#endif
