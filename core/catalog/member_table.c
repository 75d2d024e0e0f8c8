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

int rf_member_table_new(struct rf_placement_spec default_spec,
                        struct rf_member_table **ret_member_table, struct rf_error *err)
{
    struct rf_member_table *table = calloc(1, sizeof(*table));
    if (table == NULL) {
        return rf_error_set(err, -ENOMEM, "member table");
    }
    table->default_spec = default_spec;
    table->freshness = rf_freshness_of(RF_CLUSTER_CURRENT);
    /* Names are untrusted, so the seed is secret. No output depends on it. */
    table->hash_seed = rf_random_seed();
    table->is_dirty = true; /* the first commit always creates a catalog */
    *ret_member_table = table;
    return 0;
}

bool rf_member_table_set_freshness(struct rf_member_table *table, struct rf_freshness freshness)
{
    const bool is_changed = !rf_freshness_is_equal(table->freshness, freshness);
    table->freshness = freshness;
    table->is_dirty |= is_changed;
    return is_changed;
}

bool rf_member_table_entry_set(struct rf_member_table_entry *entry, const struct rf_member *member)
{
    char *at = malloc(rf_text_size(member->addr) + rf_text_size(member->hash_key) +
                      rf_text_size(member->placement) + rf_text_size(member->meta) +
                      rf_text_size(member->output));
    if (at == NULL) {
        return false;
    }
    entry->texts = at;
    entry->member = *member;
    entry->member.id = entry->id;
    entry->member.group = entry->group->name;
    entry->member.addr = rf_text_put(&at, member->addr);
    entry->member.hash_key = rf_text_put(&at, member->hash_key);
    entry->member.placement = rf_text_put(&at, member->placement);
    entry->member.meta = rf_text_put(&at, member->meta);
    entry->member.output = rf_text_put(&at, member->output);
    return true;
}

void rf_member_table_entry_free(struct rf_member_table_entry *entry)
{
    free(entry->texts);
    free(entry);
}

void rf_member_table_group_free(struct rf_member_table_group *group)
{
    for (size_t i = 0; i < group->entries_count; i++) {
        rf_member_table_entry_free(group->entries[i]);
    }
    struct rf_member_table_entry *entry;
    while ((entry = RF_LIST_FIRST(&group->fresh, struct rf_member_table_entry, fresh)) != NULL) {
        rf_list_remove(&group->fresh, &entry->fresh);
        rf_member_table_entry_free(entry);
    }
    free(group->entries);
    rf_group_block_unref(group->committed);
    free(group);
}

void rf_member_table_free(struct rf_member_table *table)
{
    if (table == NULL) {
        return;
    }
    for (size_t i = 0; i < table->groups_count; i++) {
        rf_member_table_group_free(table->groups[i]);
    }
    rf_catalog_index_unref(table->index);
    free(table->groups);
    rf_hash_table_fini(&table->entries);
    free(table);
}

size_t rf_member_table_members_count(const struct rf_member_table *table)
{
    return table->members_count;
}

/* ---- entries by group and id ---- */

static uint64_t hash_of(const struct rf_member_table *table, const char *group, const char *id)
{
    return XXH3_64bits_withSeed(id, strlen(id),
                                XXH3_64bits_withSeed(group, strlen(group), table->hash_seed));
}

static struct rf_member_table_entry *find_entry(const struct rf_member_table *table,
                                                const char *group, const char *id)
{
    struct rf_hash_table_link *link =
        rf_hash_table_find(&table->entries, hash_of(table, group, id));
    for (; link != NULL; link = rf_hash_table_next(link)) {
        struct rf_member_table_entry *entry =
            RF_CONTAINER(link, struct rf_member_table_entry, by_name);
        if (strcmp(entry->id, id) == 0 && strcmp(entry->group->name, group) == 0) {
            return entry;
        }
    }
    return NULL;
}

bool rf_member_table_find(const struct rf_member_table *table, const char *group, const char *id,
                          struct rf_member *ret_member)
{
    const struct rf_member_table_entry *entry = find_entry(table, group, id);
    if (entry == NULL) {
        return false;
    }
    *ret_member = entry->member;
    return true;
}

/* ---- groups by name ---- */

/* The position of the named group, or where it would be inserted. */
static size_t group_position(const struct rf_member_table *table, const char *name)
{
    size_t low = 0;
    size_t high = table->groups_count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (strcmp(table->groups[middle]->name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct rf_member_table_group *find_group(const struct rf_member_table *table,
                                                const char *name)
{
    const size_t i = group_position(table, name);
    const bool is_there = i < table->groups_count && strcmp(table->groups[i]->name, name) == 0;
    return is_there ? table->groups[i] : NULL;
}

struct rf_member_table_sums rf_member_table_sums(const struct rf_member_table *table,
                                                 const char *group)
{
    const struct rf_member_table_group *found = find_group(table, group);
    return found == NULL ? (struct rf_member_table_sums){0}
                         : (struct rf_member_table_sums){.digest = rf_totals_digest(&found->totals),
                                                         .members_count = found->members_count,
                                                         .in_ring_count = found->in_ring_count};
}

static struct rf_member_table_group *add_group(struct rf_member_table *table, const char *name)
{
    if (!RF_GROW(table->groups, table->groups_count, table->groups_capacity)) {
        return NULL;
    }
    const size_t name_size = strlen(name);
    struct rf_member_table_group *group = calloc(1, sizeof(*group) + name_size + 1);
    if (group == NULL) {
        return NULL;
    }
    group->totals.spec = table->default_spec;
    group->name_size = name_size;
    memcpy(group->name, name, name_size);
    const size_t at = group_position(table, name);
    RF_ASSERT(at == table->groups_count || strcmp(table->groups[at]->name, name) > 0);
    memmove(&table->groups[at + 1], &table->groups[at],
            (table->groups_count - at) * sizeof(table->groups[0]));
    table->groups[at] = group;
    table->groups_count++;
    return group;
}

void rf_member_table_group_drop_if_unused(struct rf_member_table *table,
                                          struct rf_member_table_group *group)
{
    if (group->members_count > 0 || group->committed != NULL || group->is_taken) {
        return;
    }
    const size_t at = group_position(table, group->name);
    RF_ASSERT(at < table->groups_count && table->groups[at] == group);
    RF_ASSERT(group->fresh_count == 0);
    table->groups_count--;
    memmove(&table->groups[at], &table->groups[at + 1],
            (table->groups_count - at) * sizeof(table->groups[0]));
    rf_member_table_group_free(group);
}

/* ---- totals ---- */

static void touch(struct rf_member_table *table, struct rf_member_table_group *group)
{
    group->is_dirty = true;
    group->is_panic_due = true;
    table->is_panic_due = true;
    table->is_dirty = true;
}

static void sums_add(struct rf_member_table *table, struct rf_member_table_entry *entry)
{
    RF_ASSERT(!entry->is_removed);
    struct rf_member_table_group *group = entry->group;
    entry->changed = table->version + 1;
    table->groups_used += group->members_count == 0;
    group->members_count++;
    table->members_count++;
    if (rf_member_is_in_ring(&entry->member)) {
        group->in_ring_count++;
        table->in_ring_count++;
    }
    table->points_count -= rf_totals_points(&group->totals);
    const bool is_added = rf_totals_add(&group->totals, &entry->member, entry->vote);
    RF_ASSERT(is_added); /* guaranteed by check_limits */
    table->points_count += rf_totals_points(&group->totals);
    touch(table, group);
}

static void sums_subtract(struct rf_member_table *table, const struct rf_member_table_entry *entry)
{
    struct rf_member_table_group *group = entry->group;
    RF_ASSERT(group->members_count > 0 && table->groups_used > 0);
    group->members_count--;
    table->members_count--;
    table->groups_used -= group->members_count == 0;
    if (rf_member_is_in_ring(&entry->member)) {
        RF_ASSERT(group->in_ring_count > 0);
        group->in_ring_count--;
        table->in_ring_count--;
    }
    table->points_count -= rf_totals_points(&group->totals);
    rf_totals_subtract(&group->totals, &entry->member, entry->vote);
    table->points_count += rf_totals_points(&group->totals);
    RF_ASSERT(group->in_ring_count > 0 || rf_totals_digest(&group->totals) == 0);
    touch(table, group);
}

/* ---- changes ---- */

/* Tries the change on a copy of the group's totals. */
static int check_totals(const struct rf_member_table *table,
                        const struct rf_member_table_entry *before,
                        const struct rf_member_table_group *group, const struct rf_member *member,
                        struct rf_placement_spec vote, struct rf_error *err)
{
    struct rf_totals totals = group != NULL ? group->totals : (struct rf_totals){0};
    const uint64_t other_groups = table->points_count - rf_totals_points(&totals);
    if (before != NULL) {
        rf_totals_subtract(&totals, &before->member, before->vote);
    }
    if (!rf_totals_add(&totals, member, vote)) {
        return rf_error_set(
            err, RF_ELIMIT,
            "member %s: group %s already has the maximum of %d different placements",
            RF_QUOTED(member->id), RF_QUOTED(member->group), RF_GROUP_SPECS_MAX);
    }
    const unsigned long long points = rf_totals_points(&totals);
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

static int check_limits(const struct rf_member_table *table,
                        const struct rf_member_table_entry *before, const struct rf_member *member,
                        struct rf_placement_spec vote, struct rf_error *err)
{
    char id[RF_QUOTE_SIZE];
    char name[RF_QUOTE_SIZE];
    const struct rf_member_table_group *group =
        before != NULL ? before->group : find_group(table, member->group);
    if (before == NULL && table->members_count >= RF_MEMBERS_MAX) {
        return rf_error_set(err, RF_ELIMIT, "member %s: the limit of %d members is reached",
                            rf_text_quote(member->id, id), RF_MEMBERS_MAX);
    }
    const bool is_first = group == NULL || group->members_count == 0;
    if (is_first && table->groups_used >= RF_GROUPS_MAX) {
        return rf_error_set(
            err, RF_ELIMIT, "member %s: group %s: the limit of %d groups is reached",
            rf_text_quote(member->id, id), rf_text_quote(member->group, name), RF_GROUPS_MAX);
    }
    const bool has_slot = before != NULL && rf_member_is_in_ring(&before->member);
    if (rf_member_is_in_ring(member) && !has_slot && group != NULL &&
        group->in_ring_count >= RF_RING_SLOTS_MAX) {
        return rf_error_set(
            err, RF_ELIMIT, "member %s: group %s has reached the limit of %d members in its ring",
            rf_text_quote(member->id, id), rf_text_quote(member->group, name), RF_RING_SLOTS_MAX);
    }
    return check_totals(table, before, group, member, vote, err);
}

/* Does not allocate, so removing a member cannot fail. */
static void remove_entry(struct rf_member_table *table, struct rf_member_table_entry *entry)
{
    RF_ASSERT(!entry->is_removed);
    struct rf_member_table_group *group = entry->group;
    rf_hash_table_remove(&table->entries, &entry->by_name);
    sums_subtract(table, entry);
    if (!entry->is_fresh || entry->is_taken) {
        entry->is_removed = true;
        return;
    }
    RF_ASSERT(group->fresh_count > 0);
    rf_list_remove(&group->fresh, &entry->fresh);
    group->fresh_count--;
    rf_member_table_entry_free(entry);
    rf_member_table_group_drop_if_unused(table, group);
}

static bool has_texts(const struct rf_member_table_entry *entry, const struct rf_member *member)
{
    return strcmp(entry->member.addr, member->addr) == 0 &&
           rf_text_is_equal(entry->member.hash_key, member->hash_key) &&
           rf_text_is_equal(entry->member.placement, member->placement) &&
           rf_text_is_equal(entry->member.meta, member->meta) &&
           rf_text_is_equal(entry->member.output, member->output);
}

/* Allocates only if a string has changed. */
static int change_entry(struct rf_member_table *table, struct rf_member_table_entry *entry,
                        const struct rf_member *member, struct rf_placement_spec vote,
                        struct rf_error *err)
{
    const struct rf_member_table_entry before = *entry;
    if (!has_texts(entry, member) && !rf_member_table_entry_set(entry, member)) {
        return rf_error_set(err, -ENOMEM, "out of memory for a member's address and metadata");
    }
    sums_subtract(table, &before);
    if (before.texts != entry->texts) {
        free(before.texts);
    }
    const struct rf_member texts = entry->member;
    entry->member = *member;
    entry->member.id = texts.id;
    entry->member.group = texts.group;
    entry->member.addr = texts.addr;
    entry->member.hash_key = texts.hash_key;
    entry->member.placement = texts.placement;
    entry->member.meta = texts.meta;
    entry->member.output = texts.output;
    entry->vote = vote;
    sums_add(table, entry);
    return 1;
}

static struct rf_member_table_entry *make_entry(struct rf_member_table_group *group,
                                                const struct rf_member *member)
{
    const size_t id_size = strlen(member->id) + 1;
    struct rf_member_table_entry *entry = calloc(1, sizeof(*entry) + id_size);
    if (entry == NULL) {
        return NULL;
    }
    memcpy(entry->id, member->id, id_size);
    entry->group = group;
    if (!rf_member_table_entry_set(entry, member)) {
        free(entry);
        return NULL;
    }
    return entry;
}

static int insert_entry(struct rf_member_table *table, uint8_t source,
                        const struct rf_member *member, struct rf_placement_spec vote,
                        struct rf_error *err)
{
    struct rf_member_table_group *group = find_group(table, member->group);
    group = group != NULL ? group : add_group(table, member->group);
    if (group == NULL) {
        return rf_error_set(err, -ENOMEM, "out of memory for a new group");
    }
    struct rf_member_table_entry *entry =
        rf_hash_table_reserve(&table->entries) ? make_entry(group, member) : NULL;
    if (entry == NULL) {
        rf_member_table_group_drop_if_unused(table, group);
        return rf_error_set(err, -ENOMEM, "out of memory for a new member");
    }
    entry->vote = vote;
    entry->generation = table->generation;
    entry->source = source;
    entry->is_fresh = true;
    rf_list_append(&group->fresh, &entry->fresh);
    group->fresh_count++;
    sums_add(table, entry);
    rf_hash_table_insert(&table->entries, &entry->by_name, hash_of(table, group->name, entry->id));
    RF_ASSERT(table->entries.count == table->members_count);
    return 1;
}

/* Validates a member and parses its placement. */
static int read_vote(const struct rf_member_table *table, const struct rf_member *member,
                     struct rf_placement_spec *ret_vote, struct rf_error *err)
{
    *ret_vote = table->default_spec;
    const int code = rf_member_check(member, err);
    return code != 0 || member->placement == NULL
               ? code
               : rf_placement_spec_parse(member->placement, ret_vote, err);
}

int rf_member_table_check_put(const struct rf_member_table *table, const struct rf_member *member,
                              struct rf_error *err)
{
    struct rf_placement_spec vote;
    const int code = read_vote(table, member, &vote, err);
    return code != 0 ? code
                     : check_limits(table, find_entry(table, member->group, member->id), member,
                                    vote, err);
}

int rf_member_table_put_from(struct rf_member_table *table, uint8_t source,
                             const struct rf_member *member, struct rf_error *err)
{
    struct rf_placement_spec vote;
    int code = read_vote(table, member, &vote, err);
    if (code != 0) {
        return code;
    }
    struct rf_member_table_entry *before = find_entry(table, member->group, member->id);
    if (before == NULL) {
        code = check_limits(table, NULL, member, vote, err);
        return code != 0 ? code : insert_entry(table, source, member, vote, err);
    }
    if (!rf_member_is_equal(&before->member, member)) {
        code = check_limits(table, before, member, vote, err);
        code = code != 0 ? code : change_entry(table, before, member, vote, err);
    }
    if (code >= 0 || before->source == source) {
        before->generation = table->generation;
        before->source = source;
    }
    return code;
}

int rf_member_table_put(struct rf_member_table *table, const struct rf_member *member,
                        struct rf_error *err)
{
    return rf_member_table_put_from(table, 0, member, err);
}

int rf_member_table_source(const struct rf_member_table *table, const char *group, const char *id)
{
    const struct rf_member_table_entry *entry = find_entry(table, group, id);
    return entry == NULL ? -1 : entry->source;
}

int rf_member_table_set_state(struct rf_member_table *table, const char *group, const char *id,
                              enum rf_member_state state, struct rf_error *err)
{
    struct rf_member_table_entry *entry = find_entry(table, group, id);
    if (entry == NULL || entry->member.state == state) {
        return 0;
    }
    struct rf_member member = entry->member;
    member.state = state;
    member.in_panic = member.in_panic && rf_member_state_is_active(state);
    int code = rf_member_check(&member, err); /* a draining member has no weight */
    code = code != 0 ? code : check_limits(table, entry, &member, entry->vote, err);
    return code != 0 ? code : change_entry(table, entry, &member, entry->vote, err);
}

int rf_member_table_entry_set_panic(struct rf_member_table *table,
                                    struct rf_member_table_entry *entry, bool in_panic)
{
    if (entry->member.in_panic == in_panic) {
        return 0;
    }
    struct rf_member member = entry->member;
    member.in_panic = in_panic;
    const int code = check_limits(table, entry, &member, entry->vote, NULL);
    return code != 0 ? code : change_entry(table, entry, &member, entry->vote, NULL);
}

int rf_member_table_remove(struct rf_member_table *table, const char *group, const char *id)
{
    struct rf_member_table_entry *entry = find_entry(table, group, id);
    if (entry == NULL) {
        return 0;
    }
    remove_entry(table, entry);
    return 1;
}

void rf_member_table_mark(struct rf_member_table *table)
{
    table->generation++;
}

struct sweep {
    struct rf_member_table *table;
    uint8_t source;
    rf_member_table_on_sweep *on_sweep;
    void *context;
    size_t removed_count;
};

static bool is_unmarked(const struct sweep *sweep, const struct rf_member_table_entry *entry)
{
    return entry->source == sweep->source && entry->generation != sweep->table->generation;
}

static void sweep_entry(struct rf_hash_table_link *link, void *context)
{
    struct sweep *sweep = context;
    struct rf_member_table_entry *entry = RF_CONTAINER(link, struct rf_member_table_entry, by_name);
    if (is_unmarked(sweep, entry) && sweep->on_sweep != NULL) {
        sweep->on_sweep(sweep->context, entry->group->name, entry->id);
    }
    if (is_unmarked(sweep, entry)) {
        remove_entry(sweep->table, entry);
        sweep->removed_count++;
    }
}

size_t rf_member_table_sweep_from(struct rf_member_table *table, uint8_t source,
                                  rf_member_table_on_sweep *on_sweep, void *context)
{
    struct sweep sweep = {
        .table = table, .source = source, .on_sweep = on_sweep, .context = context};
    rf_hash_table_visit(&table->entries, sweep_entry, &sweep);
    return sweep.removed_count;
}

size_t rf_member_table_sweep(struct rf_member_table *table)
{
    return rf_member_table_sweep_from(table, 0, NULL, NULL);
}
