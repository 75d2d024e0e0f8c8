/* SPDX-License-Identifier: MIT
 *
 * private.h - the cache of ring tables. It never changes an answer, only how soon it is given.
 *
 * The member table tells the cache of each new version of a group (rf_ring_cache_follow and
 * rf_ring_cache_install). Readers leave their requests in struct rf_ring_use.
 */
#pragma once

#include "core/catalog/member_table_private.h"

/* ---- ring_state.c ---- */

/* The version of a group that has a ring. NULL if there is none, or `block` is NULL or v2. */
struct rf_group_block *rf_ring_cache_ring_block(const struct rf_group_block *block);

/* The version of a v2 group that has a table or shares, or NULL. `block` may be NULL. */
struct rf_group_block *rf_v2_cache_block(const struct rf_group_block *block);

/* The bytes of the v2 table in `block` or its previous version, or 0. `block` may be NULL or have
 * another placement. */
size_t rf_v2_cache_size(const struct rf_group_block *block);

/* Whether a v2 group has a table that belongs to its previous version, or has an overlay. */
bool rf_v2_cache_needs_patch(const struct rf_group_block *block);

/* The bytes of the group's ring that count against the budget, without the results of
 * rf_group_without. `block` may be NULL. */
size_t rf_ring_cache_own_size(const struct rf_group_block *block);

/* Queues a task of the group. A task that is queued already keeps its turn. */
void rf_ring_cache_queue_task(struct rf_member_table *table, struct rf_member_table_group *group,
                              struct rf_ring_task *task);

/* Sets `needs_build`, and queues the group's `build_task`. */
void rf_ring_cache_need_build(struct rf_member_table *table, struct rf_member_table_group *group);

/* If a build has been running since the last call, adds that time to `job_wait_ns` of the groups
 * that are queued behind it. Call it in each round, and before a job begins or ends. */
void rf_ring_cache_count_waits(struct rf_member_table *table, uint64_t now_ns);

/* ---- ring_cache.c ---- */

/* Whether this round may begin another build or patch. */
static inline bool rf_ring_cache_has_budget(const struct rf_member_table *table)
{
    return table->round_work_max == 0 || table->round_work < table->round_work_max;
}

/*
 * Gives `next` a ring, derived from that of `from` unless that is NULL. If it has to wait for one,
 * `from` becomes its previous version. Errors: -ENOMEM, with the same result.
 */
int rf_ring_cache_derive(struct rf_member_table *table, struct rf_member_table_group *group,
                         struct rf_group_block *from, struct rf_group_block *next);

/* Records that a ring is new, and has not been used yet. */
void rf_ring_cache_mark_built(struct rf_member_table *table, struct rf_ring_use *use,
                              uint64_t now_ns);

/*
 * Whether a request for rf_group_without needs a job. If so, *ret_excluded is the running member
 * that it names, or NULL for the next weights.
 */
bool rf_ring_cache_needs_without(const struct rf_member_table *table,
                                 const struct rf_member_table_group *group, uint64_t hash,
                                 const struct rf_member **ret_excluded);

/* ---- v2_cache.c ---- */

/*
 * Gives `next`, a v2 block with members in its ring, that ring. It carries over the table or shares
 * of the version `from` if it can. `from` may be NULL. Errors: -ENOMEM; nothing has changed.
 */
int rf_v2_cache_derive(struct rf_member_table *table, struct rf_member_table_group *group,
                       struct rf_group_block *from, struct rf_group_block *next);

/* Applies rf_v2_cache_derive to a copy of the current block, and installs that copy. With `from`
 * NULL, this drops the table and the shares. Returns false if out of memory. */
bool rf_v2_cache_replace(struct rf_member_table *table, struct rf_member_table_group *group,
                         struct rf_group_block *from);

/* ---- steps.c ---- */

constexpr int RF_STEP_WORK = 32 * 1024; /* in points of a build: a few milliseconds */

/*
 * Takes one step of the group's build or patch, and returns whether it has ended. Unless it has
 * failed, *ret_block is then the version that has the table.
 * Lifetime: until rf_table_steps_cancel.
 */
bool rf_table_steps_take(struct rf_member_table_group *group, struct rf_group_block **ret_block);

/* ---- without.c ---- */

/* One result of rf_group_without in the making. It shares no tree with the member table. */
struct rf_without;

/*
 * `version` is a copy of the group's current one, and must outlive the object. `excluded` is as
 * from rf_ring_cache_needs_without. Returns NULL if out of memory.
 */
struct rf_without *rf_without_new(const struct rf_member_table *table,
                                  const struct rf_member_table_group *group,
                                  const struct rf_group *version, const struct rf_member *excluded);
void rf_without_free(struct rf_without *without); /* accepts NULL */

/* Threads: any. Errors: -ENOMEM. */
[[nodiscard]] int rf_without_compute(struct rf_without *without);

/* Adds the computed result to `next`, a block of the group that is not shared yet. */
void rf_without_store(struct rf_member_table *table, struct rf_without *without,
                      struct rf_group_block *next, uint64_t now_ns);

/* ---- eviction.c ---- */

/* Whether a ring is so new that the lookup which asked for it may not have had it yet. */
bool rf_eviction_awaits_first_use(const struct rf_ring_use *use, uint64_t now_ns);

/* Evicts until a ring of the group's current version fits. Returns whether it does. An empty cache
 * takes any ring. */
bool rf_eviction_make_room(struct rf_member_table *table, const struct rf_member_table_group *group,
                           uint64_t now_ns);

/* Returns whether the table of a v2 group fits, after evicting tables that save much less. */
bool rf_eviction_admit_v2(struct rf_member_table *table, const struct rf_member_table_group *group,
                          uint64_t now_ns);

/* Counts a request for the group's table in the catalog, if that table was evicted recently. */
void rf_eviction_count_rebuild(struct rf_member_table *table, struct rf_member_table_group *group,
                               uint64_t now_ns);

/*
 * Drops idle v2 tables and outdated shares, and evicts until the budget holds again after rings
 * have grown. Returns false if that has to wait.
 */
bool rf_eviction_trim(struct rf_member_table *table, uint64_t now_ns);
