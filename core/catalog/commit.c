/* SPDX-License-Identifier: MIT
 *
 * commit.c - turns the changed members into the next catalog. Its cost depends on them alone,
 * except in a group that changes its placement or exceeds the limits.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/catalog/digest.h"
#include "core/catalog/member_table_private.h"

/* Skips the waiting times that have a bit in `ignored`. */
static uint8_t longest_wait(const struct rf_wait_counts *waits, uint64_t ignored)
{
    uint8_t wait_s = RF_WAIT_S_MAX;
    while (wait_s > RF_WAIT_S_MIN && (waits->counts[wait_s] == 0 || (ignored >> wait_s & 1) != 0)) {
        wait_s--;
    }
    return wait_s;
}

/* ---- limits ---- */

struct candidate {
    struct rf_member_table_entry *entry;
    uint32_t points; /* see rf_member_points */
    uint32_t rank;   /* the same, but the weight in v2, where layers hide its differences */
};

/* Those who stay come first. */
static int compare_candidates(const void *left, const void *right)
{
    const struct candidate *a = left;
    const struct candidate *b = right;
    const struct rf_member *x = a->entry->record;
    const struct rf_member *y = b->entry->record;
    if (x->source != y->source) {
        return x->source < y->source ? -1 : 1;
    }
    return a->rank != b->rank ? (a->rank < b->rank ? -1 : 1) : strcmp(x->id, y->id);
}

/* Decides which members are left out. Returns false if out of memory. */
static bool apply_limits(const struct rf_member_table *table, struct rf_member_table_group *group)
{
    const struct rf_totals *totals = &group->totals;
    const enum rf_placement placement = totals->spec.placement;
    if (!group->has_omitted &&
        rf_member_table_fits(table, placement, totals->points[placement], totals->in_ring_count)) {
        return true;
    }
    struct candidate *candidates = calloc(totals->in_ring_count + 1, sizeof(candidates[0]));
    if (candidates == nullptr) {
        return false;
    }
    size_t count = 0;
    RF_LIST_EACH(entry, &group->running, struct rf_member_table_entry, in_group) {
        if (rf_member_is_in_ring(entry->record)) {
            const uint32_t points = rf_member_points(placement, entry->record);
            const uint32_t weight = rf_member_resolve(totals->spec, *entry->record).weight;
            candidates[count++] =
                (struct candidate){entry, points, placement == RF_PLACEMENT_V2 ? weight : points};
        }
    }
    qsort(candidates, count, sizeof(candidates[0]), compare_candidates);
    uint64_t points_count = 0;
    size_t omitted_count = 0;
    for (size_t i = 0; i < count; i++) {
        struct rf_member_table_entry *entry = candidates[i].entry;
        const bool fits = rf_member_table_fits(
            table, placement, points_count + candidates[i].points, i + 1 - omitted_count);
        points_count += fits ? candidates[i].points : 0;
        omitted_count += !fits;
        if (entry->is_omitted == fits) {
            entry->is_omitted = !fits;
            rf_member_table_entry_touch(entry);
        }
    }
    group->has_omitted = omitted_count > 0;
    free(candidates);
    return true;
}

/* ---- the member list ---- */

static bool is_listed_next(const struct rf_member_table_entry *entry)
{
    return !entry->is_removed && !entry->is_omitted;
}

static void touch_all(const struct rf_list *entries)
{
    RF_LIST_EACH(entry, entries, struct rf_member_table_entry, in_group) {
        rf_member_table_entry_touch(entry);
    }
}

/* `sign` is 1 or -1. All sums are unsigned and wrap around. */
static void count_member(struct rf_group_block *block, struct rf_wait_counts *waits,
                         const struct rf_member *member, size_t sign)
{
    struct rf_group *group = &block->group;
    group->members_count += sign;
    group->state_counts[member->state] += (uint32_t)sign;
    group->next_weights_count += rf_member_next_weight(member) >= 0 ? sign : 0;
    group->loads_count += member->load != 0 ? sign : 0;
    group->kept_count += member->is_kept ? sign : 0;
    block->leases_count += member->source == RF_MEMBER_LEASE ? sign : 0;
    block->gossiping_count += member->source == RF_MEMBER_GOSSIP ? sign : 0;
    block->in_panic_count += member->in_panic ? sign : 0;
    if (rf_member_state_is_running(member->state)) {
        group->unhealthy_count += member->is_unhealthy ? sign : 0;
        waits->counts[rf_freshness_wait_s(member->ttl_s)] += (uint32_t)sign;
    }
    const enum rf_handover_problem problem = rf_member_handover_problem(member);
    if (problem != RF_HANDOVER_NO_PROBLEM) {
        group->handover_problem_counts[problem] += (uint32_t)sign;
    }
    if (rf_member_is_in_ring(member)) {
        group->in_ring_count += sign;
        block->members_digest_sum += sign * rf_digest_member(member);
        block->exceptions_count += rf_member_has_exceptions(member) ? sign : 0;
    }
}

/* Puts a member into the next block, resolved for its placement. False: out of memory. */
static bool list_member(struct rf_group_block *block, struct rf_wait_counts *waits,
                        const struct rf_member *record)
{
    const struct rf_member resolved = rf_member_resolve(block->group.spec, *record);
    const struct rf_member *listed = rf_record_derive(record, &resolved);
    if (listed == nullptr) {
        return false;
    }
    count_member(block, waits, listed, 1);
    const int code =
        rf_tree_put(&block->group.members, &rf_record_owner, listed, block->group.version);
    rf_record_release(listed);
    return code == 0;
}

/* Applies the dirty entries to the next block. Returns false if out of memory. */
static bool list_members(const struct rf_member_table_group *group, struct rf_group_block *block,
                         struct rf_wait_counts *waits)
{
    RF_LIST_EACH(entry, &group->dirty, struct rf_member_table_entry, dirty) {
        const char *id = entry->record->id;
        if (entry->is_listed) {
            count_member(block, waits, rf_group_member(&group->current->group, rf_slice_text(id)),
                         (size_t)-1);
        }
        if (is_listed_next(entry)) {
            if (!list_member(block, waits, entry->record)) {
                return false;
            }
        } else if (rf_tree_remove(&block->group.members, &rf_record_owner, id) < 0) {
            return false;
        }
    }
    return true;
}

/* ---- tombstones ---- */

struct tombstones {
    struct rf_tombstone ring[RF_TOMBSTONES_MAX]; /* the most recent; ids are borrowed */
    size_t added_count;
};

static void add_tombstone(struct tombstones *all, struct rf_group *group,
                          struct rf_tombstone tombstone)
{
    struct rf_tombstone *slot = &all->ring[all->added_count % RF_TOMBSTONES_MAX];
    if (all->added_count++ >= RF_TOMBSTONES_MAX) {
        group->since = slot->version;
    }
    *slot = tombstone;
}

/* Returns false if out of memory. */
static bool store_tombstones(const struct tombstones *all, struct rf_group_block *block)
{
    const size_t count = MIN(all->added_count, RF_TOMBSTONES_MAX);
    size_t size = sizeof(struct rf_tombstones) + count * sizeof(struct rf_tombstone);
    for (size_t i = 0; i < count; i++) {
        size += rf_text_size(all->ring[i].id);
    }
    struct rf_tombstones *stored = malloc(size);
    if (stored == nullptr) {
        return false;
    }
    stored->refs = 1;
    char *texts = (char *)&stored->list[count];
    for (size_t i = 0; i < count; i++) {
        stored->list[i] = all->ring[(all->added_count - count + i) % RF_TOMBSTONES_MAX];
        stored->list[i].id = rf_text_put(&texts, stored->list[i].id);
    }
    rf_tombstones_release(block->tombstones);
    block->tombstones = stored;
    block->group.tombstones = stored->list;
    block->group.tombstones_count = count;
    return true;
}

static bool list_tombstones(const struct rf_member_table_group *group, struct rf_group_block *block)
{
    struct rf_group *next = &block->group;
    struct tombstones all = {.added_count = 0};
    RF_LIST_EACH(entry, &group->dirty, struct rf_member_table_entry, dirty) {
        if (!entry->is_listed || is_listed_next(entry)) {
            continue;
        }
        while (all.added_count < next->tombstones_count) { /* the old ones come first */
            add_tombstone(&all, next, next->tombstones[all.added_count]);
        }
        add_tombstone(&all, next, (struct rf_tombstone){entry->record->id, next->version});
    }
    return all.added_count == 0 || store_tombstones(&all, block);
}

/* ---- groups ---- */

static struct rf_group_block *copy_current(const struct rf_member_table *table,
                                           const struct rf_member_table_group *group)
{
    const struct rf_group_block first = {
        .group = {.name = group->name,
                  .name_size = strlen(group->name),
                  .used_ns = group->use != nullptr ? &group->use->used_ns : nullptr},
        .use = group->use,
        .omits_owners = table->omits_owners};
    return rf_group_block_copy(group->current != nullptr ? group->current : &first);
}

/* A watcher gets a snapshot with each new name. */
static void name_placement(struct rf_group_block *block, bool is_new_spec)
{
    struct rf_group *group = &block->group;
    if (is_new_spec || group->has_exceptions != (block->exceptions_count > 0)) {
        group->has_exceptions = block->exceptions_count > 0;
        (void)rf_placement_listed_format(group->spec, group->has_exceptions, group->spec_text);
        group->since = group->version;
        group->tombstones_count = 0;
    }
}

static bool has_only_reports(const struct rf_group_block *before, const struct rf_group *after)
{
    if (before == nullptr || before->group.fencing_token != after->fencing_token ||
        before->group.source != after->source || before->group.digest != after->digest) {
        return false;
    }
    struct rf_tree_diff diff = rf_tree_compare(before->group.members, after->members);
    bool has_report = false;
    while (rf_tree_diff_next(&diff)) {
        if (!rf_member_is_report(diff.before, diff.after)) {
            return false;
        }
        has_report = true;
    }
    return has_report;
}

/* Fills the next block, apart from its ring. Returns false if out of memory. */
static bool fill_block(const struct rf_member_table *table, struct rf_member_table_group *group,
                       struct rf_group_block *block, struct rf_wait_counts *waits)
{
    struct rf_group *next = &block->group;
    /* A new placement may change the weight and hash key of every member. */
    const bool resets_history =
        group->current == nullptr || rf_placement_spec_compare(next->spec, group->totals.spec) != 0;
    next->version = table->catalog->version + 1;
    if (resets_history) {
        touch_all(&group->running);
        touch_all(&group->departed);
        next->spec = group->totals.spec;
    }
    if (!apply_limits(table, group) || !list_members(group, block, waits) ||
        (!resets_history && !list_tombstones(group, block))) {
        return false;
    }
    name_placement(block, resets_history);
    next->digest = rf_digest_group(next->spec_text, block->members_digest_sum);
    next->source = (uint8_t)group->origin.source;
    next->has_imports = group->origin.has_imports;
    next->wait_s = rf_source_is_external(next->source) ? RF_WAIT_S_MIN : longest_wait(waits, 0);
    next->resumed_wait_s = waits->counts[RF_WAIT_S_MIN] > 0 ? RF_WAIT_S_MIN : 0;
    next->has_kept = next->kept_count > 0;
    next->has_leases = block->leases_count > 0;
    next->has_gossip = block->gossiping_count > 0 && strcmp(next->name, RF_REGISTRY_GROUP) != 0;
    next->is_panic = block->in_panic_count > 0;
    next->omitted_count = group->totals.members_count - next->members_count;
    next->fencing_token = next->omitted_count == 0 ? group->origin.fencing_token : 0;
    next->spec_conflicts_count = group->totals.spec_conflicts_count;
    block->points_count = group->totals.points[next->spec.placement];
    if (!has_only_reports(group->current, next)) {
        next->owners_version = next->version;
    }
    return true;
}

/* Gives a dirty group its next block. Errors: -ENOMEM; it stays dirty. */
static int commit_group(struct rf_member_table *table, struct rf_member_table_group *group,
                        struct rf_error *err)
{
    struct rf_group_block *block = nullptr;
    struct rf_wait_counts waits = {};
    if (group->totals.members_count > 0) {
        waits = group->waits;
        block = copy_current(table, group);
        if (block == nullptr || !fill_block(table, group, block, &waits) ||
            rf_ring_cache_follow(table, group, block) < 0) {
            rf_group_block_release(block);
            rf_groups_add(table, RF_GROUPS_COMMIT_FAILED, group);
            return rf_error_set(err, -ENOMEM, "group '%s' of %zu members", group->name,
                                group->totals.members_count);
        }
    }
    struct rf_member_table_entry *entry;
    while ((entry = RF_LIST_FIRST(&group->dirty, struct rf_member_table_entry, dirty)) != nullptr) {
        entry->is_listed = is_listed_next(entry);
        rf_member_table_entry_clean(entry);
    }
    if (block != nullptr) {
        RF_DEBUG_CHECK(rf_group_check(&block->group));
    }
    group->waits = waits;
    rf_groups_remove(table, RF_GROUPS_DIRTY, group);
    rf_groups_remove(table, RF_GROUPS_COMMIT_FAILED, group);
    rf_ring_cache_install(table, group, block);
    return 0;
}

/* ---- catalogs ---- */

/* As count_member. `block` may be NULL. */
static void count_group(struct rf_member_table *table, const struct rf_group_block *block,
                        size_t sign)
{
    if (block != nullptr) {
        table->groups_digest_sum += sign * block->group.digest;
        table->waits.counts[block->group.wait_s] += (uint32_t)sign;
        table->catalog->members_count += sign * block->group.members_count;
        table->catalog->overdue_count += sign * block->group.is_overdue;
        table->catalog->kept_count += sign * block->group.kept_count;
        table->catalog->in_ring_count += sign * block->group.in_ring_count;
    }
}

static uint64_t version_of(const struct rf_group_block *block)
{
    return block != nullptr ? block->group.version : 0;
}

static bool is_overdue(const struct rf_group_block *block)
{
    return block != nullptr && block->group.is_overdue;
}

/* Moves the current blocks into the table's own catalog. Readers see them only when the caller of
 * the commit passes its copy to rf_publish. Returns false if out of memory. */
static bool publish_groups(struct rf_member_table *table)
{
    struct rf_member_table_group *group;
    while ((group = rf_groups_next(table, RF_GROUPS_UNPUBLISHED, nullptr)) != nullptr) {
        if (!rf_catalog_replace(table->catalog, (const struct rf_group *)group->published,
                                (const struct rf_group *)group->current)) {
            return false;
        }
        if (version_of(group->published) != version_of(group->current) ||
            is_overdue(group->published) != is_overdue(group->current)) {
            table->needs_new_version = true;
            rf_journal_add(&table->catalog->journal, rf_slice_text(group->name));
        }
        count_group(table, group->published, (size_t)-1);
        count_group(table, group->current, 1);
        rf_group_block_release(group->published);
        group->published = rf_group_block_retain(group->current);
        rf_groups_remove(table, RF_GROUPS_UNPUBLISHED, group);
        if (group->current == nullptr && !rf_groups_have(table, RF_GROUPS_DIRTY, group) &&
            !rf_groups_have(table, RF_GROUPS_COMMIT_FAILED, group)) {
            rf_member_table_group_free(table, group);
        }
    }
    return true;
}

/* Sets `is_overdue` in a copy of the current block, if that is due. False: out of memory. */
static bool mark_if_overdue(struct rf_member_table *table, struct rf_member_table_group *group)
{
    if (group->current == nullptr || is_overdue(group->current) ||
        !rf_ring_cache_is_overdue(table, group)) {
        return true;
    }
    struct rf_group_block *block = rf_group_block_copy(group->current);
    if (block == nullptr) {
        return false;
    }
    rf_ring_cache_install(table, group, block); /* it sets `is_overdue` */
    table->needs_new_version = true;
    return true;
}

/* Returns 0, or 1 if some groups failed, or an error if all failed. */
static int commit_groups(struct rf_member_table *table, struct rf_error *err)
{
    int code = 0;
    table->has_deferred = false;
    struct rf_member_table_group *next = rf_groups_next(table, RF_GROUPS_DIRTY, nullptr);
    while (next != nullptr) {
        struct rf_member_table_group *group = next;
        next = rf_groups_next(table, RF_GROUPS_DIRTY, group);
        if (rf_ring_cache_defer(table, group)) {
            if (!mark_if_overdue(table, group)) {
                code = rf_error_set(err, -ENOMEM, "marking group '%s' as stale", group->name);
            }
            continue;
        }
        table->needs_new_version = true; /* a group that was deferred needs a new version too */
        const int ret = commit_group(table, group, err);
        code = ret != 0 ? ret : code;
    }
    return code != 0 && table->queues[RF_GROUPS_UNPUBLISHED].first != nullptr ? 1 : code;
}

/* Counts the new groups that could not be committed, so that the catalog does not deny them. */
static void count_unpublished(const struct rf_member_table *table, struct rf_catalog *catalog)
{
    const struct rf_member_table_group *group = nullptr;
    while ((group = rf_groups_next(table, RF_GROUPS_COMMIT_FAILED, group)) != nullptr) {
        if (group->current == nullptr) {
            catalog->overdue_count++;
            catalog->freshness.has_unpublished = true;
        }
    }
}

int rf_member_table_commit(struct rf_member_table *table, struct rf_catalog **ret_catalog,
                           struct rf_error *err)
{
    if (!table->needs_new_version && !table->has_unversioned_changes) {
        *ret_catalog = nullptr;
        return 0;
    }
    const int code = commit_groups(table, err);
    if (code < 0) {
        return code;
    }
    struct rf_catalog *catalog = publish_groups(table) ? rf_catalog_copy(table->catalog) : nullptr;
    if (catalog == nullptr) {
        return rf_error_set(err, -ENOMEM, "catalog of %zu groups", table->nonempty_groups_count);
    }
    table->catalog->version = catalog->version += table->needs_new_version;
    catalog->digest = rf_digest_catalog(catalog->default_spec, table->groups_digest_sum);
    catalog->wait_s = longest_wait(&table->waits,
                                   catalog->kept_count == 0 ? catalog->freshness.resumed_waits : 0);
    count_unpublished(table, catalog);
    table->needs_new_version = code != 0;
    table->has_unversioned_changes = false;
    *ret_catalog = catalog;
    return code;
}

/* ---- overdue groups ---- */

/* Returns false if out of memory. */
static bool mark_overdue(struct rf_member_table *table, enum rf_group_queue queue)
{
    struct rf_member_table_group *next = rf_groups_next(table, queue, nullptr);
    while (next != nullptr) {
        struct rf_member_table_group *group = next;
        next = rf_groups_next(table, queue, group);
        if (!mark_if_overdue(table, group)) {
            return false;
        }
    }
    return true;
}

bool rf_member_table_postpone_failed(struct rf_member_table *table)
{
    struct rf_member_table_group *group = nullptr;
    while ((group = rf_groups_next(table, RF_GROUPS_COMMIT_FAILED, group)) != nullptr) {
        if (group->use == nullptr ||
            !group->use->is_deferred) { /* a deferred retry keeps its turn */
            rf_groups_remove(table, RF_GROUPS_DIRTY, group);
        }
    }
    RF_LIST_EACH(task, &table->tasks, struct rf_ring_task, link) {
        if (!mark_if_overdue(table, task->group)) {
            return false;
        }
    }
    return mark_overdue(table, RF_GROUPS_COMMIT_FAILED) &&
           mark_overdue(table, RF_GROUPS_RING_FAILED);
}

void rf_member_table_retry_failed(struct rf_member_table *table)
{
    struct rf_member_table_group *group = nullptr;
    while ((group = rf_groups_next(table, RF_GROUPS_COMMIT_FAILED, group)) != nullptr) {
        rf_groups_add(table, RF_GROUPS_DIRTY, group);
        table->needs_new_version = true;
    }
}
