/* SPDX-License-Identifier: MIT
 *
 * reconciler.h - applies the events of all sources to the member table of the next catalog.
 *
 * The table depends on what the sources currently report, never on the order of their events. An
 * invalid member is left out, even if an earlier version of it was valid; it is counted, and logged
 * once per reason. If several sources report the same group and id, a running member beats one that
 * has left or failed, and then the source with the lowest index wins. A group that an
 * external source claims has only the members of that source (claims.h).
 */
#ifndef RF_TOOLS_REGISTRY_RECONCILE_RECONCILER_H
#define RF_TOOLS_REGISTRY_RECONCILE_RECONCILER_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/log.h"
#include "core/catalog/member_table.h"
#include "core/metrics/counters.h"
#include "tools/registry/reconcile/claims.h"
#include "tools/registry/reconcile/drains.h"
#include "tools/registry/source/source.h"

enum {
    RF_RECONCILER_SOURCES_MAX = 4,
    /* Direct-mapped cache of logged (member, reason) pairs: 32 KiB. A collision repeats a line. */
    RF_RECONCILER_LOGGED_COUNT = 4096,
    /* Log lines per minute. Reasons contain text from peers, so each could be new. A suppressed
     * line is logged when its member is next reported. */
    RF_RECONCILER_LINES_MAX = 60,
    /* Direct-mapped cache of the ids of Go registries. */
    RF_RECONCILER_GO_COUNT = 64,
};

/* X(field, metric family, label values): see core/metrics/counters.h. Its file's thread writes the
 * last. */
#define RF_RECONCILER_COUNTERS(X)                                      \
    X(members_refused, regfast_members_limited_total, "refused")       \
    X(members_capped, regfast_members_limited_total, "capped")         \
    X(members_displaced, regfast_members_limited_total, "displaced")   \
    X(objects_malformed, regfast_members_limited_total, "malformed")   \
    X(etcd_file_failing, regfast_data_dir_failing, "etcd")             \
    X(kubernetes_file_failing, regfast_data_dir_failing, "kubernetes") \
    X(history_failing, regfast_data_dir_failing, "history")

RF_COUNTERS_STRUCT(rf_reconciler_counters, RF_RECONCILER_COUNTERS);

enum { RF_RECONCILER_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_RECONCILER_COUNTERS) };

extern const struct rf_counter_info rf_reconciler_counters_info[RF_RECONCILER_COUNTERS_COUNT];

struct rf_reconciler_source {
    struct rf_source *source; /* borrowed, for its `find`; may be NULL */
    /* Since its last snapshot, a member could not replace that of another source, and
     * `find` cannot bring it back. */
    bool has_omissions;
    /* The table has changed since, so a snapshot might admit that member. */
    bool wants_snapshot;
    /* Another source has released a group in which it had members. They are missing until then. */
    bool needs_snapshot;
};

/*
 * Allocated by the caller, cache-line aligned. Set the first three fields and `sources[i].source`,
 * and zero the rest. Threads: the reconciler thread; any thread may read the counters.
 */
struct rf_reconciler {
    struct rf_member_table *table; /* borrowed */
    struct rf_log log;
    struct rf_placement_spec default_spec; /* of this registry */
    struct rf_reconciler_counters counters;
    uint64_t logged[RF_RECONCILER_LOGGED_COUNT];
    uint64_t go_registries[RF_RECONCILER_GO_COUNT]; /* hashes of their ids */

    uint64_t minute;      /* of the monotonic clock */
    uint32_t lines_count; /* in that minute */
    struct rf_reconciler_source sources[RF_RECONCILER_SOURCES_MAX];
    struct rf_claims claims;
    struct rf_drains drains; /* the registries' own marks, which etcd's groups ignore */
    struct rf_drains etcd_drains;
};

/* Frees what events have allocated, but not the table. */
void rf_reconciler_fini(struct rf_reconciler *reconciler);

/*
 * Applies an event of the source with index `source`, without committing. A removal or a snapshot
 * affects only the members of that source.
 *
 * Returns false if an allocation failed. The table may then lack a change until a snapshot of the
 * source is applied. The caller should also fetch one from each source that has `wants_snapshot`
 * or `needs_snapshot` set, since sources do not repeat the members that were left out.
 */
bool rf_reconciler_apply(struct rf_reconciler *reconciler, uint8_t source,
                         const struct rf_source_event *event);

/* Returns 0, or the RF_ELIMIT, -EEXIST or -EINVAL with which an upsert of `reported` would be
 * refused now. Changes nothing and logs nothing. */
RF_NODISCARD int rf_reconciler_admit(struct rf_reconciler *reconciler,
                                     const struct rf_source_member *reported, struct rf_error *err);

/* Updates the panic mode of changed groups. Call it before each commit. False: out of memory. */
bool rf_reconciler_update_panic(struct rf_reconciler *reconciler);

/* Logs the placement changes and conflicts in a new catalog. Warns about placements that a Go
 * registry does not follow, about members that get almost no keys, and about those left out. */
void rf_reconciler_log_groups(struct rf_reconciler *reconciler, const struct rf_catalog *before,
                              const struct rf_catalog *after);

#endif
