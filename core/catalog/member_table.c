/* SPDX-License-Identifier: MIT */
#include "core/catalog/member_table.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/random.h"
#include "core/base/text.h"
#include "core/catalog/member_table_private.h"

int rf_member_table_new(struct rf_placement_spec default_spec,
                        struct rf_member_table **ret_member_table, struct rf_error *err)
{
    struct rf_member_table *table = calloc(1, sizeof(*table));
    struct rf_catalog *catalog = rf_catalog_copy(&(struct rf_catalog){
        .default_spec = default_spec,
        .freshness = rf_freshness_of(RF_CLUSTER_CURRENT),
        .rings_size_max = SIZE_MAX,
        .hash_seed = rf_random_seed(), /* no output depends on it */
    });
    if (table == nullptr || catalog == nullptr) {
        free(table);
        rf_catalog_free(catalog);
        return rf_error_set(err, -ENOMEM, "member table");
    }
    table->catalog = catalog;
    table->needs_new_version = true; /* the first commit always creates a catalog */
    *ret_member_table = table;
    return 0;
}

void rf_member_table_omit_encoded_owners(struct rf_member_table *table)
{
    table->omits_owners = true;
}

void rf_member_table_free(struct rf_member_table *table)
{
    if (table == nullptr) {
        return;
    }
    RF_ASSERT(table->jobs[RF_RING_URGENT] == nullptr && table->jobs[RF_RING_NORMAL] == nullptr);
    RF_HASH_TABLE_EACH(group, &table->groups, struct rf_member_table_group, by_name) {
        rf_member_table_group_free(table, group);
    }
    for (struct rf_ring_use *next = atomic_load(&table->requests.top); next != nullptr;) {
        struct rf_ring_use *use = next;
        next = use->next;
        use->refs++; /* the stack has kept it allocated */
        atomic_store(&use->is_queued, false);
        rf_ring_use_release(use);
    }
    rf_catalog_free(table->catalog);
    rf_hash_table_fini(&table->groups);
    rf_hash_table_fini(&table->entries);
    free(table);
}

/* A group's deferred changes may be old ones, which the registry missed while it was not current.
 * So if `freshness` would give such a group a better state, the group is overdue at once. */
static void withhold_improvement(struct rf_member_table *table, struct rf_freshness freshness)
{
    const struct rf_catalog next = {.freshness = freshness};
    struct rf_member_table_group *group = nullptr;
    while ((group = rf_groups_next(table, RF_GROUPS_DIRTY, group)) != nullptr) {
        if (group->current == nullptr || !group->use->is_deferred) {
            continue;
        }
        const struct rf_group *listed = &group->current->group;
        const enum rf_cluster_state state = rf_catalog_source_state(&next, listed);
        if (state < RF_CLUSTER_STALE && state < rf_catalog_source_state(table->catalog, listed)) {
            group->overdue_at_ns = 0;
        }
    }
}

bool rf_member_table_set_freshness(struct rf_member_table *table, struct rf_freshness freshness)
{
    const bool is_changed = !rf_freshness_is_equal(table->catalog->freshness, freshness);
    if (is_changed && table->has_deferred) {
        withhold_improvement(table, freshness);
    }
    table->catalog->freshness = freshness;
    table->needs_new_version |= is_changed;
    return is_changed;
}

bool rf_member_table_has_changes(const struct rf_member_table *table)
{
    return table->needs_new_version;
}

size_t rf_member_table_members_count(const struct rf_member_table *table)
{
    return table->entries.count;
}

/* ---- entries ---- */

static uint64_t hash_of(const struct rf_member_table *table, const char *group, const char *id)
{
    return rf_member_hash(table->catalog->hash_seed, group, rf_slice_text(id));
}

static struct rf_member_table_entry *find_entry(const struct rf_member_table *table,
                                                const char *group, const char *id)
{
    struct rf_hash_table_link *link =
        rf_hash_table_find(&table->entries, hash_of(table, group, id));
    for (; link != nullptr; link = rf_hash_table_next(link)) {
        struct rf_member_table_entry *entry =
            RF_CONTAINER(link, struct rf_member_table_entry, by_name);
        const struct rf_member *member = entry->record;
        if (strcmp(member->id, id) == 0 && strcmp(member->group, group) == 0) {
            return entry;
        }
    }
    return nullptr;
}

const struct rf_member *rf_member_table_find(const struct rf_member_table *table, const char *group,
                                             const char *id)
{
    const struct rf_member_table_entry *entry = find_entry(table, group, id);
    return entry != nullptr ? entry->put : nullptr;
}

int rf_member_table_source(const struct rf_member_table *table, const char *group, const char *id)
{
    const struct rf_member_table_entry *entry = find_entry(table, group, id);
    return entry == nullptr ? -1 : entry->source;
}

bool rf_member_table_visit_running(const struct rf_member_table *table, const char *group,
                                   bool (*visit)(void *context, const struct rf_member *member),
                                   void *context)
{
    const struct rf_member_table_group *found = rf_member_table_find_group(table, group);
    if (found == nullptr) {
        return true;
    }
    RF_LIST_EACH(entry, &found->running, struct rf_member_table_entry, in_group) {
        if (!visit(context, entry->record)) {
            return false;
        }
    }
    return true;
}

bool rf_member_table_is_pending(const struct rf_member_table *table, const char *group,
                                const char *id)
{
    const struct rf_member_table_entry *entry = find_entry(table, group, id);
    if (entry != nullptr) {
        return rf_list_has(&entry->group->dirty, &entry->dirty);
    }
    const struct rf_group *listed = rf_catalog_group(table->catalog, group, strlen(group));
    return listed != nullptr && rf_group_member(listed, rf_slice_text(id)) != nullptr;
}

bool rf_member_table_has_failed_ring(const struct rf_member_table *table, const char *name)
{
    const struct rf_member_table_group *group = rf_member_table_find_group(table, name);
    return group != nullptr && rf_groups_have(table, RF_GROUPS_RING_FAILED, group);
}

static struct rf_list *list_of(const struct rf_member_table_entry *entry)
{
    return rf_member_state_is_running(entry->record->state) ? &entry->group->running
                                                            : &entry->group->departed;
}

void rf_member_table_entry_touch(struct rf_member_table_entry *entry)
{
    rf_list_set(&entry->group->dirty, &entry->dirty, true);
}

void rf_member_table_entry_clean(struct rf_member_table_entry *entry)
{
    rf_list_set(&entry->group->dirty, &entry->dirty, false);
    if (entry->is_removed) {
        rf_record_release(entry->record);
        rf_record_release(entry->put);
        free(entry);
    }
}

/* ---- groups ---- */

void rf_groups_add(struct rf_member_table *table, enum rf_group_queue queue,
                   struct rf_member_table_group *group)
{
    rf_list_set(&table->queues[queue], &group->links[queue], true);
}

void rf_groups_remove(struct rf_member_table *table, enum rf_group_queue queue,
                      struct rf_member_table_group *group)
{
    rf_list_set(&table->queues[queue], &group->links[queue], false);
}

struct rf_member_table_group *rf_groups_next(const struct rf_member_table *table,
                                             enum rf_group_queue queue,
                                             const struct rf_member_table_group *group)
{
    struct rf_list_link *link =
        group == nullptr ? table->queues[queue].first : group->links[queue].next;
    return link == nullptr ? nullptr
                           : RF_CONTAINER(link - queue, struct rf_member_table_group, links);
}

struct rf_member_table_group *rf_member_table_find_group(const struct rf_member_table *table,
                                                         const char *name)
{
    struct rf_hash_table_link *link = rf_hash_table_find(&table->groups, hash_of(table, name, ""));
    for (; link != nullptr; link = rf_hash_table_next(link)) {
        struct rf_member_table_group *group =
            RF_CONTAINER(link, struct rf_member_table_group, by_name);
        if (strcmp(group->name, name) == 0) {
            return group;
        }
    }
    return nullptr;
}

struct rf_member_table_sums rf_member_table_sums(const struct rf_member_table *table,
                                                 const char *group)
{
    const struct rf_member_table_group *found = rf_member_table_find_group(table, group);
    if (found == nullptr) {
        return (struct rf_member_table_sums){};
    }
    const struct rf_totals *totals = &found->totals;
    return (struct rf_member_table_sums){
        .placement = totals->spec.placement,
        .digest = rf_totals_digest(totals),
        .members_count = totals->members_count,
        .in_ring_count = totals->in_ring_count,
        .healthy_count = totals->healthy_count,
        .failing_count = totals->unhealthy_counts[RF_FAILURE_ERROR] +
                         totals->unhealthy_counts[RF_FAILURE_TIMEOUT],
        .records_size = found->records_size,
        .points_count = totals->points[totals->spec.placement],
        .is_departed = found->running.first == nullptr && found->departed.first != nullptr,
    };
}

/* If it gets no member, the next commit frees it. Returns NULL if out of memory. */
static struct rf_member_table_group *add_group(struct rf_member_table *table, const char *name)
{
    const size_t name_size = strlen(name) + 1;
    struct rf_member_table_group *group = calloc(1, sizeof(*group) + name_size);
    struct rf_ring_use *use = table->caches_rings ? calloc(1, sizeof(*use)) : nullptr;
    if (group == nullptr || (table->caches_rings && use == nullptr) ||
        !rf_hash_table_reserve(&table->groups)) {
        free(group);
        free(use);
        return nullptr;
    }
    if (use != nullptr) {
        use->requests = &table->requests;
        use->refs = 1;
        use->group = group;
    }
    group->use = use;
    group->totals.spec = group->totals.default_spec = table->catalog->default_spec;
    memcpy(group->name, name, name_size);
    rf_hash_table_insert(&table->groups, &group->by_name, hash_of(table, name, ""));
    rf_groups_add(table, RF_GROUPS_DIRTY, group);
    return group;
}

static void unlink_entry(struct rf_member_table *table, struct rf_member_table_entry *entry)
{
    rf_hash_table_remove(&table->entries, &entry->by_name);
    rf_list_remove(list_of(entry), &entry->in_group);
    entry->is_removed = true;
}

void rf_member_table_group_free(struct rf_member_table *table, struct rf_member_table_group *group)
{
    rf_table_steps_cancel(group);
    const struct rf_list *lists[] = {&group->running, &group->departed};
    struct rf_member_table_entry *entry;
    for (size_t i = 0; i < 2; i++) {
        while ((entry = RF_LIST_FIRST(lists[i], struct rf_member_table_entry, in_group)) !=
               nullptr) {
            unlink_entry(table, entry);
            rf_member_table_entry_clean(entry);
        }
    }
    while ((entry = RF_LIST_FIRST(&group->dirty, struct rf_member_table_entry, dirty)) != nullptr) {
        rf_member_table_entry_clean(entry);
    }
    for (int i = 0; i < RF_GROUP_QUEUES_COUNT; i++) {
        rf_groups_remove(table, (enum rf_group_queue)i, group);
    }
    rf_list_set(&table->tasks, &group->build_task.link, false);
    rf_list_set(&table->tasks, &group->without_task.link, false);
    if (group->use != nullptr) {
        group->use->group = nullptr;
    }
    rf_ring_use_release(group->use);
    rf_group_block_release(group->current);
    rf_group_block_release(group->published);
    rf_hash_table_remove(&table->groups, &group->by_name);
    free(group->totals.ballots);
    free(group);
}

/* ---- admission ---- */

bool rf_member_table_fits(const struct rf_member_table *table, enum rf_placement placement,
                          uint64_t points_count, size_t members_count)
{
    if (placement == RF_PLACEMENT_V2) {
        return members_count <= RF_RING_SLOTS_MAX && points_count <= RF_RING_LAYERS_MAX;
    }
    return members_count <= RF_RING_SLOTS_MAX && points_count <= RF_RING_POINTS_MAX &&
           rf_group_ring_size_bound(points_count, members_count) <= table->catalog->rings_size_max;
}

static int refuse_ring(const struct rf_member *member, enum rf_placement placement,
                       uint64_t points_count, size_t members_count, size_t size_max,
                       struct rf_error *err)
{
    if (members_count > RF_RING_SLOTS_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "member %s: group %s has reached the limit of %d members in its ring",
                            RF_QUOTED(member->id), RF_QUOTED(member->group), RF_RING_SLOTS_MAX);
    }
    if (placement == RF_PLACEMENT_V2) {
        return rf_error_set(err, RF_ELIMIT,
                            "member %s: group %s would have %llu layers, allowed %d; use smaller "
                            "weights: each 1000, or part of it, is a layer",
                            RF_QUOTED(member->id), RF_QUOTED(member->group),
                            (unsigned long long)points_count, RF_RING_LAYERS_MAX);
    }
    if (points_count > RF_RING_POINTS_MAX) {
        return rf_error_set(
            err, RF_ELIMIT,
            "member %s: with its weight and placement group %s would have %llu points, allowed %d",
            RF_QUOTED(member->id), RF_QUOTED(member->group), (unsigned long long)points_count,
            RF_RING_POINTS_MAX);
    }
    const double mib = 1024 * 1024;
    return rf_error_set(err, RF_ELIMIT,
                        "member %s: the ring of group %s would take %.2f MiB, allowed %.2f; use "
                        "smaller weights, or raise -max-ring-memory",
                        RF_QUOTED(member->id), RF_QUOTED(member->group),
                        (double)rf_group_ring_size_bound(points_count, members_count) / mib,
                        (double)size_max / mib);
}

/* In a ring that is too large already, a listed member may still change, unless the ring grows. */
static int check_ring(const struct rf_member_table *table, const struct rf_totals *totals,
                      const struct rf_member_table_entry *entry, const struct rf_member *member,
                      struct rf_error *err)
{
    const struct rf_member *before = entry != nullptr ? entry->record : nullptr;
    const enum rf_placement placement = rf_totals_winner(totals, before, member).placement;
    const uint64_t old_points_count = totals->points[totals->spec.placement];
    uint64_t points_count = totals->points[placement];
    size_t count = totals->in_ring_count;
    if (before != nullptr && rf_member_is_in_ring(before)) {
        points_count -= rf_member_points(placement, before);
        count--;
    }
    if (rf_member_is_in_ring(member)) {
        points_count += rf_member_points(placement, member);
        count++;
    }
    const bool is_other_unit =
        (placement == RF_PLACEMENT_V2) != (totals->spec.placement == RF_PLACEMENT_V2);
    const bool grows =
        is_other_unit || points_count > old_points_count || count > totals->in_ring_count;
    const bool stays_out =
        entry != nullptr && entry->is_omitted && points_count == old_points_count;
    return rf_member_table_fits(table, placement, points_count, count) || (!grows && !stays_out)
               ? 0
               : refuse_ring(member, placement, points_count, count, table->catalog->rings_size_max,
                             err);
}

static int validate(const struct rf_member *member, struct rf_error *err)
{
    struct rf_placement_spec vote;
    const int code = rf_member_check(member, err);
    if (code != 0 || member->placement == nullptr) {
        return code;
    }
    return rf_placement_spec_parse(member->placement, &vote, err);
}

int rf_member_table_check_put(const struct rf_member_table *table, const struct rf_member *member,
                              struct rf_error *err)
{
    const int code = validate(member, err);
    if (code != 0) {
        return code;
    }
    const struct rf_member_table_entry *entry = find_entry(table, member->group, member->id);
    const struct rf_member_table_group *group =
        entry != nullptr ? entry->group : rf_member_table_find_group(table, member->group);
    if (entry == nullptr && table->entries.count >= RF_MEMBERS_MAX) {
        return rf_error_set(err, RF_ELIMIT, "member %s: the limit of %d members is reached",
                            RF_QUOTED(member->id), RF_MEMBERS_MAX);
    }
    if ((group == nullptr || group->totals.members_count == 0) &&
        table->nonempty_groups_count >= RF_GROUPS_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "member %s: group %s: the limit of %d groups is reached",
                            RF_QUOTED(member->id), RF_QUOTED(member->group), RF_GROUPS_MAX);
    }
    const struct rf_totals none = {.default_spec = table->catalog->default_spec};
    return check_ring(table, group != nullptr ? &group->totals : &none, entry, member, err);
}

int rf_member_table_check_vote(const struct rf_member_table *table, const struct rf_member *member,
                               struct rf_error *err)
{
    const struct rf_member_table_group *group = rf_member_table_find_group(table, member->group);
    if (group == nullptr) {
        return 0;
    }
    const struct rf_member *before = rf_member_table_find(table, member->group, member->id);
    return rf_totals_check_vote(&group->totals, before, member, err);
}

/* ---- changes ---- */

/* Replaces the entry's member in its group's totals. Either may be absent. False: out of memory. */
static bool count_change(struct rf_member_table *table, struct rf_member_table_entry *entry,
                         const struct rf_member *member)
{
    struct rf_member_table_group *group = entry->group;
    const bool was_used = group->totals.members_count > 0;
    if (!rf_totals_replace(&group->totals, entry->record, member)) {
        return false;
    }
    group->records_size += member != nullptr ? rf_record_size(member) : 0;
    group->records_size -= entry->record != nullptr ? rf_record_size(entry->record) : 0;
    table->nonempty_groups_count =
        table->nonempty_groups_count + (group->totals.members_count > 0) - was_used;
    table->needs_new_version = true;
    rf_groups_add(table, RF_GROUPS_DIRTY, group);
    rf_member_table_entry_touch(entry);
    return true;
}

/* Retains `record`. Returns 1 if it differs from the entry's, 0 if not, or -ENOMEM. */
static int set_record(struct rf_member_table *table, struct rf_member_table_entry *entry,
                      const struct rf_member *record)
{
    const struct rf_member *old = entry->record;
    if (old != nullptr && rf_member_is_equal(old, record)) {
        return 0;
    }
    if (!count_change(table, entry, record)) {
        return -ENOMEM;
    }
    struct rf_list *old_list = old != nullptr ? list_of(entry) : nullptr;
    entry->record = rf_record_retain(record);
    if (old_list != list_of(entry)) {
        if (old_list != nullptr) {
            rf_list_remove(old_list, &entry->in_group);
        }
        rf_list_append(list_of(entry), &entry->in_group);
    }
    entry->is_omitted &= rf_member_is_in_ring(record);
    rf_record_release(old);
    return 1;
}

/* As set_record, but applies the member's marks. */
static int set_member(struct rf_member_table *table, struct rf_member_table_entry *entry,
                      const struct rf_member *put)
{
    char pins[RF_PINS_TEXT_SIZE];
    struct rf_member marked = *put;
    const bool is_marked = rf_marks_apply(table->catalog->marks, &marked, pins);
    const struct rf_member *record =
        is_marked ? rf_record_derive(put, &marked) : rf_record_retain(put);
    const int code = record != nullptr ? set_record(table, entry, record) : -ENOMEM;
    if (code >= 0) {
        /* If the entry has kept an equal record, it does not need a second one. */
        const struct rf_member *old = entry->put;
        entry->put = rf_record_retain(is_marked ? put : entry->record);
        rf_record_release(old);
    }
    rf_record_release(record);
    return code;
}

/* Does not allocate, so removing a member cannot fail. */
static void remove_entry(struct rf_member_table *table, struct rf_member_table_entry *entry)
{
    const bool is_counted = count_change(table, entry, nullptr);
    RF_ASSERT(is_counted);
    unlink_entry(table, entry);
    if (!entry->is_listed) {
        rf_member_table_entry_clean(entry);
    }
}

static int insert_entry(struct rf_member_table *table, uint8_t source,
                        const struct rf_member *member, struct rf_error *err)
{
    struct rf_member_table_group *group = rf_member_table_find_group(table, member->group);
    group = group != nullptr ? group : add_group(table, member->group);
    struct rf_member_table_entry *entry = group != nullptr && rf_hash_table_reserve(&table->entries)
                                              ? malloc(sizeof(*entry))
                                              : nullptr;
    if (entry == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for a new member");
    }
    *entry = (struct rf_member_table_entry){
        .group = group, .generation = table->generation, .source = source};
    if (set_member(table, entry, member) < 0) {
        free(entry);
        return rf_error_set(err, -ENOMEM, "out of memory for a new member");
    }
    rf_hash_table_insert(&table->entries, &entry->by_name,
                         hash_of(table, member->group, member->id));
    return 1;
}

int rf_member_table_put_record(struct rf_member_table *table, uint8_t source,
                               const struct rf_member *record, struct rf_error *err)
{
    int code = validate(record, err);
    if (code != 0) {
        return code;
    }
    struct rf_member_table_entry *entry = find_entry(table, record->group, record->id);
    if (entry == nullptr) {
        return insert_entry(table, source, record, err);
    }
    code = set_member(table, entry, record);
    if (code >= 0 || entry->source == source) {
        entry->generation = table->generation;
        entry->source = source;
    }
    return code < 0 ? rf_error_set(err, code, "out of memory for a member") : code;
}

int rf_member_table_put(struct rf_member_table *table, const struct rf_member *member,
                        struct rf_error *err)
{
    const struct rf_member *record = rf_record_new(member);
    if (record == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for a member");
    }
    const int code = rf_member_table_put_record(table, 0, record, err);
    rf_record_release(record);
    return code;
}

/* These two apply the marks again, to one member and to a group. False: out of memory. */

static bool refresh_member(struct rf_member_table *table, const char *group, const char *id)
{
    struct rf_member_table_entry *entry = find_entry(table, group, id);
    return entry == nullptr || set_member(table, entry, entry->put) >= 0;
}

static bool refresh_group(struct rf_member_table *table, const char *name)
{
    const struct rf_member_table_group *group = rf_member_table_find_group(table, name);
    if (group == nullptr) {
        return true;
    }
    RF_LIST_EACH(entry, &group->running, struct rf_member_table_entry, in_group) {
        if (set_member(table, entry, entry->put) < 0) {
            return false;
        }
    }
    return true;
}

bool rf_member_table_put_mark(struct rf_member_table *table, const struct rf_mark *mark)
{
    struct rf_tree **marks = &table->catalog->marks;
    const struct rf_mark *old = rf_marks_find(*marks, mark, false);
    char old_id[RF_NAME_SIZE_MAX + 1]; /* a pin may move to another member */
    snprintf(old_id, sizeof(old_id), "%s", old != nullptr ? old->id : "");
    /* Beyond the limit, one pin decides whether another applies. */
    const bool displaces =
        mark->kind == RF_MARK_PIN && (old == nullptr) != mark->is_lifted &&
        rf_marks_count_pins(*marks, mark->group, false) + (old == nullptr) > RF_PINS_MAX;
    table->has_unversioned_changes = true;
    if (!rf_marks_put(marks, mark, false)) {
        return false;
    }
    if (mark->kind == RF_MARK_REBALANCING_OFF || displaces) {
        return refresh_group(table, mark->group);
    }
    return refresh_member(table, mark->group, old_id) &&
           refresh_member(table, mark->group, mark->id);
}

bool rf_member_table_put_fenced_marks(struct rf_member_table *table, const char *group,
                                      const struct rf_tree *marks)
{
    table->has_unversioned_changes |= rf_tree_count(marks) > 0 || table->catalog->marks != nullptr;
    return rf_marks_put_fenced(&table->catalog->marks, group, marks);
}

bool rf_member_table_is_drained(const struct rf_member_table *table, const struct rf_member *member)
{
    const struct rf_mark drain = {.group = member->group, .id = member->id, .kind = RF_MARK_DRAIN};
    return rf_member_state_is_running(member->state) &&
           rf_marks_find(table->catalog->marks, &drain,
                         rf_source_kinds[member->source].has_fencing_tokens) != nullptr;
}

int rf_member_table_remove(struct rf_member_table *table, const char *group, const char *id)
{
    struct rf_member_table_entry *entry = find_entry(table, group, id);
    if (entry == nullptr) {
        return 0;
    }
    remove_entry(table, entry);
    return 1;
}

void rf_member_table_set_origin(struct rf_member_table *table, const char *group,
                                struct rf_group_origin origin)
{
    struct rf_member_table_group *found = rf_member_table_find_group(table, group);
    if (found != nullptr && (found->origin.source != origin.source ||
                             found->origin.fencing_token != origin.fencing_token ||
                             found->origin.has_imports != origin.has_imports)) {
        found->origin = origin;
        table->needs_new_version = true;
        rf_groups_add(table, RF_GROUPS_DIRTY, found);
    }
}

/* ---- panic mode ---- */

/* Which unhealthy members of a group stay in its ring. */
struct panic {
    bool keeps[RF_FAILURES_COUNT];
};

static struct panic panic_of(const struct rf_totals *totals, unsigned threshold)
{
    const size_t checked_count = totals->healthy_count +
                                 totals->unhealthy_counts[RF_FAILURE_ERROR] +
                                 totals->unhealthy_counts[RF_FAILURE_TIMEOUT];
    const bool is_total = totals->healthy_count == 0;
    const bool is_below = totals->healthy_count * 100 < checked_count * threshold;
    return (struct panic){
        .keeps = {[RF_FAILURE_ERROR] = is_total, [RF_FAILURE_TIMEOUT] = is_total || is_below}};
}

/* Returns false if out of memory. */
static bool apply_panic(struct rf_member_table *table, const struct rf_member_table_group *group,
                        struct panic panic)
{
    RF_LIST_EACH(entry, &group->running, struct rf_member_table_entry, in_group) {
        const struct rf_member *marked = entry->record;
        if (marked->is_unhealthy && rf_member_state_is_active(marked->state) &&
            marked->in_panic != panic.keeps[marked->failure]) {
            struct rf_member member = *entry->put;
            member.in_panic = !marked->in_panic;
            const struct rf_member *record = rf_record_derive(entry->put, &member);
            const bool is_set = record != nullptr && set_member(table, entry, record) >= 0;
            rf_record_release(record);
            if (!is_set) {
                return false;
            }
        }
    }
    return true;
}

bool rf_member_table_set_panic_threshold(struct rf_member_table *table, unsigned percent)
{
    RF_ASSERT(percent <= RF_PANIC_THRESHOLD_MAX);
    if (table->catalog->panic_threshold == percent) {
        return false;
    }
    table->catalog->panic_threshold = (uint8_t)percent;
    table->needs_new_version = true;
    RF_HASH_TABLE_EACH(group, &table->groups, struct rf_member_table_group, by_name) {
        if (group->totals.unhealthy_counts[RF_FAILURE_TIMEOUT] > 0) {
            rf_groups_add(table, RF_GROUPS_DIRTY, group);
        }
    }
    return true;
}

bool rf_member_table_update_panic(struct rf_member_table *table,
                                  rf_member_table_on_panic *on_change, void *context)
{
    for (struct rf_member_table_group *group = nullptr;
         (group = rf_groups_next(table, RF_GROUPS_DIRTY, group)) != nullptr;) {
        const struct rf_totals *totals = &group->totals;
        /* A new threshold reaches each registry at another time, and under the same token. */
        const struct panic panic =
            panic_of(totals, rf_source_kinds[group->origin.source].has_fencing_tokens
                                 ? 0
                                 : table->catalog->panic_threshold);
        bool is_panic = false;
        bool is_applied = true;
        for (int i = 0; i < RF_FAILURES_COUNT; i++) {
            const size_t kept_count = panic.keeps[i] ? totals->unhealthy_counts[i] : 0;
            is_panic |= kept_count > 0;
            is_applied &= totals->in_panic_counts[i] == kept_count;
        }
        if (!is_applied && !apply_panic(table, group, panic)) {
            return false;
        }
        if (is_panic != group->is_panic && on_change != nullptr) {
            on_change(context, group->name, is_panic);
        }
        group->is_panic = is_panic;
    }
    return true;
}

/* ---- mark and sweep ---- */

void rf_member_table_mark(struct rf_member_table *table)
{
    table->generation++;
}

/* Removes the entry if it has not been put since the last mark. Returns whether it was removed. */
static bool sweep_entry(struct rf_member_table *table, struct rf_member_table_entry *entry,
                        rf_member_table_on_sweep *on_sweep, void *context)
{
    if (entry->generation != table->generation && on_sweep != nullptr) {
        on_sweep(context, entry->group->name, entry->record->id);
    }
    const bool is_unmarked = entry->generation != table->generation; /* on_sweep may put it again */
    if (is_unmarked) {
        remove_entry(table, entry);
    }
    return is_unmarked;
}

size_t rf_member_table_sweep_from(struct rf_member_table *table, uint8_t source,
                                  rf_member_table_on_sweep *on_sweep, void *context)
{
    size_t count = 0;
    RF_HASH_TABLE_EACH(entry, &table->entries, struct rf_member_table_entry, by_name) {
        count += entry->source == source && sweep_entry(table, entry, on_sweep, context);
    }
    return count;
}

void rf_member_table_sweep_group(struct rf_member_table *table, const char *group,
                                 rf_member_table_on_sweep *on_sweep, void *context)
{
    struct rf_member_table_group *found = rf_member_table_find_group(table, group);
    for (int i = 0; found != nullptr && i < 2; i++) {
        struct rf_member_table_entry *next = RF_LIST_FIRST(
            i == 0 ? &found->running : &found->departed, struct rf_member_table_entry, in_group);
        for (struct rf_member_table_entry *entry; (entry = next) != nullptr;) {
            next = RF_LIST_NEXT(entry, struct rf_member_table_entry, in_group);
            (void)sweep_entry(table, entry, on_sweep, context);
        }
    }
}

size_t rf_member_table_sweep(struct rf_member_table *table)
{
    return rf_member_table_sweep_from(table, 0, nullptr, nullptr);
}
