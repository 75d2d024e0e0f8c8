/* SPDX-License-Identifier: MIT
 *
 * member_table_private.h - the internals of the member table. Private to core/catalog.
 *
 * A change passes three stages, each with a list of what waits for it. A put makes an entry
 * *dirty*. A commit gives each dirty group a new `current` block, and the ring cache may replace
 * that by one with a ring. Such a group is *unpublished* until its block is in the table's own
 * catalog, of which the commit returns a copy. Each step either succeeds or leaves its work in the
 * list.
 */
#ifndef RF_CORE_CATALOG_MEMBER_TABLE_PRIVATE_H
#define RF_CORE_CATALOG_MEMBER_TABLE_PRIVATE_H

#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "core/catalog/member_table.h"
#include "core/catalog/private.h"
#include "core/catalog/totals.h"

struct rf_member_table_entry {
    struct rf_hash_table_link by_name; /* unless it is removed */
    struct rf_list_link in_group;      /* in `running` or `departed`, unless it is removed */
    struct rf_list_link dirty;
    struct rf_member_table_group *group;
    const struct rf_member *put;    /* as it was put, or with another `in_panic` */
    const struct rf_member *record; /* the same record, unless a mark applies */
    uint32_t generation;            /* the mark generation of its last put */
    uint8_t source;                 /* see rf_member_table_put_record */
    bool is_listed;  /* in the current block of its group, resolved for the placement */
    bool is_removed; /* it is freed when the commit has taken it out of the list */
    bool is_omitted; /* left out, because the ring would be too large */
};

/* The table's lists of groups. A group can be in all of them. */
enum rf_group_queue {
    RF_GROUPS_DIRTY,
    RF_GROUPS_UNPUBLISHED,
    RF_GROUPS_RING_DUE,      /* rf_member_table_update_rings has work for it */
    RF_GROUPS_CACHED,        /* it uses ring memory */
    RF_GROUPS_OPTIONAL,      /* it is a v2 group with a table, or with outdated shares */
    RF_GROUPS_COMMIT_FAILED, /* memory ran out in its last commit */
    RF_GROUPS_RING_FAILED, /* lookups use its `previous` version, and memory ran out for a new ring
                            */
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
    RF_RING_PATCH,    /* a large patch of a v2 table: lookups scan meanwhile */
    RF_RING_OPTIONAL, /* a new v2 table, or shares: these can take seconds */
    RF_RING_PRIORITIES_COUNT,
};

static_assert((int)RF_RING_PRIORITIES_COUNT == RF_RING_JOBS_MAX, "each priority has one job");

/* How many members or groups have each waiting time (rf_freshness_wait_s). */
struct rf_wait_counts {
    uint32_t counts[RF_WAIT_S_MAX + 1];
};

struct rf_member_table_group {
    struct rf_hash_table_link by_name;
    struct rf_list_link links[RF_GROUP_QUEUES_COUNT];

    struct rf_totals totals;
    size_t records_size;                     /* bytes of its members' records */
    struct rf_list running, departed, dirty; /* entries */
    bool is_panic;                           /* as of the last rf_member_table_update_panic */
    bool has_omitted;                        /* some entry may be omitted */
    struct rf_group_origin origin;

    struct rf_group_block *current;   /* NULL: never committed, or without members */
    struct rf_group_block *published; /* in the table's catalog */
    struct rf_wait_counts waits;      /* of the running members in `current` */

    struct rf_ring_use *use; /* NULL if rings are not cached */
    bool wants_ring;   /* it was requested, and has not been evicted since; in v2, its shares */
    bool wants_table;  /* v2 only */
    bool needs_build;  /* only a job can give it a ring, or a better one, or patch its v2 table */
    size_t rings_size; /* bytes, in `current` */
    struct rf_table_steps *steps; /* the build or patch in progress where rings are not cached */
    struct rf_ring_task build_task, without_task;
    uint64_t evicted_ns; /* when it lost a table that lookups need; 0 once they have asked again */
    uint64_t overdue_at_ns;    /* while it is deferred: rounds from this time on mark it overdue */
    uint64_t answered_version; /* the newest from which lookups could get an answer */

    char name[];
};

struct rf_member_table {
    struct rf_hash_table entries; /* by rf_member_hash */
    struct rf_hash_table groups;  /* an empty one stays until it is out of the catalog */
    struct rf_list queues[RF_GROUP_QUEUES_COUNT];
    size_t groups_used; /* groups with members */
    uint32_t generation;
    bool is_dirty;  /* the next catalog gets a new version */
    bool has_built; /* it differs from the last one in its rings or marks */

    struct rf_catalog *catalog; /* never published; its version is that of the last commit */
    uint64_t groups_sum;        /* of the digests of its groups */
    struct rf_wait_counts waits;

    bool omits_owners; /* see rf_member_table_omit_encoded_owners */
    bool caches_rings;
    uint64_t large_points;
    struct rf_ring_requests requests;
    struct rf_list tasks;                               /* in the order of their turns */
    struct rf_ring_job *jobs[RF_RING_PRIORITIES_COUNT]; /* in progress, or NULL */
    bool job_awaits_room;                               /* new small rings must not take it */
    size_t lagging_count; /* groups whose lookups use a `previous` version */
    uint64_t sweep_at_ns;
    uint64_t work, work_max; /* see rf_member_table_begin_round */
    uint64_t round_ns;
    bool has_deferred;
};

/* ---- member_table.c ---- */

/* Append a group to a list unless it is in it, remove it if it is, and walk the list. */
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

/* Adds an entry to the dirty list of its group, and takes it out. A removed entry is then freed. */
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
RF_NODISCARD int rf_ring_cache_follow(struct rf_member_table *table,
                                      struct rf_member_table_group *group,
                                      struct rf_group_block *next);

/* Abandons the build or patch of rf_member_table_step, if there is one. */
void rf_table_steps_cancel(struct rf_member_table_group *group);

#endif
