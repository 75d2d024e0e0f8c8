/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/assert.h"
#include "core/base/grow.h"
#include "core/base/random.h"
#include "core/base/text.h"
#include "core/catalog/digest.h"
#include "core/catalog/roster_private.h"

int rf_roster_new(enum rf_placement placement, struct rf_roster **ret_roster, struct rf_error *err)
{
    struct rf_roster *roster = calloc(1, sizeof(*roster));
    if (roster == NULL) {
        return rf_error_set(err, -ENOMEM, "roster");
    }
    roster->placement = placement;
    /* Names come from others, who shall not know which of them share a bucket. Nothing that can be
     * seen depends on it. */
    roster->hash_seed = rf_random_seed();
    roster->is_dirty = true; /* the first commit makes a catalog, if an empty one */
    *ret_roster = roster;
    return 0;
}

bool rf_roster_set_contact(struct rf_roster *roster, enum rf_contact contact)
{
    bool is_changed = roster->contact != contact;
    roster->contact = contact;
    roster->is_dirty |= is_changed;
    return is_changed;
}

/* Not strdup: the tests that let allocations fail see ours only. */
static char *copy_text(const char *text)
{
    const size_t size = strlen(text) + 1;
    char *copy = malloc(size);
    return copy == NULL ? NULL : memcpy(copy, text, size);
}

void rf_roster_entry_free(struct rf_roster_entry *entry)
{
    free(entry->addr);
    free(entry);
}

void rf_roster_group_free(struct rf_roster_group *group)
{
    for (size_t i = 0; i < group->entries_count; i++) {
        rf_roster_entry_free(group->entries[i]);
    }
    struct rf_roster_entry *entry;
    while ((entry = RF_LIST_FIRST(&group->fresh, struct rf_roster_entry, fresh)) != NULL) {
        rf_list_remove(&group->fresh, &entry->fresh);
        rf_roster_entry_free(entry);
    }
    free(group->entries);
    rf_group_block_unref(group->committed);
    free(group);
}

void rf_roster_free(struct rf_roster *roster)
{
    if (roster == NULL) {
        return;
    }
    for (size_t i = 0; i < roster->groups_count; i++) {
        rf_roster_group_free(roster->groups[i]);
    }
    rf_catalog_index_unref(roster->index);
    free(roster->groups);
    rf_table_fini(&roster->entries);
    free(roster);
}

size_t rf_roster_members_count(const struct rf_roster *roster)
{
    return roster->members_count;
}

/* ---- entries by id ---- */

static uint64_t hash_of(const struct rf_roster *roster, const char *id)
{
    return XXH3_64bits_withSeed(id, strlen(id), roster->hash_seed);
}

static struct rf_roster_entry *find_entry(const struct rf_roster *roster, const char *id)
{
    struct rf_table_link *link = rf_table_find(&roster->entries, hash_of(roster, id));
    for (; link != NULL; link = rf_table_next(link)) {
        struct rf_roster_entry *entry = RF_CONTAINER(link, struct rf_roster_entry, by_id);
        if (strcmp(entry->id, id) == 0) {
            return entry;
        }
    }
    return NULL;
}

bool rf_roster_find(const struct rf_roster *roster, const char *id, struct rf_member *ret_member)
{
    const struct rf_roster_entry *entry = find_entry(roster, id);
    if (entry == NULL) {
        return false;
    }
    *ret_member = (struct rf_member){.id = entry->id,
                                     .group = entry->group->name,
                                     .addr = entry->addr,
                                     .replicas = entry->replicas,
                                     .state = entry->state};
    return true;
}

/* ---- groups by name ---- */

/* The position of the group of that name, or the one where it belongs. */
static size_t group_position(const struct rf_roster *roster, const char *name)
{
    size_t low = 0;
    size_t high = roster->groups_count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (strcmp(roster->groups[middle]->name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct rf_roster_group *find_group(const struct rf_roster *roster, const char *name)
{
    const size_t i = group_position(roster, name);
    const bool is_there = i < roster->groups_count && strcmp(roster->groups[i]->name, name) == 0;
    return is_there ? roster->groups[i] : NULL;
}

struct rf_roster_sums rf_roster_sums(const struct rf_roster *roster, const char *group)
{
    const struct rf_roster_group *found = find_group(roster, group);
    return found == NULL ? (struct rf_roster_sums){0}
                         : (struct rf_roster_sums){.digest = found->digest,
                                                   .members_count = found->members_count,
                                                   .alive_count = found->alive_count};
}

static struct rf_roster_group *add_group(struct rf_roster *roster, const char *name)
{
    if (!RF_GROW(roster->groups, roster->groups_count, roster->groups_capacity)) {
        return NULL;
    }
    const size_t name_size = strlen(name);
    struct rf_roster_group *group = calloc(1, sizeof(*group) + name_size + 1);
    if (group == NULL) {
        return NULL;
    }
    group->name_size = name_size;
    memcpy(group->name, name, name_size);
    const size_t at = group_position(roster, name);
    RF_ASSERT(at == roster->groups_count || strcmp(roster->groups[at]->name, name) > 0);
    memmove(&roster->groups[at + 1], &roster->groups[at],
            (roster->groups_count - at) * sizeof(roster->groups[0]));
    roster->groups[at] = group;
    roster->groups_count++;
    return group;
}

void rf_roster_group_drop_if_unused(struct rf_roster *roster, struct rf_roster_group *group)
{
    if (group->members_count > 0 || group->committed != NULL || group->is_taken) {
        return;
    }
    const size_t at = group_position(roster, group->name);
    RF_ASSERT(at < roster->groups_count && roster->groups[at] == group);
    RF_ASSERT(group->fresh_count == 0);
    roster->groups_count--;
    memmove(&roster->groups[at], &roster->groups[at + 1],
            (roster->groups_count - at) * sizeof(roster->groups[0]));
    rf_roster_group_free(group);
}

/* ---- sums ---- */

static void touch(struct rf_roster *roster, struct rf_roster_group *group)
{
    group->is_dirty = true;
    roster->is_dirty = true;
}

static void sums_add(struct rf_roster *roster, struct rf_roster_entry *entry)
{
    RF_ASSERT(!entry->is_gone);
    struct rf_roster_group *group = entry->group;
    entry->changed = roster->version + 1;
    roster->groups_used += group->members_count == 0;
    group->members_count++;
    roster->members_count++;
    if (rf_member_is_in_ring(entry->state)) {
        group->alive_count++;
        roster->alive_count++;
        group->points_count += entry->replicas;
        roster->points_count += entry->replicas;
        group->digest += entry->digest;
    }
    RF_ASSERT(group->points_count <= RF_RING_POINTS_MAX); /* check_limits came first */
    touch(roster, group);
}

static void sums_subtract(struct rf_roster *roster, const struct rf_roster_entry *entry)
{
    struct rf_roster_group *group = entry->group;
    RF_ASSERT(group->members_count > 0 && roster->groups_used > 0);
    group->members_count--;
    roster->members_count--;
    roster->groups_used -= group->members_count == 0;
    if (rf_member_is_in_ring(entry->state)) {
        RF_ASSERT(group->alive_count > 0 && group->points_count >= entry->replicas);
        group->alive_count--;
        roster->alive_count--;
        group->points_count -= entry->replicas;
        roster->points_count -= entry->replicas;
        group->digest -= entry->digest;
    }
    RF_ASSERT(group->alive_count > 0 || (group->points_count == 0 && group->digest == 0));
    touch(roster, group);
}

/* ---- changes ---- */

static int check_ring_limits(const struct rf_roster *roster, const struct rf_roster_entry *before,
                             const struct rf_roster_group *group, const struct rf_member *member,
                             struct rf_error *err)
{
    char id[RF_QUOTE_SIZE];
    char name[RF_QUOTE_SIZE];
    const bool was_in_ring = before != NULL && rf_member_is_in_ring(before->state);
    const bool was_in_group = was_in_ring && before->group == group;
    const uint64_t replicas_before = was_in_ring ? before->replicas : 0;
    const uint64_t others_count = group == NULL ? 0 : group->alive_count - was_in_group;
    const uint64_t others_points =
        group == NULL ? 0 : group->points_count - (was_in_group ? replicas_before : 0);
    if (others_count + 1 > RF_RING_SLOTS_MAX) {
        return rf_error_set(
            err, RF_ELIMIT, "member %s: group %s has %d members in its ring, the most",
            rf_text_quote(member->id, id), rf_text_quote(member->group, name), RF_RING_SLOTS_MAX);
    }
    if (others_points + member->replicas > RF_RING_POINTS_MAX) {
        return rf_error_set(
            err, RF_ELIMIT, "member %s: replicas %u: group %s has room for %llu of %d points",
            rf_text_quote(member->id, id), member->replicas, rf_text_quote(member->group, name),
            (unsigned long long)(RF_RING_POINTS_MAX - others_points), RF_RING_POINTS_MAX);
    }
    if (roster->points_count - replicas_before + member->replicas > RF_POINTS_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "member %s: replicas %u: all groups have %d points at most",
                            rf_text_quote(member->id, id), member->replicas, RF_POINTS_MAX);
    }
    return 0;
}

static int check_limits(const struct rf_roster *roster, const struct rf_roster_entry *before,
                        const struct rf_member *member, struct rf_error *err)
{
    char id[RF_QUOTE_SIZE];
    char name[RF_QUOTE_SIZE];
    const struct rf_roster_group *group = find_group(roster, member->group);
    if (before == NULL && roster->members_count >= RF_MEMBERS_MAX) {
        return rf_error_set(err, RF_ELIMIT, "member %s: there are %d members, the most",
                            rf_text_quote(member->id, id), RF_MEMBERS_MAX);
    }
    const bool is_first = group == NULL || group->members_count == 0;
    const bool frees_one = before != NULL && before->group->members_count == 1;
    if (is_first && roster->groups_used - frees_one >= RF_GROUPS_MAX) {
        return rf_error_set(err, RF_ELIMIT, "member %s: group %s: there are %d groups, the most",
                            rf_text_quote(member->id, id), rf_text_quote(member->group, name),
                            RF_GROUPS_MAX);
    }
    return rf_member_is_in_ring(member->state)
               ? check_ring_limits(roster, before, group, member, err)
               : 0;
}

/* Allocates nothing, so that forgetting a member cannot fail. */
static void remove_entry(struct rf_roster *roster, struct rf_roster_entry *entry)
{
    RF_ASSERT(!entry->is_gone);
    struct rf_roster_group *group = entry->group;
    rf_table_remove(&roster->entries, &entry->by_id);
    sums_subtract(roster, entry);
    if (!entry->is_fresh || entry->is_taken) {
        entry->is_gone = true;
        return;
    }
    RF_ASSERT(group->fresh_count > 0);
    rf_list_remove(&group->fresh, &entry->fresh);
    group->fresh_count--;
    rf_roster_entry_free(entry);
    rf_roster_group_drop_if_unused(roster, group);
}

static int change_entry(struct rf_roster *roster, struct rf_roster_entry *entry,
                        const struct rf_member *member, struct rf_error *err)
{
    if (strcmp(entry->addr, member->addr) != 0) {
        char *addr = copy_text(member->addr);
        if (addr == NULL) {
            return rf_error_set(err, -ENOMEM, "address of a member");
        }
        sums_subtract(roster, entry);
        free(entry->addr);
        entry->addr = addr;
    } else {
        sums_subtract(roster, entry);
    }
    entry->replicas = member->replicas;
    entry->state = member->state;
    entry->digest = rf_digest_member(member);
    sums_add(roster, entry);
    return 1;
}

static struct rf_roster_entry *make_entry(const struct rf_roster *roster,
                                          const struct rf_member *member)
{
    const size_t id_size = strlen(member->id) + 1;
    struct rf_roster_entry *entry = calloc(1, sizeof(*entry) + id_size);
    char *addr = copy_text(member->addr);
    if (entry == NULL || addr == NULL) {
        free(entry);
        free(addr);
        return NULL;
    }
    memcpy(entry->id, member->id, id_size);
    entry->addr = addr;
    entry->replicas = member->replicas;
    entry->state = member->state;
    entry->digest = rf_digest_member(member);
    entry->generation = roster->generation;
    return entry;
}

/* `before`, if any, is the member of that id in another group. */
static int insert_entry(struct rf_roster *roster, struct rf_roster_entry *before,
                        const struct rf_member *member, struct rf_error *err)
{
    struct rf_roster_entry *entry =
        rf_table_reserve(&roster->entries) ? make_entry(roster, member) : NULL;
    struct rf_roster_group *group = find_group(roster, member->group);
    if (entry != NULL && group == NULL) {
        group = add_group(roster, member->group);
    }
    if (entry == NULL || group == NULL) {
        if (entry != NULL) {
            rf_roster_entry_free(entry);
        }
        return rf_error_set(err, -ENOMEM, "one more member");
    }
    RF_ASSERT(before == NULL || before->group != group);
    entry->group = group;
    entry->is_fresh = true;
    rf_list_append(&group->fresh, &entry->fresh);
    group->fresh_count++;
    if (before != NULL) {
        remove_entry(roster, before);
    }
    sums_add(roster, entry);
    rf_table_insert(&roster->entries, &entry->by_id, hash_of(roster, entry->id));
    RF_ASSERT(roster->entries.count == roster->members_count);
    return 1;
}

int rf_roster_put(struct rf_roster *roster, const struct rf_member *member, struct rf_error *err)
{
    int code = rf_member_check(member, err);
    if (code != 0) {
        return code;
    }
    struct rf_roster_entry *before = find_entry(roster, member->id);
    bool is_same_group = false;
    if (before != NULL) {
        before->generation = roster->generation;
        is_same_group = strcmp(before->group->name, member->group) == 0;
        if (is_same_group && before->replicas == member->replicas &&
            before->state == member->state && strcmp(before->addr, member->addr) == 0) {
            return 0;
        }
    }
    code = check_limits(roster, before, member, err);
    if (code != 0) {
        return code;
    }
    return is_same_group ? change_entry(roster, before, member, err)
                         : insert_entry(roster, before, member, err);
}

int rf_roster_set_state(struct rf_roster *roster, const char *id, enum rf_member_state state,
                        struct rf_error *err)
{
    struct rf_roster_entry *entry = find_entry(roster, id);
    if (entry == NULL || entry->state == state) {
        return 0;
    }
    const struct rf_member member = {.id = entry->id,
                                     .group = entry->group->name,
                                     .addr = entry->addr,
                                     .replicas = entry->replicas,
                                     .state = state};
    int code = rf_member_check(&member, err); /* who drains has no weight for the ring */
    code = code != 0 ? code : check_limits(roster, entry, &member, err);
    return code != 0 ? code : change_entry(roster, entry, &member, err);
}

int rf_roster_remove(struct rf_roster *roster, const char *id)
{
    struct rf_roster_entry *entry = find_entry(roster, id);
    if (entry == NULL) {
        return 0;
    }
    remove_entry(roster, entry);
    return 1;
}

void rf_roster_mark(struct rf_roster *roster)
{
    roster->generation++;
}

/* What a sweep does with each entry. */
struct sweep {
    struct rf_roster *roster;
    size_t removed_count;
};

static void sweep_entry(struct rf_table_link *link, void *context)
{
    struct sweep *sweep = context;
    struct rf_roster_entry *entry = RF_CONTAINER(link, struct rf_roster_entry, by_id);
    if (entry->generation != sweep->roster->generation) {
        remove_entry(sweep->roster, entry);
        sweep->removed_count++;
    }
}

size_t rf_roster_sweep(struct rf_roster *roster)
{
    struct sweep sweep = {.roster = roster};
    rf_table_visit(&roster->entries, sweep_entry, &sweep);
    return sweep.removed_count;
}
