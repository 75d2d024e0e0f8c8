/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/assert.h"
#include "core/base/grow.h"
#include "core/base/random.h"
#include "core/base/text.h"
#include "core/catalog/member_table_private.h"

int rf_roster_new(struct rf_rule default_rule, struct rf_roster **ret_roster, struct rf_error *err)
{
    struct rf_roster *roster = calloc(1, sizeof(*roster));
    if (roster == NULL) {
        return rf_error_set(err, -ENOMEM, "roster");
    }
    roster->default_rule = default_rule;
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

bool rf_roster_entry_set(struct rf_roster_entry *entry, const struct rf_member *member)
{
    char *at = malloc(rf_text_size(member->addr) + rf_text_size(member->point) +
                      rf_text_size(member->placement));
    if (at == NULL) {
        return false;
    }
    entry->texts = at;
    entry->member = *member;
    entry->member.id = entry->id;
    entry->member.group = entry->group->name;
    entry->member.addr = rf_text_put(&at, member->addr);
    entry->member.point = rf_text_put(&at, member->point);
    entry->member.placement = rf_text_put(&at, member->placement);
    return true;
}

void rf_roster_entry_free(struct rf_roster_entry *entry)
{
    free(entry->texts);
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
    *ret_member = entry->member;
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
                         : (struct rf_roster_sums){.digest = rf_tally_digest(&found->tally),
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
    group->tally.rule = roster->default_rule;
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
    if (rf_member_is_in_ring(entry->member.state)) {
        group->alive_count++;
        roster->alive_count++;
    }
    roster->points_count -= rf_tally_points(&group->tally);
    const bool is_added = rf_tally_add(&group->tally, &entry->member, entry->vote);
    RF_ASSERT(is_added); /* check_limits came first */
    roster->points_count += rf_tally_points(&group->tally);
    touch(roster, group);
}

static void sums_subtract(struct rf_roster *roster, const struct rf_roster_entry *entry)
{
    struct rf_roster_group *group = entry->group;
    RF_ASSERT(group->members_count > 0 && roster->groups_used > 0);
    group->members_count--;
    roster->members_count--;
    roster->groups_used -= group->members_count == 0;
    if (rf_member_is_in_ring(entry->member.state)) {
        RF_ASSERT(group->alive_count > 0);
        group->alive_count--;
        roster->alive_count--;
    }
    roster->points_count -= rf_tally_points(&group->tally);
    rf_tally_subtract(&group->tally, &entry->member, entry->vote);
    roster->points_count += rf_tally_points(&group->tally);
    RF_ASSERT(group->alive_count > 0 || rf_tally_digest(&group->tally) == 0);
    touch(roster, group);
}

/* ---- changes ---- */

/* The points of all rings without the member `before`, which may be NULL. *tally is that of
 * `group`, and loses the member too. */
static uint64_t points_without(const struct rf_roster *roster, const struct rf_roster_entry *before,
                               const struct rf_roster_group *group, struct rf_tally *tally)
{
    if (before == NULL) {
        return roster->points_count;
    }
    struct rf_tally rest = before->group->tally;
    rf_tally_subtract(&rest, &before->member, before->vote);
    if (before->group == group) {
        *tally = rest;
    }
    return roster->points_count - rf_tally_points(&before->group->tally) + rf_tally_points(&rest);
}

/* Tries the change on a copy of the group's tally. */
static int check_tally(const struct rf_roster *roster, const struct rf_roster_entry *before,
                       const struct rf_roster_group *group, const struct rf_member *member,
                       struct rf_rule vote, struct rf_error *err)
{
    struct rf_tally tally = group != NULL ? group->tally : (struct rf_tally){0};
    uint64_t other_groups = points_without(roster, before, group, &tally);
    other_groups -= rf_tally_points(&tally);
    if (!rf_tally_add(&tally, member, vote)) {
        return rf_error_set(err, RF_ELIMIT,
                            "member %s: the members of group %s want %d other placements, the most",
                            RF_QUOTED(member->id), RF_QUOTED(member->group), RF_GROUP_RULES_MAX);
    }
    const unsigned long long points = rf_tally_points(&tally);
    if (points > RF_RING_POINTS_MAX) {
        return rf_error_set(
            err, RF_ELIMIT,
            "member %s: with its weight and placement group %s would have %llu points, allowed %d",
            RF_QUOTED(member->id), RF_QUOTED(member->group), points, RF_RING_POINTS_MAX);
    }
    if (other_groups + points > RF_POINTS_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "member %s: with its weight and placement all groups would have %llu "
                            "points, allowed %d",
                            RF_QUOTED(member->id), other_groups + points, RF_POINTS_MAX);
    }
    return 0;
}

static int check_limits(const struct rf_roster *roster, const struct rf_roster_entry *before,
                        const struct rf_member *member, struct rf_rule vote, struct rf_error *err)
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
    const bool has_slot =
        before != NULL && before->group == group && rf_member_is_in_ring(before->member.state);
    if (rf_member_is_in_ring(member->state) && !has_slot && group != NULL &&
        group->alive_count >= RF_RING_SLOTS_MAX) {
        return rf_error_set(
            err, RF_ELIMIT, "member %s: group %s has %d members in its ring, the most",
            rf_text_quote(member->id, id), rf_text_quote(member->group, name), RF_RING_SLOTS_MAX);
    }
    return check_tally(roster, before, group, member, vote, err);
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

static bool has_texts(const struct rf_roster_entry *entry, const struct rf_member *member)
{
    return strcmp(entry->member.addr, member->addr) == 0 &&
           rf_text_is_equal(entry->member.point, member->point) &&
           rf_text_is_equal(entry->member.placement, member->placement);
}

/* Needs memory only for new texts. */
static int change_entry(struct rf_roster *roster, struct rf_roster_entry *entry,
                        const struct rf_member *member, struct rf_rule vote, struct rf_error *err)
{
    const struct rf_roster_entry before = *entry;
    if (!has_texts(entry, member) && !rf_roster_entry_set(entry, member)) {
        return rf_error_set(err, -ENOMEM, "address of a member");
    }
    sums_subtract(roster, &before);
    if (before.texts != entry->texts) {
        free(before.texts);
    }
    entry->member.replicas = member->replicas;
    entry->member.weight = member->weight;
    entry->member.state = member->state;
    entry->vote = vote;
    sums_add(roster, entry);
    return 1;
}

static struct rf_roster_entry *make_entry(struct rf_roster_group *group,
                                          const struct rf_member *member)
{
    const size_t id_size = strlen(member->id) + 1;
    struct rf_roster_entry *entry = calloc(1, sizeof(*entry) + id_size);
    if (entry == NULL) {
        return NULL;
    }
    memcpy(entry->id, member->id, id_size);
    entry->group = group;
    if (!rf_roster_entry_set(entry, member)) {
        free(entry);
        return NULL;
    }
    return entry;
}

/* `before`, if any, is the member of that id in another group. */
static int insert_entry(struct rf_roster *roster, struct rf_roster_entry *before,
                        const struct rf_member *member, struct rf_rule vote, struct rf_error *err)
{
    struct rf_roster_group *group = find_group(roster, member->group);
    group = group != NULL ? group : add_group(roster, member->group);
    if (group == NULL) {
        return rf_error_set(err, -ENOMEM, "one more group");
    }
    struct rf_roster_entry *entry =
        rf_table_reserve(&roster->entries) ? make_entry(group, member) : NULL;
    if (entry == NULL) {
        rf_roster_group_drop_if_unused(roster, group);
        return rf_error_set(err, -ENOMEM, "one more member");
    }
    RF_ASSERT(before == NULL || before->group != group);
    entry->vote = vote;
    entry->generation = roster->generation;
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
    struct rf_rule vote = roster->default_rule;
    int code = rf_member_check(member, err);
    if (code == 0 && member->placement != NULL) {
        code = rf_rule_parse(member->placement, &vote, err);
    }
    if (code != 0) {
        return code;
    }
    struct rf_roster_entry *before = find_entry(roster, member->id);
    bool is_same_group = false;
    if (before != NULL) {
        before->generation = roster->generation;
        is_same_group = strcmp(before->group->name, member->group) == 0;
        if (rf_member_is_equal(&before->member, member)) {
            return 0;
        }
    }
    code = check_limits(roster, before, member, vote, err);
    if (code != 0) {
        return code;
    }
    return is_same_group ? change_entry(roster, before, member, vote, err)
                         : insert_entry(roster, before, member, vote, err);
}

int rf_roster_set_state(struct rf_roster *roster, const char *id, enum rf_member_state state,
                        struct rf_error *err)
{
    struct rf_roster_entry *entry = find_entry(roster, id);
    if (entry == NULL || entry->member.state == state) {
        return 0;
    }
    struct rf_member member = entry->member;
    member.state = state;
    int code = rf_member_check(&member, err); /* who drains has no weight for the ring */
    code = code != 0 ? code : check_limits(roster, entry, &member, entry->vote, err);
    return code != 0 ? code : change_entry(roster, entry, &member, entry->vote, err);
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
