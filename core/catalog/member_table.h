/* SPDX-License-Identifier: MIT
 *
 * member_table.h - the mutable set of members from which catalogs are committed.
 *
 * A catalog depends only on the members in the table, never on the order in which they were put.
 * catalog.h defines the terms of the ring cache. A "source" here is a number that the caller gives
 * to each origin of puts, except in struct rf_group_origin.
 *
 * Threads: one writer, which also frees the catalogs.
 */
#pragma once

#include "core/catalog/catalog.h"

struct rf_member_table;

/* Creates an empty table. `default_spec` applies to members without a `placement`. */
[[nodiscard]] int rf_member_table_new(struct rf_placement_spec default_spec,
                                      struct rf_member_table **ret_member_table,
                                      struct rf_error *err);

/*
 * Leaves the pre-encoded owners out of all groups, which saves 64 bytes per member. Only the binary
 * protocol's server is faster with them. Call it before the first commit.
 */
void rf_member_table_omit_encoded_owners(struct rf_member_table *table);

/* Its catalogs stay valid, but no reader may request a ring any more. */
void rf_member_table_free(struct rf_member_table *table);

/*
 * Inserts a record (core/value/record.h), or replaces the member with the same group and id. The
 * table retains the record. Catalogs list that same record, unless a mark, panic mode or the
 * group's placement changes a field. For `source`, see rf_member_table_sweep_from.
 * Returns 1 if anything changed, otherwise 0.
 *
 * No limit applies here. If a group's ring would be too large, catalogs leave out members until it
 * fits: leased before gossiping ones, then those with the most points, then the greatest ids.
 * Errors: -EINVAL rf_member_check fails, or the placement is unknown; -ENOMEM. On failure the table
 * is unchanged.
 */
[[nodiscard]] int rf_member_table_put_record(struct rf_member_table *table, uint8_t source,
                                             const struct rf_member *record, struct rf_error *err);

/* Puts a copy of a member that is not a record, from source 0. */
[[nodiscard]] int rf_member_table_put(struct rf_member_table *table, const struct rf_member *member,
                                      struct rf_error *err);

/*
 * Checks a put in advance, for a caller that can refuse it.
 * Errors: -EINVAL as for a put; RF_ELIMIT it would exceed RF_MEMBERS_MAX or RF_GROUPS_MAX, or make
 * the group's ring too large, or the member would stay left out.
 */
[[nodiscard]] int rf_member_table_check_put(const struct rf_member_table *table,
                                            const struct rf_member *member, struct rf_error *err);

/* Checks a valid member as rf_totals_check_vote does. Errors: -EINVAL. */
[[nodiscard]] int rf_member_table_check_vote(const struct rf_member_table *table,
                                             const struct rf_member *member, struct rf_error *err);

/*
 * Updates the panic mode of each changed group, which keeps unhealthy active members in the ring:
 * all of them if none is healthy, and those with RF_FAILURE_TIMEOUT if the share of healthy ones is
 * below the panic threshold. Members with RF_FAILURE_NEVER_PASSED are neither counted nor kept.
 * `on_change` may be NULL, and is called when a group enters or leaves panic mode.
 *
 * A registry calls this before it commits. A client's replica does not: it receives the result.
 * Returns false if out of memory; call it again later.
 * Cost: O(changed groups), plus O(running members) for a group in which the ring changes.
 */
typedef void rf_member_table_on_panic(void *context, const char *group, bool is_panic);
bool rf_member_table_update_panic(struct rf_member_table *table,
                                  rf_member_table_on_panic *on_change, void *context);

/*
 * Sets the panic threshold of all groups but those of etcd, in percent: 0 (off, the initial value)
 * to RF_PANIC_THRESHOLD_MAX. The next rf_member_table_update_panic applies it. Returns whether it
 * changed. Cost: O(groups) if it did.
 */
constexpr int RF_PANIC_THRESHOLD_MAX = 100;
bool rf_member_table_set_panic_threshold(struct rf_member_table *table, unsigned percent);

/* Sets the freshness of future catalogs (initially current). Returns whether it changed. A group
 * that the last commit has deferred does not become current or alone by this, but overdue. */
bool rf_member_table_set_freshness(struct rf_member_table *table, struct rf_freshness freshness);

/* Becomes the fields with these names in struct rf_group. A new group has zeros. */
struct rf_group_origin {
    enum rf_member_source source;
    uint64_t fencing_token;
    bool has_imports;
};

/* Sets the origin of a group that has members, and ignores any other. A change gives the group a
 * new version. The token is withheld while members are left out. */
void rf_member_table_set_origin(struct rf_member_table *table, const char *group,
                                struct rf_group_origin origin);

/* Sets or lifts one of the registries' own marks (marks.h). Returns false if out of memory;
 * call it again later. */
[[nodiscard]] bool rf_member_table_put_mark(struct rf_member_table *table,
                                            const struct rf_mark *mark);

/* Replaces the marks that a source with fencing tokens stores for `group` (rf_marks_put_fenced).
 * The caller must then put again each member whose mark has changed. Returns false if out of
 * memory. */
[[nodiscard]] bool rf_member_table_put_fenced_marks(struct rf_member_table *table,
                                                    const char *group, const struct rf_tree *marks);

/* Whether a drain would apply to `member` if it were put. */
bool rf_member_table_is_drained(const struct rf_member_table *table,
                                const struct rf_member *member);

/* Removes a member. Returns 1 if it existed, otherwise 0. */
int rf_member_table_remove(struct rf_member_table *table, const char *group, const char *id);

/* Whether the next commit will have a new version. */
bool rf_member_table_has_changes(const struct rf_member_table *table);

/* The number of members, including left and failed ones. */
size_t rf_member_table_members_count(const struct rf_member_table *table);

/*
 * Finds a member's record in any state, as it was put: without the effect of its marks. Returns
 * NULL if there is none. Lifetime: until the table changes.
 */
const struct rf_member *rf_member_table_find(const struct rf_member_table *table, const char *group,
                                             const char *id);

/* Calls `visit` for each running member of a group, with its marks applied, until that returns
 * false. Returns whether all calls have returned true. `visit` must not change the table. */
bool rf_member_table_visit_running(const struct rf_member_table *table, const char *group,
                                   bool (*visit)(void *context, const struct rf_member *member),
                                   void *context);

/* Whether a put or the removal of this member waits for a commit. */
bool rf_member_table_is_pending(const struct rf_member_table *table, const char *group,
                                const char *id);

/* Whether memory has run out for the group's new ring, so that lookups use an older version. */
bool rf_member_table_has_failed_ring(const struct rf_member_table *table, const char *name);

/* The totals that the next commit will give a group if none is left out; zeros without members. */
struct rf_member_table_sums {
    enum rf_placement placement;
    uint64_t digest; /* as in struct rf_group */
    size_t members_count;
    size_t in_ring_count;
    size_t healthy_count;  /* active members that are healthy */
    size_t failing_count;  /* active members that are unhealthy, but have once passed their check */
    size_t records_size;   /* bytes of the members' records */
    uint64_t points_count; /* the sum of rf_member_points over the members in the ring */
    bool is_departed;      /* the group has members, and all have left or failed */
};

struct rf_member_table_sums rf_member_table_sums(const struct rf_member_table *table,
                                                 const char *group);

/*
 * Mark and sweep, for a resync. The sweep removes every member that has not been put since the
 * mark, and returns their number. Do not sweep after a put that failed with -ENOMEM.
 */
void rf_member_table_mark(struct rf_member_table *table);
size_t rf_member_table_sweep(struct rf_member_table *table);

/*
 * For a table that several sources fill. Each member records the source that put it last, and a
 * sweep removes the members of one source only. rf_member_table_put and rf_member_table_sweep use
 * source 0. rf_member_table_source returns -1 for an unknown member.
 *
 * `on_sweep` may be NULL. It is called before a member is removed, and may save it by a put from
 * another source. It must not change the table in any other way.
 */
typedef void rf_member_table_on_sweep(void *context, const char *group, const char *id);
size_t rf_member_table_sweep_from(struct rf_member_table *table, uint8_t source,
                                  rf_member_table_on_sweep *on_sweep, void *context);
int rf_member_table_source(const struct rf_member_table *table, const char *group, const char *id);

/* Sweeps the members of all sources in one group. Cost: O(its members). */
void rf_member_table_sweep_group(struct rf_member_table *table, const char *group,
                                 rf_member_table_on_sweep *on_sweep, void *context);

/*
 * Creates the next catalog. *ret_catalog is NULL if nothing changed; the first commit always
 * creates one. Unless rings are cached (see below), every group with a member in its ring has that
 * ring.
 *
 * Returns 0, or 1 if memory ran out for some groups. `err` then names the last of them. They keep
 * their previous contents, and their changes stay pending.
 *
 * Ownership: the caller owns the catalog, and usually passes it to rf_publish. It may outlive the
 * table.
 * Errors: -ENOMEM no catalog was created; all changes stay pending.
 * Cost: O(log members) per changed member, plus the update of the rings that exist.
 */
[[nodiscard]] int rf_member_table_commit(struct rf_member_table *table,
                                         struct rf_catalog **ret_catalog, struct rf_error *err);

/*
 * Sets `is_overdue` in the groups whose job is late, and in those whose commit or new ring has
 * failed for lack of memory. Commits skip the pending changes of a failed group until it changes
 * again, or until rf_member_table_retry_failed.
 * After either call, commit if rf_member_table_has_changes. Returns false if out of memory.
 * Cost: O(failed groups + queued jobs).
 */
[[nodiscard]] bool rf_member_table_postpone_failed(struct rf_member_table *table);
void rf_member_table_retry_failed(struct rf_member_table *table);

/* ---- rings ---- */

struct rf_ring_cache_config {
    size_t size_max;       /* the budget in bytes for all tables, which also limits a single one */
    uint64_t large_points; /* a ring with at least this many points is built by a job */
    int wake_fd;           /* an eventfd that rf_group_request writes to; borrowed */
};

/*
 * Call it before the first put. From then on a ring is built only after rf_group_request, and
 * follows its group's changes until it is evicted as the least recently used. A v2 group always has
 * its ring, and only the table is cached: see v2_cache.c.
 */
void rf_member_table_cache_rings(struct rf_member_table *table,
                                 const struct rf_ring_cache_config *config);

/*
 * Where rings are not cached, the table of a v2 group is built on request, in steps of a few
 * milliseconds. So is a large patch. The group is scanned meanwhile, and may change between steps.
 * Take steps while there are any, and then commit. If memory runs out, the group has no table.
 * A request for any other group is ignored.
 */
void rf_member_table_request_table(struct rf_member_table *table, const char *name);
bool rf_member_table_has_steps(const struct rf_member_table *table, const char *name);
void rf_member_table_step(struct rf_member_table *table, const char *name);

/*
 * Where rings are cached: limits the work on tables until the next call. The unit of work is one
 * point of a build. 0 means no limit, as before the first call. The commits of a round begin no
 * build or patch after `work_max`, and rf_member_table_update_rings renews that budget once.
 *
 * Beyond the budget, a commit *defers* each group whose lookups need its table: lists and lookups
 * both keep the old version, and later rounds take such groups in the order of their changes. A v2
 * group is never deferred, but is scanned until its table has caught up.
 *
 * A group has `is_overdue` once its change has waited RF_OVERDUE_MS behind the rings of other
 * groups, by the `now_ns` of the rounds. That is the time for which it is deferred, plus the time
 * for which its job is then queued behind other builds. It stays overdue until its changes are
 * committed, and that job has ended.
 */
constexpr int RF_OVERDUE_MS = 5000;
void rf_member_table_begin_round(struct rf_member_table *table, uint64_t work_max, uint64_t now_ns);

/* Whether the last commit has deferred a group. If so, begin a round and commit again at once. */
bool rf_member_table_has_deferred(const struct rf_member_table *table);

struct rf_ring_progress {
    bool is_changed;  /* rings or marks have changed: commit the result */
    bool is_answered; /* a request found its ring in place: notify the readers */

    /* Some work waits for old catalogs to be freed, or for room in the cache. Call again within
     * milliseconds. */
    bool is_waiting;

    bool has_more; /* the call has used up the round's budget: call again at once */
};

/*
 * Serves requests, evicts rings, and replaces rings that have an overlay (rf_ring_patch). Call it
 * after old catalogs were freed, and when `wake_fd` was written. What fails for lack of memory is
 * tried again by the next call.
 * Cost: builds small rings, of `large_points` together.
 */
struct rf_ring_progress rf_member_table_update_rings(struct rf_member_table *table,
                                                     uint64_t now_ns);

/* Whether lookups in some group use its `previous` version. */
bool rf_member_table_is_lagging(const struct rf_member_table *table);

/*
 * Jobs build large rings, and the results of rf_group_without, so that other groups do not wait:
 *
 *   struct rf_ring_job *job = rf_ring_job_take(table, now_ns);
 *   rf_ring_job_run(job);                     on any thread; the table may change meanwhile
 *   code = rf_ring_job_end(table, job, now_ns, err);
 *
 * Jobs also make the large patches of v2 tables. They wait in one queue, and take turns. Up to
 * RF_RING_JOBS_MAX of different kinds run together, so that lookups do not wait for a v2 table,
 * shares or rf_group_without. rf_ring_job_take returns NULL if no job can start.
 * rf_ring_job_end frees `job`; commit its result.
 * Errors: -ENOMEM; the job is due again.
 */
struct rf_ring_job;

constexpr int RF_RING_JOBS_MAX = 5;

struct rf_ring_job *rf_ring_job_take(struct rf_member_table *table, uint64_t now_ns);
void rf_ring_job_run(struct rf_ring_job *job);
[[nodiscard]] int rf_ring_job_end(struct rf_member_table *table, struct rf_ring_job *job,
                                  uint64_t now_ns, struct rf_error *err);
