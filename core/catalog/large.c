/* SPDX-License-Identifier: MIT
 *
 * large.c - builds large groups in the background. The other thread works on a copy of the group,
 * so the table can change meanwhile. Copied entries are marked as taken. If one is removed during
 * the build it stays allocated, because the new ring includes it.
 */
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/catalog/member_table_private.h"

struct rf_large_group {
    struct rf_member_table settings; /* the fields that preparing a group reads */
    struct rf_member_table_group *group;
    struct rf_member_table_group *copy;
    int code;
    struct rf_error err;
};

void rf_member_table_set_large(struct rf_member_table *table, uint64_t points_count)
{
    table->large_points = points_count;
}

/* ---- copies ---- */

static struct rf_member_table_entry *copy_entry(struct rf_member_table_entry *entry)
{
    const size_t size = sizeof(*entry) + strlen(entry->id) + 1;
    struct rf_member_table_entry *copy = malloc(size);
    if (copy == NULL) {
        return NULL;
    }
    memcpy(copy, entry, size);
    if (!rf_member_table_entry_set(copy, &entry->member)) {
        free(copy);
        return NULL;
    }
    copy->fresh = (struct rf_list_link){0};
    copy->origin = entry;
    return copy;
}

static void free_copy(struct rf_member_table_group *copy)
{
    copy->committed = NULL; /* owned by the original group */
    rf_member_table_group_free(copy);
}

static struct rf_member_table_group *copy_group(const struct rf_member_table_group *group)
{
    RF_ASSERT(group->next == NULL); /* no commit is in progress */
    const size_t size = sizeof(*group) + group->name_size + 1;
    struct rf_member_table_group *copy = malloc(size);
    struct rf_member_table_entry **entries = calloc(group->entries_count + 1, sizeof(entries[0]));
    if (copy == NULL || entries == NULL) {
        free(copy);
        free(entries);
        return NULL;
    }
    memcpy(copy, group, size);
    copy->fresh = (struct rf_list){0};
    copy->entries = entries;
    copy->entries_count = 0;
    for (size_t i = 0; i < group->entries_count; i++) {
        entries[i] = copy_entry(group->entries[i]);
        if (entries[i] == NULL) {
            free_copy(copy);
            return NULL;
        }
        copy->entries_count++;
    }
    RF_LIST_EACH(entry, &group->fresh, struct rf_member_table_entry, fresh) {
        struct rf_member_table_entry *fresh = copy_entry(entry);
        if (fresh == NULL) {
            free_copy(copy);
            return NULL;
        }
        rf_list_append(&copy->fresh, &fresh->fresh);
    }
    return copy;
}

/*
 * Round robin, so that a constantly changing group cannot starve others. Smaller groups win ties.
 */
static bool is_before(const struct rf_member_table_group *a, const struct rf_member_table_group *b)
{
    return a->turn != b->turn ? a->turn < b->turn
                              : rf_member_table_group_points(a) < rf_member_table_group_points(b);
}

static bool has_older_ring(const struct rf_member_table_group *group)
{
    const struct rf_ring *ring = group->committed != NULL ? group->committed->group.ring : NULL;
    return ring != NULL && rf_ring_has_other_versions(ring);
}

static struct rf_member_table_group *find_next(const struct rf_member_table *table)
{
    struct rf_member_table_group *next = NULL;
    for (size_t i = 0; i < table->groups_count; i++) {
        struct rf_member_table_group *group = table->groups[i];
        if (!group->is_taken && rf_member_table_group_is_deferred(table, group) &&
            !has_older_ring(group) && (next == NULL || is_before(group, next))) {
            next = group;
        }
    }
    return next;
}

/* Sets or clears `is_taken` on the original entries. */
static void mark_taken(const struct rf_member_table_group *copy, bool is_taken)
{
    for (size_t i = 0; i < copy->entries_count; i++) {
        copy->entries[i]->origin->is_taken = is_taken && !copy->entries[i]->is_removed;
    }
    RF_LIST_EACH(entry, &copy->fresh, struct rf_member_table_entry, fresh) {
        RF_ASSERT(entry->origin->is_taken != is_taken);
        entry->origin->is_taken = is_taken;
    }
}

bool rf_member_table_has_deferred(const struct rf_member_table *table)
{
    return table->has_deferred;
}

struct rf_large_group *rf_large_group_take(struct rf_member_table *table)
{
    struct rf_member_table_group *group = table->has_deferred ? find_next(table) : NULL;
    struct rf_large_group *large = group == NULL ? NULL : calloc(1, sizeof(*large));
    struct rf_member_table_group *copy = large == NULL ? NULL : copy_group(group);
    if (copy == NULL) {
        free(large);
        return NULL;
    }
    RF_ASSERT(group->is_dirty && !group->is_taken);
    mark_taken(copy, true);
    group->is_taken = true;
    group->is_dirty = false;
    group->turn = ++table->takes_count;
    large->settings = (struct rf_member_table){
        .version = table->version,
    };
    large->group = group;
    large->copy = copy;
    return large;
}

void rf_large_group_build(struct rf_large_group *large)
{
    large->code = rf_member_table_group_prepare(&large->settings, large->copy, &large->err);
}

/* ---- completion ---- */

static void unlink_fresh(struct rf_member_table_group *group, struct rf_member_table_entry *entry)
{
    if (entry->is_fresh) {
        RF_ASSERT(group->fresh_count > 0);
        rf_list_remove(&group->fresh, &entry->fresh);
        group->fresh_count--;
        entry->is_fresh = false;
    }
}

/* Undoes rf_large_group_take. */
static void undo_take(struct rf_member_table *table, struct rf_member_table_group *group,
                      const struct rf_member_table_group *copy)
{
    mark_taken(copy, false);
    RF_LIST_EACH(entry, &copy->fresh, struct rf_member_table_entry, fresh) {
        if (entry->origin->is_removed) { /* it was never committed */
            unlink_fresh(group, entry->origin);
            rf_member_table_entry_free(entry->origin);
        }
    }
    group->is_dirty = true;
    group->is_taken = false;
    rf_member_table_group_drop_if_unused(table, group);
}

/*
 * Installs the result like a commit. It gets its own version, below that of the next catalog,
 * because changes made during the build are newer.
 */
static void accept(struct rf_member_table *table, struct rf_member_table_group *group,
                   struct rf_member_table_group *copy)
{
    RF_ASSERT(copy->entries_count == group->entries_count);
    struct rf_group_block *block = copy->next;
    struct rf_member_table_entry **entries = copy->next_entries;
    const size_t count = copy->members_count;
    block->group.version = ++table->version;
    mark_taken(copy, false);
    for (size_t i = 0; i < group->entries_count; i++) {
        if (copy->entries[i]->is_removed) { /* removed before the group was taken */
            rf_member_table_entry_free(group->entries[i]);
        }
    }
    for (size_t i = 0; i < count; i++) {
        struct rf_member_table_entry *entry = entries[i]->origin;
        unlink_fresh(group, entry);
        entry->in_ring = false;
        if (!rf_member_is_equal(&entry->member, &entries[i]->member)) {
            entry->changed = table->version + 1;
        }
        entries[i] = entry;
    }
    RF_LIST_EACH(entry, &group->fresh, struct rf_member_table_entry, fresh) {
        entry->changed = table->version + 1;
    }
    rf_member_table_entries_set_slots(entries, &block->group);
    if (group->committed == NULL) { /* a new group: the name index must be rebuilt */
        block->group.since = table->version;
        rf_catalog_index_unref(table->index);
        table->index = NULL;
    }
    rf_group_block_unref(group->committed);
    free(group->entries);
    group->committed = block;
    group->entries = entries;
    group->entries_count = count;
    group->is_taken = false;
    copy->next = NULL;
    copy->next_entries = NULL;
}

int rf_large_group_end(struct rf_member_table *table, struct rf_large_group *large,
                       struct rf_error *err)
{
    RF_ASSERT(large->group->is_taken);
    RF_ASSERT(large->group->committed == large->copy->committed); /* commits deferred it */
    const int code = large->code;
    if (code < 0) {
        (void)rf_error_set(err, code, "%s", large->err.text);
        undo_take(table, large->group, large->copy);
    } else {
        accept(table, large->group, large->copy);
    }
    table->is_dirty = true;
    free_copy(large->copy);
    free(large);
    return code;
}
