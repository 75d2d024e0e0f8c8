/* SPDX-License-Identifier: MIT
 *
 * member_table_private.h - the internals of the member table. Private to core/catalog.
 *
 * A change passes three stages, each with a list of what waits for it. A put makes an entry
 * *dirty*. A commit gives each dirty group a new `current` block, and the ring cache may replace
 * that by one with a ring. Such a group is *unpublished* until its block is in the table's own
 * catalog, of which the commit returns a copy. Each step either succeeds or leaves its work in the
 * list.
 *
 * catalog.h defines the terms of the ring cache, and private.h the blocks.
 */
#pragma once

#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "core/catalog/member_table.h"
#include "core/catalog/private.h"
#include "core/catalog/totals.h"

/* One member of the table. */
struct rf_member_table_entry {
    struct rf_hash_table_link by_name; /* in the table's `entries`, unless `is_removed` */
    struct rf_list_link in_group; /* in the group's `running` or `departed`, unless `is_removed` */
    struct rf_list_link dirty;    /* in the group's `dirty` while a change waits for a commit */
    struct rf_member_table_group *group;
    const struct rf_member *put;    /* the record as it was put, apart from `in_panic` */
    const struct rf_member *record; /* `put` with the operators' marks applied */
    uint32_t generation;            /* the table's `generation` at the last put */
    uint8_t source;                 /* the source of the last put: see rf_member_table_sweep_from */
    bool is_listed;                 /* the group's `current` block has a version of this member */
    bool is_removed; /* the entry remains only until a commit takes it out of `current` */
    bool is_omitted; /* catalogs leave the member out, because the ring would be too large */
};

/* The table's lists of groups. A group can be in all of them. */
enum rf_group_queue {
    RF_GROUPS_DIRTY,         /* the group has changes that wait for a commit */
    RF_GROUPS_UNPUBLISHED,   /* the group's `current` block is not in the table's catalog yet */
    RF_GROUPS_RING_DUE,      /* rf_member_table_update_rings has work for the group */
    RF_GROUPS_CACHED,        /* the group's `rings_size` is not 0 */
    RF_GROUPS_OPTIONAL,      /* a v2 group with a table or outdated shares, dropped when idle */
    RF_GROUPS_COMMIT_FAILED, /* memory ran out in the group's last commit */
    RF_GROUPS_RING_FAILED,   /* memory ran out for a new ring, so lookups use `previous` */
    RF_GROUP_QUEUES_COUNT,
};

/* A job that may be due for a group. rf_ring_job_take decides whether it still is. */
struct rf_ring_task {
    struct rf_list_link link;            /* in the table's `tasks`, also while its job runs */
    struct rf_member_table_group *group; /* set when it is queued */
};

/* One job of each priority runs at a time. */
enum rf_ring_priority {
    RF_RING_URGENT,   /* rf_group_without in v2: lookups wait for it, and it builds no table */
    RF_RING_NORMAL,   /* a ring of another placement: lookups wait for it */
    RF_RING_WITHOUT,  /* rf_group_without in another placement: it builds a ring too */
    RF_RING_PATCH,    /* a large patch of a v2 table: lookups scan meanwhile */
    RF_RING_OPTIONAL, /* a new v2 table, or shares: these can take seconds */
    RF_RING_PRIORITIES_COUNT,
};

static_assert(RF_RING_PRIORITIES_COUNT == RF_RING_JOBS_MAX, "each priority has one job");

/* How many members or groups have each waiting time (rf_freshness_wait_s). */
struct rf_wait_counts {
    uint32_t counts[RF_WAIT_S_MAX + 1];
};

struct rf_member_table_group {
    struct rf_hash_table_link by_name;                /* in the table's `groups` */
    struct rf_list_link links[RF_GROUP_QUEUES_COUNT]; /* in the table's `queues` */

    /* ---- the members, including changes that are not committed ---- */
    struct rf_totals totals;
    size_t records_size;                     /* bytes of its members' records */
    struct rf_list running, departed, dirty; /* entries; `departed` have left or failed */
    bool is_panic;                 /* in panic mode, as of the last rf_member_table_update_panic */
    bool has_omitted;              /* some entry may have `is_omitted` */
    struct rf_group_origin origin; /* the source and fencing token for the next commit */

    /* ---- the committed versions ---- */
    struct rf_group_block *current;   /* the newest; NULL: never committed, or without members */
    struct rf_group_block *published; /* the one in the table's catalog, or NULL */
    struct rf_wait_counts waits;      /* counts the running members in `current` */

    /* ---- the ring cache ---- */
    struct rf_ring_use *use; /* shared with readers; NULL if rings are not cached */

    /* Outside v2: readers have requested the ring. It stays set after the build, so that the ring
     * follows each change, until the ring is evicted or empty. In v2: readers have requested the
     * shares, and no job has delivered them yet. */
    bool wants_ring;

    bool wants_table; /* in v2: lookups have requested a table, which is not built yet */

    /* A job must build or rebuild the ring, or patch its v2 table. Where rings are not cached,
     * rf_member_table_step does that work. */
    bool needs_build;

    size_t rings_size;              /* the bytes of `current` that count against the ring budget */
    struct rf_table_steps *steps;   /* the build or patch in progress where rings are not cached */
    struct rf_ring_task build_task; /* for `needs_build` */
    struct rf_ring_task without_task; /* for a request of rf_group_without */

    /* When a table that lookups need was evicted. It is 0 before that, and once lookups have
     * requested the table again. */
    uint64_t evicted_ns;

    /* While the group is deferred, a round that starts at or after this time marks it overdue. */
    uint64_t overdue_at_ns;

    /* While lookups use an older version: how long the group's change has waited behind the rings
     * of other groups, first deferred and then in the queue of jobs. Otherwise it is 0. */
    uint64_t job_wait_ns;

    /* The newest version of the group from which lookups could get an answer. A job's result must
     * not take them back to an older one. */
    uint64_t answered_version;

    char name[];
};

struct rf_member_table {
    struct rf_hash_table entries; /* all members, by rf_member_hash */
    struct rf_hash_table groups;  /* an empty group stays until it is out of the catalog */
    struct rf_list queues[RF_GROUP_QUEUES_COUNT];
    size_t nonempty_groups_count;
    uint32_t generation;    /* raised by rf_member_table_mark; a sweep removes older entries */
    bool needs_new_version; /* the next commit increments the catalog version */

    /* Rings or marks have changed, so a commit creates a catalog even without a new version. */
    bool has_unversioned_changes;

    /* The working catalog, of which each commit returns a copy. It is never published itself, and
     * its version is that of the last commit. */
    struct rf_catalog *catalog;

    uint64_t groups_digest_sum;  /* the sum of the digests of the groups in `catalog` */
    struct rf_wait_counts waits; /* counts the groups in `catalog` */

    /* ---- rings ---- */
    bool omits_owners;     /* see rf_member_table_omit_encoded_owners */
    bool caches_rings;     /* rf_member_table_cache_rings has been called */
    uint64_t large_points; /* a ring with at least this many points is built by a job */
    struct rf_ring_requests requests;
    struct rf_list tasks; /* struct rf_ring_task, in the order of their turns */
    struct rf_ring_job *jobs[RF_RING_PRIORITIES_COUNT]; /* the running ones, or NULL */

    /* A job waits for room in the ring budget, so new small rings must not take that room. */
    bool job_awaits_room;

    uint64_t waits_counted_ns; /* each group's `job_wait_ns` is counted up to this time */
    size_t lagging_count;      /* groups whose lookups use a `previous` version */
    uint64_t drop_idle_at_ns;  /* when idle v2 tables and outdated shares are next dropped */

    /* ---- the current round: see rf_member_table_begin_round ---- */
    uint64_t round_work;     /* spent on builds and patches, in points of a build */
    uint64_t round_work_max; /* no build or patch begins at or above it; 0: no limit */
    uint64_t round_start_ns;
    bool has_deferred; /* the last commit has deferred a group */
};

/* ---- member_table.c ---- */

/* Append a group to a queue unless it is there already, or remove it if it is there. */
void rf_groups_add(struct rf_member_table *table, enum rf_group_queue queue,
                   struct rf_member_table_group *group);
void rf_groups_remove(struct rf_member_table *table, enum rf_group_queue queue,
                      struct rf_member_table_group *group);

static inline bool rf_groups_have(const struct rf_member_table *table, enum rf_group_queue queue,
                                  const struct rf_member_table_group *group)
{
    return rf_list_has(&table->queues[queue], &group->links[queue]);
}

/* The successor of `group`, or with NULL the first. Returns NULL at the end. */
struct rf_member_table_group *rf_groups_next(const struct rf_member_table *table,
                                             enum rf_group_queue queue,
                                             const struct rf_member_table_group *group);

struct rf_member_table_group *rf_member_table_find_group(const struct rf_member_table *table,
                                                         const char *name);

/* Frees a group with its entries. */
void rf_member_table_group_free(struct rf_member_table *table, struct rf_member_table_group *group);

/* `touch` adds an entry to the dirty list of its group. `clean` takes it out of that list, and
 * frees it if it has `is_removed`. */
void rf_member_table_entry_touch(struct rf_member_table_entry *entry);
void rf_member_table_entry_clean(struct rf_member_table_entry *entry);

/* Whether a ring of this size (see rf_member_points) is within the limits. */
bool rf_member_table_fits(const struct rf_member_table *table, enum rf_placement placement,
                          uint64_t points_count, size_t members_count);

/* ---- tables/ring_state.c ---- */

/* Makes `block` the group's current one, and takes over the reference. NULL: it has no members. */
void rf_ring_cache_install(struct rf_member_table *table, struct rf_member_table_group *group,
                           struct rf_group_block *block);

/* Whether the group's current block must have `is_overdue`. */
bool rf_ring_cache_is_overdue(const struct rf_member_table *table,
                              const struct rf_member_table_group *group);

/* Records that memory ran out for the group's ring, if lookups in `block` use an older version. */
void rf_ring_cache_fail(struct rf_member_table *table, struct rf_member_table_group *group,
                        const struct rf_group_block *block);

/* ---- tables/ring_cache.c ---- */

/* Decides whether the changes of a dirty group wait for a later round, and records that. */
bool rf_ring_cache_defer(struct rf_member_table *table, struct rf_member_table_group *group);

/*
 * Gives the group's next block, a changed copy of the current one, the ring that it should have.
 * Errors: -ENOMEM, only in v2, or if rings are not cached.
 */
[[nodiscard]] int rf_ring_cache_follow(struct rf_member_table *table,
                                       struct rf_member_table_group *group,
                                       struct rf_group_block *next);

/* Abandons the build or patch of rf_member_table_step, if there is one. */
void rf_table_steps_cancel(struct rf_member_table_group *group);
