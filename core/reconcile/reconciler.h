/* SPDX-License-Identifier: MIT
 *
 * reconciler.h - applies the events of all sources to the member table of the next catalog.
 *
 * The table depends on what the sources currently report, never on the order of their events. An
 * invalid member is left out, even if an earlier version of it was valid. Each refusal is counted
 * in a metric, and is logged once per member and reason.
 *
 * If several sources report the same group and id, a running member wins over a member that has
 * left or failed. In a tie, the source with the lowest index wins. An external source (etcd or
 * Kubernetes) can "claim" a group, which then has only the members of that source (claims.h).
 * Imported members share their group with gossip and leases (imports.h).
 *
 * A source's "snapshot" is an event that lists all of its members (source.h).
 */
#pragma once

#include <stdint.h>

#include "core/base/log.h"
#include "core/catalog/diff.h"
#include "core/catalog/member_table.h"
#include "core/metrics/counters.h"
#include "core/reconcile/claims.h"
#include "core/reconcile/imports.h"
#include "core/reconcile/source.h"

/* The number of slots in `logged`, a direct-mapped cache of the (member, reason) pairs for
 * which a warning was already logged. A collision only causes a warning to be logged again. */
constexpr int RF_RECONCILER_LOGGED_COUNT = 4096;
/* The maximum number of log lines per minute. The cache `logged` alone does not limit them,
 * because reasons contain text from other nodes and may all differ. A suppressed line is tried
 * again when a source next reports the member. */
constexpr int RF_RECONCILER_LINES_MAX = 60;

/* X(field, metric family, label values): see core/metrics/counters.h. `history_failing` is written
 * by the thread that saves the history file, not by the reconciler thread. `members_over_quota` is
 * written with the lock of the leases held. */
#define RF_RECONCILER_COUNTERS(X)                                      \
    X(members_refused, regfast_members_limited_total, "refused")       \
    X(members_capped, regfast_members_limited_total, "capped")         \
    X(members_displaced, regfast_members_limited_total, "displaced")   \
    X(members_over_quota, regfast_members_limited_total, "over_quota") \
    X(objects_malformed, regfast_members_limited_total, "malformed")   \
    X(history_failing, regfast_data_dir_failing, "history")

RF_COUNTERS_STRUCT(rf_reconciler_counters, RF_RECONCILER_COUNTERS);

constexpr int RF_RECONCILER_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_RECONCILER_COUNTERS);

extern const struct rf_counter_info rf_reconciler_counters_info[RF_RECONCILER_COUNTERS_COUNT];

struct rf_reconciler_source {
    struct rf_source *source; /* borrowed; may be NULL */
    /* A member of this source was left out, because another source has a member with the same group
     * and id. Only a new snapshot of this source can bring the member back. Applying that snapshot
     * clears the flag. */
    bool has_omissions;
    /* An event was applied after `has_omissions` was set. The omitted member might now be accepted,
     * so the caller should fetch a snapshot of this source. */
    bool wants_snapshot;
    /* The caller must fetch a snapshot of this source. The source has taken over a group, or
     * should take one over. */
    bool needs_snapshot;
    /* A group event could not be applied, so the table may differ from what the source assumes.
     * Applying a snapshot clears the flag. */
    bool has_lost_event;
};

/*
 * Allocated by the caller, cache-line aligned. Set the first three fields and `sources[i].source`,
 * and zero the rest. Threads: the reconciler thread; any thread may read the counters.
 */
struct rf_reconciler {
    struct rf_member_table *table; /* borrowed */
    struct rf_log log;
    struct rf_placement_spec default_spec; /* this registry's default placement */
    struct rf_reconciler_counters counters;
    uint64_t logged[RF_RECONCILER_LOGGED_COUNT]; /* hashes of the warnings already logged */

    struct rf_log_limit log_limit; /* enforces RF_RECONCILER_LINES_MAX */
    struct rf_reconciler_source sources[RF_MEMBER_SOURCES_COUNT]; /* in order of precedence */
    struct rf_claims claims;
    struct rf_imports imports;
};

/* Frees the reconciler's claims and imports, but not the member table. */
void rf_reconciler_fini(struct rf_reconciler *reconciler);

/*
 * Applies an event of the source with index `source`, without committing the member table. A
 * removal or a snapshot affects only the members of that source.
 *
 * Returns false if an allocation failed. The table may then lack a change until a snapshot of the
 * source is applied. The caller should also fetch a snapshot from each source that has
 * `wants_snapshot` or `needs_snapshot` set, since sources do not repeat members that were left out.
 */
bool rf_reconciler_apply(struct rf_reconciler *reconciler, uint8_t source,
                         const struct rf_source_event *event);

/* Checks whether an upsert of `reported` would be accepted now, and that it does not vote against
 * an exclusive group. Changes nothing and logs nothing.
 * Errors: RF_ELIMIT, -EEXIST, -EINVAL. */
[[nodiscard]] int rf_reconciler_admit(struct rf_reconciler *reconciler,
                                      const struct rf_member *reported, struct rf_error *err);

/* Decides for each changed group which imported members it lists, and whether it is in panic mode,
 * in which unhealthy members stay in the ring. Call it before each commit of the table. Returns
 * false if out of memory. */
bool rf_reconciler_prepare_commit(struct rf_reconciler *reconciler);

/* Returns true if `reason` was not yet logged for `id`, and the rate limit allows a line. The pair
 * then counts as logged. `id` is a member id or a group name. */
bool rf_reconciler_should_log(struct rf_reconciler *reconciler, const char *id, const char *reason);

/* Warns once about a stored member whose tag `replicas` has no effect, unless that is a default
 * which a library sends by itself. */
void rf_reconciler_log_ignored_replicas(struct rf_reconciler *reconciler,
                                        const struct rf_member *member);

/* Logs the placement changes and conflicts in the new catalog. If a registry of the legacy
 * Go implementation is in the cluster, warns about the groups whose placement that registry would
 * ignore. Also warns about members that get almost no keys, and about members that are left out
 * because their ring is too large. */
void rf_reconciler_log_groups(struct rf_reconciler *reconciler, const struct rf_catalog_diff *diff);

/* Sets `needs_snapshot` for each source whose displaced members now outrank the owner of their
 * group. Call it after applying events. Cost: O(groups with displaced members). */
void rf_reconciler_review_owners(struct rf_reconciler *reconciler);
