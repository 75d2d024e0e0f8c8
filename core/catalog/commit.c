/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/catalog/digest.h"
#include "core/catalog/member_table_private.h"
#include "core/ring/arcs.h"

/*
 * A commit has two phases. The first does everything that can fail, without modifying the table: it
 * builds the sorted entries, ring and block of each changed group, and then the catalog. The second
 * installs the results and cannot fail. If memory runs out for one group, that group keeps its
 * previous contents, so that it does not block the others. Any other failure discards the first
 * phase.
 */

static int compare_entries(const void *a, const void *b)
{
    const struct rf_member_table_entry *const *entry_a = a;
    const struct rf_member_table_entry *const *entry_b = b;
    return strcmp((*entry_a)->id, (*entry_b)->id);
}

/* The current members sorted by id: the remaining committed entries merged with the fresh ones. */
static struct rf_member_table_entry **collect_entries(const struct rf_member_table_group *group)
{
    struct rf_member_table_entry **entries = calloc(group->members_count, sizeof(entries[0]));
    struct rf_member_table_entry **fresh = calloc(group->fresh_count + 1, sizeof(fresh[0]));
    if (entries == NULL || fresh == NULL) {
        free(entries);
        free(fresh);
        return NULL;
    }
    size_t fresh_count = 0;
    RF_LIST_EACH(entry, &group->fresh, struct rf_member_table_entry, fresh) {
        fresh[fresh_count++] = entry;
    }
    RF_ASSERT(fresh_count == group->fresh_count);
    qsort(fresh, fresh_count, sizeof(fresh[0]), compare_entries);
    size_t count = 0;
    size_t fresh_at = 0;
    for (size_t i = 0; i < group->entries_count; i++) {
        struct rf_member_table_entry *kept = group->entries[i];
        if (!kept->is_removed) {
            while (fresh_at < fresh_count && strcmp(fresh[fresh_at]->id, kept->id) < 0) {
                entries[count++] = fresh[fresh_at++];
            }
            entries[count++] = kept;
        }
    }
    while (fresh_at < fresh_count) {
        entries[count++] = fresh[fresh_at++];
    }
    RF_ASSERT(count == group->members_count);
    free(fresh);
    return entries;
}

/* ---- rings ---- */

/* The difference between a group's previous and next ring. */
struct ring_change {
    uint16_t *removed_slots;
    size_t removed_count;
    struct rf_ring_member *added;
    uint16_t *added_slots;
    size_t added_count;
    size_t points_count; /* total of the next ring */
};

/* A member with its tags resolved, as the next catalog lists it. */
static struct rf_member resolved(const struct rf_member_table_group *group,
                                 const struct rf_member_table_entry *entry)
{
    return rf_member_resolve(group->totals.spec, entry->member);
}

/* A resolved member's weight in the ring, or 0 if it is not in the ring. */
static uint32_t ring_weight(const struct rf_member *member)
{
    return rf_member_is_in_ring(member) ? member->weight : 0;
}

/* Sets `points` in all entries: in some placements a change to one member affects all counts. */
static int count_points(const struct rf_member_table_group *group)
{
    const size_t count = group->members_count;
    struct rf_weighted_member *members = calloc(count, sizeof(members[0]));
    uint32_t *points = calloc(count, sizeof(points[0]));
    int code = -ENOMEM;
    if (members != NULL && points != NULL) {
        for (size_t i = 0; i < count; i++) {
            const struct rf_member member = resolved(group, group->next_entries[i]);
            members[i] =
                (struct rf_weighted_member){member.id, member.hash_key, ring_weight(&member)};
        }
        code = rf_placement_spec_count_points(group->totals.spec, members, count, points, NULL);
    }
    for (size_t i = 0; code == 0 && i < count; i++) {
        group->next_entries[i]->points = points[i];
    }
    free(members);
    free(points);
    return code;
}

/* Whether a member has the same points in the previous and the next ring. */
static bool stays_in_ring(const struct rf_member_table_group *group,
                          const struct rf_member_table_entry *entry)
{
    if (!entry->in_ring || entry->is_removed) {
        return false;
    }
    const struct rf_group *before = &group->committed->group;
    return before->spec.placement == group->totals.spec.placement &&
           rf_ring_member(before->ring, entry->slot)->replicas == entry->points &&
           rf_text_is_equal(before->by_slot[entry->slot]->hash_key,
                            resolved(group, entry).hash_key);
}

static void ring_change_fini(struct ring_change *change)
{
    free(change->removed_slots);
    free(change->added);
    free(change->added_slots);
}

static int ring_change_init(struct ring_change *change, const struct rf_member_table_group *group)
{
    *change = (struct ring_change){
        .removed_slots = calloc(group->entries_count + 1, sizeof(change->removed_slots[0])),
        .added = calloc(group->members_count + 1, sizeof(change->added[0])),
        .added_slots = calloc(group->members_count + 1, sizeof(change->added_slots[0])),
    };
    if (change->removed_slots == NULL || change->added == NULL || change->added_slots == NULL ||
        count_points(group) != 0) {
        ring_change_fini(change);
        return -ENOMEM;
    }
    for (size_t i = 0; i < group->entries_count; i++) {
        if (group->entries[i]->in_ring && !stays_in_ring(group, group->entries[i])) {
            change->removed_slots[change->removed_count++] = group->entries[i]->slot;
        }
    }
    for (size_t i = 0; i < group->members_count; i++) {
        const struct rf_member_table_entry *entry = group->next_entries[i];
        change->points_count += entry->points;
        if (entry->points > 0 && !stays_in_ring(group, entry)) {
            change->added[change->added_count++] =
                (struct rf_ring_member){entry->id, entry->points, resolved(group, entry).hash_key};
        }
    }
    return 0;
}

/* Returns a new reference in *ret_shared, or NULL if the ring is empty. */
static int make_ring(const struct rf_member_table_group *group, struct ring_change *change,
                     struct rf_shared_ring **ret_shared, struct rf_error *err)
{
    struct rf_shared_ring *before = group->committed == NULL ? NULL : group->committed->shared;
    if (group->in_ring_count == 0) {
        *ret_shared = NULL;
        return 0;
    }
    if (change->removed_count == 0 && change->added_count == 0) {
        *ret_shared = rf_shared_ring_ref(before);
        return 0;
    }
    struct rf_shared_ring *shared = calloc(1, sizeof(*shared));
    if (shared == NULL) {
        return rf_error_set(err, -ENOMEM, "ring of %zu members", group->in_ring_count);
    }
    int code;
    if (before == NULL || rf_ring_placement(before->ring) != group->totals.spec.placement) {
        code = rf_ring_build(group->totals.spec.placement, change->added, change->added_count,
                             &shared->ring, err);
        for (size_t i = 0; i < change->added_count; i++) {
            change->added_slots[i] = (uint16_t)i;
        }
    } else {
        code = rf_ring_update(before->ring, change->removed_slots, change->removed_count,
                              change->added, change->added_count, change->added_slots,
                              &shared->ring, err);
    }
    if (code != 0) {
        free(shared);
        return code;
    }
    RF_ASSERT(rf_ring_points_count(shared->ring) == change->points_count);
    shared->refs = 1;
    *ret_shared = shared;
    return 0;
}

/* ---- tombstones ---- */

struct tombstones {
    struct rf_tombstone list[RF_TOMBSTONES_MAX]; /* the most recent; ids are borrowed */
    size_t count;
    uint64_t since; /* as rf_group.since */
};

static void add_tombstone(struct tombstones *tombstones, const char *id, uint64_t version)
{
    if (tombstones->count == RF_TOMBSTONES_MAX) {
        tombstones->since = tombstones->list[0].version;
        tombstones->count--;
        memmove(&tombstones->list[0], &tombstones->list[1],
                tombstones->count * sizeof(tombstones->list[0]));
    }
    tombstones->list[tombstones->count++] = (struct rf_tombstone){.id = id, .version = version};
}

static bool has_new_spec(const struct rf_member_table_group *group)
{
    return group->committed != NULL &&
           rf_placement_spec_compare(group->committed->group.spec, group->totals.spec) != 0;
}

/* Collects the tombstones for the next commit. */
static void collect_tombstones(const struct rf_member_table *table,
                               const struct rf_member_table_group *group,
                               struct tombstones *tombstones)
{
    const uint64_t version = table->version + 1;
    *tombstones = (struct tombstones){.since = version};
    /* A new placement may change the weight and hash key of every member. */
    if (group->committed == NULL || has_new_spec(group)) {
        return;
    }
    const struct rf_group *before = &group->committed->group;
    tombstones->since = before->since;
    for (size_t i = 0; i < before->tombstones_count; i++) {
        add_tombstone(tombstones, before->tombstones[i].id, before->tombstones[i].version);
    }
    for (size_t i = 0; i < group->entries_count; i++) {
        if (group->entries[i]->is_removed) {
            add_tombstone(tombstones, group->entries[i]->id, version);
        }
    }
}

/* ---- groups ---- */

static size_t strings_size(const struct rf_member_table_group *group,
                           const struct tombstones *tombstones)
{
    size_t size = group->name_size + 1;
    for (size_t i = 0; i < group->members_count; i++) {
        const struct rf_member member = resolved(group, group->next_entries[i]);
        size += rf_text_size(member.id) + rf_text_size(member.addr) +
                rf_text_size(member.hash_key) + rf_text_size(member.meta) +
                rf_text_size(member.output);
    }
    for (size_t i = 0; i < tombstones->count; i++) {
        size += strlen(tombstones->list[i].id) + 1;
    }
    return size;
}

/* The block's members and slots must be filled already. */
static void fill_shares(struct rf_group_block *block, float *shares, size_t slots_count)
{
    struct rf_group *group = &block->group;
    memset(shares, 0, group->members_count * sizeof(shares[0]));
    for (size_t slot = 0; slot < slots_count; slot++) {
        if (group->by_slot[slot] != NULL) {
            const float share =
                (float)rf_ring_share(group->ring, (uint16_t)slot) / (float)RF_RING_POSITIONS;
            shares[group->by_slot[slot] - group->members] = share;
            group->share_max = share > group->share_max ? share : group->share_max;
        }
    }
    group->shares = shares;
}

static void fill_block(struct rf_group_block *block, const struct rf_member_table_group *group,
                       const struct ring_change *change, const struct tombstones *tombstones,
                       size_t slots_count)
{
    struct rf_wire_owner_short *owners = (struct rf_wire_owner_short *)(block + 1);
    struct rf_wire_owner_short *entries = owners + slots_count;
    struct rf_member *members = (struct rf_member *)(entries + slots_count);
    const struct rf_member **by_slot = (const struct rf_member **)(members + group->members_count);
    uint64_t *changed = (uint64_t *)(by_slot + slots_count);
    struct rf_tombstone *list = (struct rf_tombstone *)(changed + group->members_count);
    float *shares = (float *)(list + tombstones->count);
    char *strings = (char *)(shares + group->members_count);
    size_t added_at = 0;
    memset(owners, 0, 2 * slots_count * sizeof(owners[0])); /* the entries too */
    memset(by_slot, 0, slots_count * sizeof(by_slot[0]));
    block->group.name = rf_text_put(&strings, group->name);
    for (size_t i = 0; i < group->members_count; i++) {
        const struct rf_member_table_entry *entry = group->next_entries[i];
        members[i] = resolved(group, entry);
        members[i].id = rf_text_put(&strings, members[i].id);
        members[i].group = block->group.name;
        members[i].addr = rf_text_put(&strings, members[i].addr);
        members[i].hash_key = rf_text_put(&strings, members[i].hash_key);
        members[i].meta = rf_text_put(&strings, members[i].meta);
        members[i].output = rf_text_put(&strings, members[i].output);
        changed[i] = entry->changed;
        block->group.state_counts[members[i].state]++;
        block->group.unhealthy_count +=
            members[i].is_unhealthy && rf_member_state_is_running(members[i].state);
        block->group.is_panic |= members[i].in_panic;
        if (entry->points > 0) {
            const uint16_t slot =
                stays_in_ring(group, entry) ? entry->slot : change->added_slots[added_at++];
            RF_ASSERT(slot < slots_count && by_slot[slot] == NULL);
            by_slot[slot] = &members[i];
            rf_wire_owner_short_init(&owners[slot], members[i].id, members[i].addr);
            rf_wire_entry_short_init(&entries[slot], members[i].id, members[i].addr);
        }
    }
    for (size_t i = 0; i < tombstones->count; i++) {
        list[i] = (struct rf_tombstone){.id = rf_text_put(&strings, tombstones->list[i].id),
                                        .version = tombstones->list[i].version};
    }
    RF_ASSERT(added_at == change->added_count && strings <= (char *)block + block->size);
    block->group.members = members;
    block->group.by_slot = by_slot;
    block->group.owners = owners;
    block->group.entries = entries;
    block->group.changed = changed;
    block->group.tombstones = list;
    fill_shares(block, shares, slots_count);
}

static uint8_t wait_s_of(const struct rf_member_table_group *group)
{
    uint32_t ttl_s = 0;
    for (size_t i = 0; i < group->members_count; i++) {
        const struct rf_member *member = &group->next_entries[i]->member;
        if (member->ttl_s > ttl_s && rf_member_state_is_running(member->state)) {
            ttl_s = member->ttl_s;
        }
    }
    return rf_freshness_wait_s(ttl_s);
}

/* On success, takes over the reference to `shared`. */
static struct rf_group_block *make_block(const struct rf_member_table *table,
                                         const struct rf_member_table_group *group,
                                         const struct ring_change *change,
                                         struct rf_shared_ring *shared)
{
    const size_t line_size = _Alignof(struct rf_group_block);
    const size_t slots_count = shared == NULL ? 0 : rf_ring_slots_count(shared->ring);
    struct tombstones tombstones;
    collect_tombstones(table, group, &tombstones);
    size_t size =
        sizeof(struct rf_group_block) +
        group->members_count * (sizeof(struct rf_member) + sizeof(uint64_t) + sizeof(float)) +
        slots_count * (2 * sizeof(struct rf_wire_owner_short) + sizeof(struct rf_member *)) +
        tombstones.count * sizeof(struct rf_tombstone) + strings_size(group, &tombstones);
    size = (size + line_size - 1) / line_size * line_size;
    struct rf_group_block *block = aligned_alloc(line_size, size);
    if (block == NULL) {
        return NULL;
    }
    *block = (struct rf_group_block){
        .refs = 1,
        .size = size,
        .shared = shared,
        .group =
            {
                .name_size = group->name_size,
                .version = table->version + 1,
                .digest = rf_totals_digest(&group->totals),
                .wait_s = wait_s_of(group),
                .spec = group->totals.spec,
                .spec_conflicts_count = group->totals.spec_conflicts_count,
                .ring = shared == NULL ? NULL : shared->ring,
                .members_count = group->members_count,
                .in_ring_count = group->in_ring_count,
                .since = tombstones.since,
                .tombstones_count = tombstones.count,
            },
    };
    (void)rf_placement_spec_format(block->group.spec, block->group.spec_text);
    fill_block(block, group, change, &tombstones, slots_count);
    RF_DEBUG_CHECK(rf_group_check(&block->group));
    return block;
}

static void discard_group(struct rf_member_table_group *group)
{
    rf_group_block_unref(group->next);
    free(group->next_entries);
    group->next = NULL;
    group->next_entries = NULL;
}

int rf_member_table_group_prepare(const struct rf_member_table *table,
                                  struct rf_member_table_group *group, struct rf_error *err)
{
    RF_ASSERT(group->members_count > 0);
    RF_ASSERT(group->next == NULL && group->next_entries == NULL);
    struct ring_change change;
    struct rf_shared_ring *shared = NULL;
    group->next_entries = collect_entries(group);
    if (group->next_entries == NULL) {
        return rf_error_set(err, -ENOMEM, "group '%s' of %zu members", group->name,
                            group->members_count);
    }
    int code = ring_change_init(&change, group);
    if (code != 0) {
        discard_group(group);
        return rf_error_set(err, code, "group '%s' of %zu members", group->name,
                            group->members_count);
    }
    code = make_ring(group, &change, &shared, err);
    if (code != 0) {
        code = rf_error_prefix(err, code, "group '%s'", group->name);
    } else {
        group->next = make_block(table, group, &change, shared);
        if (group->next == NULL) {
            rf_shared_ring_unref(shared);
            code = rf_error_set(err, -ENOMEM, "group '%s' of %zu members", group->name,
                                group->members_count);
        }
    }
    ring_change_fini(&change);
    if (code != 0) {
        discard_group(group);
    }
    return code;
}

void rf_member_table_entries_set_slots(struct rf_member_table_entry **entries,
                                       const struct rf_group *group)
{
    const size_t slots_count = group->ring == NULL ? 0 : rf_ring_slots_count(group->ring);
    for (size_t slot = 0; slot < slots_count; slot++) {
        const struct rf_member *member = group->by_slot[slot];
        if (member != NULL) {
            struct rf_member_table_entry *entry = entries[member - group->members];
            RF_ASSERT(!entry->in_ring); /* a member has one slot */
            entry->in_ring = true;
            entry->slot = (uint16_t)slot;
        }
    }
}

/* Installs the prepared block of a non-empty group. Cannot fail. */
static void accept_group(struct rf_member_table_group *group)
{
    const struct rf_group *next = &group->next->group;
    RF_ASSERT(group->is_dirty && !group->is_taken);
    RF_ASSERT(next->members_count == group->members_count);
    for (size_t i = 0; i < group->entries_count; i++) {
        if (group->entries[i]->is_removed) {
            rf_member_table_entry_free(group->entries[i]);
        }
    }
    for (size_t i = 0; i < group->members_count; i++) {
        struct rf_member_table_entry *entry = group->next_entries[i];
        entry->is_fresh = false;
        entry->fresh = (struct rf_list_link){0};
        entry->in_ring = false;
    }
    rf_member_table_entries_set_slots(group->next_entries, next);
    rf_group_block_unref(group->committed);
    free(group->entries);
    group->committed = group->next;
    group->entries = group->next_entries;
    group->entries_count = group->members_count;
    group->next = NULL;
    group->next_entries = NULL;
    group->fresh = (struct rf_list){0};
    group->fresh_count = 0;
    group->is_dirty = false;
}

/* ---- large groups ---- */

uint64_t rf_member_table_group_points(const struct rf_member_table_group *group)
{
    const struct rf_ring *ring = group->committed == NULL ? NULL : group->committed->group.ring;
    const uint64_t before = ring == NULL ? 0 : rf_ring_points_count(ring);
    const uint64_t now = group->totals.points[group->totals.spec.placement];
    return now > before ? now : before;
}

/* Whether any input of the ring has changed. */
static bool changes_ring(const struct rf_member_table_group *group)
{
    for (size_t i = 0; i < group->entries_count; i++) {
        const struct rf_member *before = &group->committed->group.members[i];
        const struct rf_member now = resolved(group, group->entries[i]);
        const uint32_t weight = group->entries[i]->is_removed ? 0 : ring_weight(&now);
        if (weight != ring_weight(before) ||
            (weight > 0 && !rf_text_is_equal(before->hash_key, now.hash_key))) {
            return true;
        }
    }
    RF_LIST_EACH(entry, &group->fresh, struct rf_member_table_entry, fresh) {
        if (rf_member_is_in_ring(&entry->member)) {
            return true;
        }
    }
    return has_new_spec(group);
}

bool rf_member_table_group_is_deferred(const struct rf_member_table *table,
                                       const struct rf_member_table_group *group)
{
    return group->is_taken ||
           (table->large_points > 0 && group->is_dirty && group->in_ring_count > 0 &&
            rf_member_table_group_points(group) >= table->large_points && changes_ring(group));
}

/* ---- catalogs ---- */

/*
 * A group's block in the next catalog, or NULL if it has none. A group that was deferred or could
 * not be allocated keeps its previous block.
 */
static const struct rf_group_block *next_block(const struct rf_member_table_group *group)
{
    if (group->is_deferred) {
        return group->committed;
    }
    if (group->members_count == 0) {
        return NULL;
    }
    return group->next != NULL ? group->next : group->committed;
}

/* The result holds no references yet, so free() is enough to discard it. */
static struct rf_catalog *make_catalog(const struct rf_member_table *table)
{
    const struct rf_group **groups = NULL;
    struct rf_catalog *catalog = malloc(sizeof(*catalog) + table->groups_count * sizeof(groups[0]));
    if (catalog == NULL) {
        return NULL;
    }
    groups = (const struct rf_group **)(catalog + 1);
    uint64_t groups_sum = 0;
    size_t count = 0;
    size_t members_count = 0;
    size_t in_ring_count = 0;
    uint8_t wait_s = RF_WAIT_S_MIN;
    bool is_renamed = table->index == NULL;
    for (size_t i = 0; i < table->groups_count; i++) {
        const struct rf_group_block *block = next_block(table->groups[i]);
        is_renamed |= (block == NULL) != (table->groups[i]->committed == NULL);
        if (block != NULL) {
            groups[count++] = &block->group;
            wait_s = block->group.wait_s > wait_s ? block->group.wait_s : wait_s;
            groups_sum += block->group.digest;
            members_count += block->group.members_count;
            in_ring_count += block->group.in_ring_count;
        }
    }
    *catalog = (struct rf_catalog){
        .published = {.free = rf_catalog_free_published},
        .version = table->version + 1,
        .digest = rf_digest_catalog(table->default_spec, groups_sum),
        .default_spec = table->default_spec,
        .freshness = table->freshness,
        .wait_s = wait_s,
        .groups = groups,
        .groups_count = count,
        .members_count = members_count,
        .in_ring_count = in_ring_count,
        .index = is_renamed ? rf_catalog_index_new(groups, count, table->hash_seed) : table->index,
    };
    if (catalog->index == NULL) {
        free(catalog);
        return NULL;
    }
    return catalog;
}

/* Installs everything that was prepared; other groups stay dirty. Cannot fail. */
static void accept_catalog(struct rf_member_table *table, struct rf_catalog *catalog)
{
    RF_ASSERT(catalog->version == table->version + 1);
    if (catalog->index != table->index) {
        rf_catalog_index_unref(table->index);
        table->index = catalog->index; /* created with one reference, which the table takes */
    }
    catalog->index->refs++;
    size_t kept_count = 0;
    table->is_dirty = false;
    table->has_deferred = false;
    for (size_t i = 0; i < table->groups_count; i++) {
        struct rf_member_table_group *group = table->groups[i];
        if (group->next != NULL || (group->members_count == 0 && !group->is_deferred)) {
            rf_journal_add(&table->journal, rf_slice_text(group->name));
        }
        if (group->members_count == 0 && !group->is_deferred) {
            rf_member_table_group_free(group);
            continue;
        }
        if (group->next != NULL) {
            accept_group(group);
        }
        if (group->committed != NULL) {
            group->committed->refs++;
        }
        table->is_dirty |= group->is_dirty && !group->is_deferred;
        table->has_deferred |= group->is_deferred;
        table->groups[kept_count++] = group;
    }
    RF_ASSERT(kept_count >= table->groups_used);
    table->groups_count = kept_count;
    table->version = catalog->version;
    catalog->journal = table->journal;
}

/* Prepares all changed groups. Returns 0, or 1 if some failed, or an error if all failed. */
static int prepare_groups(const struct rf_member_table *table, struct rf_error *err)
{
    bool is_any_ready = false;
    int code = 0;
    for (size_t i = 0; i < table->groups_count; i++) {
        struct rf_member_table_group *group = table->groups[i];
        group->is_deferred = rf_member_table_group_is_deferred(table, group);
        if (group->is_dirty && !group->is_deferred) {
            int ret =
                group->members_count > 0 ? rf_member_table_group_prepare(table, group, err) : 0;
            is_any_ready |= ret == 0;
            code = ret != 0 ? ret : code;
        }
    }
    return code != 0 && is_any_ready ? 1 : code;
}

int rf_member_table_commit(struct rf_member_table *table, struct rf_catalog **ret_catalog,
                           struct rf_error *err)
{
    struct rf_catalog *catalog = NULL;
    if (!table->is_dirty) {
        *ret_catalog = NULL;
        return 0;
    }
    int code = prepare_groups(table, err);
    if (code >= 0) {
        catalog = make_catalog(table);
        if (catalog == NULL) {
            code = rf_error_set(err, -ENOMEM, "catalog of %zu groups", table->groups_used);
        }
    }
    if (code < 0) {
        for (size_t i = 0; i < table->groups_count; i++) {
            discard_group(table->groups[i]);
        }
        return code;
    }
    accept_catalog(table, catalog);
    *ret_catalog = catalog;
    return code;
}

void rf_member_table_trim(struct rf_member_table *table)
{
    for (size_t i = 0; i < table->groups_count; i++) {
        const struct rf_group_block *committed = table->groups[i]->committed;
        if (committed != NULL && committed->shared != NULL) {
            rf_ring_trim(committed->shared->ring);
        }
    }
}
