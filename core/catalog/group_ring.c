/* SPDX-License-Identifier: MIT
 *
 * group_ring.c - the ring of a group, and the member in each of its slots.
 *
 * A build and a patch take the same steps: compare the group with an earlier version, make the
 * ring, and write the slots that changed. For a build, those are all slots.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/grow.h"
#include "core/base/scope.h"
#include "core/base/text.h"
#include "core/catalog/private.h"
#include "core/ring/arcs.h"
#include "core/ring/build.h"

/* the value in `in_ring` of a member without points */
constexpr int NO_SLOT = RF_RING_SLOTS_MAX + 1;
constexpr int TREE_ITEM_SIZE = 36; /* bytes, in half-full nodes */

struct rf_shared_ring {
    struct rf_ring *ring;
    size_t refs;
};

/* One page of slots. `count` pre-encoded owners follow it. */
struct page {
    alignas(64) const struct rf_member *members[RF_GROUP_PAGE_SLOTS];
    size_t refs;
    size_t count;
    uint64_t serial; /* see rf_group_page_serial */
};

static struct page *page_at(const struct rf_group_ring *ring, size_t number)
{
    return (void *)ring->slots[number];
}

static size_t page_size(size_t count)
{
    return sizeof(struct page) + count * sizeof(struct rf_wire_owner_short);
}

static void set_page(struct rf_group_ring *ring, size_t number, struct page *page)
{
    static struct rf_wire_owner_short absent[RF_GROUP_PAGE_SLOTS]; /* never written */
    ring->slots[number] = page->members;
    ring->owners[number] = page->count > 0 ? (const void *)(page + 1) : absent;
}

static void release_page(struct page *page)
{
    if (page != nullptr && --page->refs == 0) {
        rf_poison(page, page_size(page->count));
        free(page);
    }
}

static void release_shared(struct rf_shared_ring *shared)
{
    if (shared != nullptr && --shared->refs == 0) {
        rf_ring_free(shared->ring);
        free(shared);
    }
}

void rf_group_ring_release(struct rf_group_ring *ring)
{
    if (ring == nullptr || --ring->refs > 0) {
        return;
    }
    for (size_t i = 0; i < ring->pages_count; i++) {
        release_page(page_at(ring, i));
    }
    rf_tree_release(ring->in_ring, nullptr);
    release_shared(ring->shared);
    free(ring);
}

/* ---- what changes ---- */

/* A member whose slot must be written, or freed. */
struct edit {
    const struct rf_member *member; /* NULL: it has left the ring */
    uint32_t points;
    uint32_t value; /* in `in_ring`: first the old one, then the new one */
    bool is_added;  /* it needs a new slot */
};

struct update {
    const struct rf_group *group;
    const struct rf_group_ring *old; /* NULL: a build */
    bool with_table;
    struct rf_tree *in_ring;
    struct edit *edits;
    size_t edits_count;
    size_t edits_capacity;
    uint16_t *removed_slots;
    size_t removed_count;
    struct rf_group_patch *patch; /* NULL unless a table is patched */
};

static bool add_edit(struct update *update, struct edit edit)
{
    if (!RF_GROW(update->edits, update->edits_count, update->edits_capacity)) {
        return false;
    }
    update->edits[update->edits_count++] = edit;
    return true;
}

/* Whether the member in an old slot has these points already. */
static bool has_points(const struct update *update, struct edit edit)
{
    if (update->old == nullptr || edit.value == NO_SLOT) {
        return edit.points == 0;
    }
    const struct rf_ring_member *old =
        rf_ring_member(update->old->ring, (uint16_t)(edit.value - 1));
    return edit.member != nullptr && old->replicas == edit.points &&
           rf_text_is_equal(old->hash_key, edit.member->hash_key) &&
           rf_text_is_equal(old->disabled_points, edit.member->disabled_points) &&
           rf_text_is_equal(old->pins, edit.member->pins);
}

static struct rf_weighted_member weighted(const struct rf_member *member)
{
    return (struct rf_weighted_member){
        .id = member->id, .hash_key = member->hash_key, .weight = member->weight};
}

static bool counts_all(const struct update *update)
{
    return update->old == nullptr || rf_placement_counts_by_group(update->group->spec.placement);
}

/* Applies the difference of two member lists to `in_ring`. Returns false if out of memory. */
static bool compare_members(struct update *update, const struct rf_tree *before)
{
    const struct rf_placement_spec spec = update->group->spec;
    const bool counts_later = counts_all(update);
    struct rf_tree_diff diff = rf_tree_compare(before, update->group->members);
    bool is_ok = true;
    while (is_ok && rf_tree_diff_next(&diff)) {
        const struct rf_member *old = diff.before;
        const struct rf_member *member = diff.after;
        uint64_t value = NO_SLOT;
        const bool was_in = old != nullptr && rf_tree_find(update->in_ring, rf_slice_text(old->id),
                                                           &value) != nullptr;
        if (member != nullptr && rf_member_is_in_ring(member)) {
            const struct rf_weighted_member alone = weighted(member);
            struct edit edit = {.member = member, .value = (uint32_t)value};
            is_ok = rf_tree_put(&update->in_ring, nullptr, member, value) == 0 &&
                    (counts_later ||
                     (rf_placement_spec_count_points(spec, &alone, 1, &edit.points, nullptr) == 0 &&
                      add_edit(update, edit)));
        } else if (was_in) {
            is_ok = rf_tree_remove(&update->in_ring, nullptr, old->id) == 0 &&
                    (update->old == nullptr ||
                     add_edit(update, (struct edit){.value = (uint32_t)value}));
        }
    }
    return is_ok;
}

/*
 * For a build, and for placements in which one member changes the points of all. Returns false if
 * out of memory.
 */
static bool count_all(struct update *update)
{
    const size_t count = rf_tree_count(update->in_ring);
    RF_AUTO_FREE struct rf_weighted_member *members = calloc(count + 1, sizeof(members[0]));
    RF_AUTO_FREE uint32_t *points = calloc(count + 1, sizeof(points[0]));
    if (members == nullptr || points == nullptr) {
        return false;
    }
    struct rf_tree_cursor cursor = rf_tree_select(update->in_ring, rf_slice("", 0), 0);
    for (size_t i = 0; i < count; i++) {
        members[i] = weighted(rf_tree_next(&cursor));
    }
    if (rf_placement_spec_count_points(update->group->spec, members, count, points, nullptr) != 0) {
        return false;
    }
    cursor = rf_tree_select(update->in_ring, rf_slice("", 0), 0);
    for (size_t i = 0; i < count; i++) {
        struct edit edit = {.member = rf_tree_next(&cursor), .points = points[i]};
        edit.value = update->old != nullptr ? (uint32_t)cursor.value : NO_SLOT;
        const size_t slot = edit.value - 1;
        if (update->old == nullptr || !has_points(update, edit) ||
            (edit.value != NO_SLOT &&
             update->old->slots[slot / RF_GROUP_PAGE_SLOTS][slot % RF_GROUP_PAGE_SLOTS] !=
                 edit.member)) {
            if (!add_edit(update, edit)) {
                return false;
            }
        }
    }
    return true;
}

/* ---- the ring ---- */

/* Sorts the edits into removed slots and added members. Returns the number of the latter. */
static size_t classify(struct update *update, struct rf_ring_member *ret_added)
{
    size_t added_count = 0;
    for (size_t i = 0; i < update->edits_count; i++) {
        struct edit *edit = &update->edits[i];
        if (has_points(update, *edit)) {
            continue;
        }
        if (edit->value != NO_SLOT) {
            update->removed_slots[update->removed_count++] = (uint16_t)(edit->value - 1);
        }
        edit->value = NO_SLOT;
        edit->is_added = edit->points > 0;
        if (edit->is_added) {
            const struct rf_member *member = edit->member;
            ret_added[added_count++] = (struct rf_ring_member){
                member->id, edit->points, member->hash_key, member->disabled_points, member->pins};
        }
    }
    return added_count;
}

/* Returns a reference in *ret_shared. Errors: -EAGAIN, -ENOMEM. */
static int change_ring(const struct update *update, const struct rf_ring_member *added,
                       size_t added_count, uint16_t *ret_slots, struct rf_shared_ring **ret_shared)
{
    const struct rf_group_ring *old = update->old;
    if (old != nullptr && update->removed_count + added_count == 0 &&
        rf_ring_has_table(old->ring) == update->with_table &&
        !(rf_ring_has_overlay(old->ring) && rf_ring_can_patch(old->ring))) {
        old->shared->refs++;
        *ret_shared = old->shared;
        return 0;
    }
    struct rf_shared_ring *shared = malloc(sizeof(*shared));
    if (shared == nullptr) {
        return -ENOMEM;
    }
    *shared = (struct rf_shared_ring){.refs = 1};
    for (size_t i = 0; i < added_count; i++) {
        ret_slots[i] = (uint16_t)i; /* as a build assigns them */
    }
    const struct rf_ring_change change = {update->removed_slots, update->removed_count, added,
                                          added_count, ret_slots};
    const int code =
        !update->with_table
            ? rf_ring_derive(old != nullptr ? old->ring : nullptr, &change, &shared->ring, nullptr)
        : old == nullptr ? rf_ring_build(update->group->spec.placement, added, added_count,
                                         &shared->ring, nullptr)
                         : rf_ring_patch_begin(old->ring, &change, &shared->ring, nullptr);
    if (code < 0) {
        free(shared);
        return code;
    }
    if (update->patch != nullptr) {
        update->patch->change = change;
        update->patch->change.added = nullptr; /* it is freed before the patch runs */
    }
    *ret_shared = shared;
    return 0;
}

/* Also gives the edits their new slots. */
static int make_ring(struct update *update, struct rf_shared_ring **ret_shared)
{
    const size_t count = update->edits_count + 1;
    RF_AUTO_FREE struct rf_ring_member *added = calloc(count, sizeof(added[0]));
    update->removed_slots = calloc(2 * count, sizeof(uint16_t));
    if (added == nullptr || update->removed_slots == nullptr) {
        return -ENOMEM;
    }
    uint16_t *slots = update->removed_slots + count;
    const int code = change_ring(update, added, classify(update, added), slots, ret_shared);
    for (size_t i = 0; code == 0 && i < update->edits_count; i++) {
        if (update->edits[i].is_added) {
            update->edits[i].value = *slots++ + 1U;
        }
    }
    return code;
}

/* ---- the slots ---- */

/* Gives the ring a page of its own, with all slots that it needs. NULL: out of memory. */
static struct page *unshare_page(struct rf_group_ring *ring, size_t number)
{
    const size_t left = rf_ring_slots_count(ring->ring) - number * RF_GROUP_PAGE_SLOTS;
    const size_t count = ring->has_encoded_owners ? MIN(left, RF_GROUP_PAGE_SLOTS) : 0;
    struct page *old = page_at(ring, number);
    if (old != nullptr && old->refs == 1) {
        return old;
    }
    struct page *page = aligned_alloc(alignof(struct page), page_size(count));
    if (page == nullptr) {
        return nullptr;
    }
    *page = (struct page){.refs = 1, .count = count};
    if (old != nullptr) {
        struct rf_wire_owner_short *owners = (void *)(page + 1);
        const size_t kept_count = MIN(old->count, count);
        page->serial = old->serial;
        memcpy(page->members, old->members, sizeof(page->members));
        memcpy(owners, ring->owners[number], kept_count * sizeof(owners[0]));
        release_page(old);
    }
    set_page(ring, number, page);
    return page;
}

static bool has_same_weight_and_meta(const struct rf_member *a, const struct rf_member *b)
{
    return a != nullptr && b != nullptr && a->weight == b->weight &&
           rf_text_is_equal(a->meta, b->meta);
}

/* `member` is NULL for a free slot. Returns false if out of memory. */
static bool write_slot(struct rf_group_ring *ring, size_t slot, const struct rf_member *member)
{
    if (slot / RF_GROUP_PAGE_SLOTS >= ring->pages_count) { /* the ring has become shorter */
        return true;
    }
    struct page *page = unshare_page(ring, slot / RF_GROUP_PAGE_SLOTS);
    if (page == nullptr) {
        return false;
    }
    const size_t at = slot % RF_GROUP_PAGE_SLOTS;
    struct rf_wire_owner_short *owners = (void *)(page + 1);
    if (!has_same_weight_and_meta(page->members[at], member)) {
        static _Atomic(uint64_t) last_serial;
        page->serial = atomic_fetch_add(&last_serial, 1) + 1;
    }
    page->members[at] = member;
    if (member != nullptr && page->count > 0) {
        rf_wire_owner_short_init(&owners[at], member->id, member->addr);
    }
    return true;
}

static bool write_slots(struct rf_group_ring *ring, const struct update *update)
{
    bool is_ok = true;
    for (size_t i = 0; is_ok && i < update->removed_count; i++) {
        is_ok = write_slot(ring, update->removed_slots[i], nullptr);
    }
    for (size_t i = 0; is_ok && i < update->edits_count; i++) {
        const struct edit *edit = &update->edits[i];
        if (edit->member != nullptr) {
            is_ok = rf_tree_put(&ring->in_ring, nullptr, edit->member, edit->value) == 0 &&
                    (edit->value == NO_SLOT || write_slot(ring, edit->value - 1, edit->member));
        }
    }
    return is_ok;
}

/* Takes over `shared` and update->in_ring. Returns NULL if out of memory. */
static struct rf_group_ring *assemble(struct update *update, struct rf_shared_ring *shared)
{
    const size_t slots_count = rf_ring_slots_count(shared->ring);
    const size_t count = (slots_count + RF_GROUP_PAGE_SLOTS - 1) / RF_GROUP_PAGE_SLOTS;
    struct rf_group_ring *ring = calloc(1, sizeof(*ring) + 2 * count * sizeof(void *));
    if (ring == nullptr) {
        release_shared(shared);
        return nullptr;
    }
    const bool has_encoded_owners = !rf_group_block_of(update->group)->omits_owners;
    void **pointers = (void *)(ring + 1);
    *ring = (struct rf_group_ring){
        .refs = 1,
        .size = rf_ring_size(shared->ring) + count * page_size(0) +
                (has_encoded_owners ? slots_count : 0) * sizeof(struct rf_wire_owner_short) +
                rf_tree_count(update->in_ring) * TREE_ITEM_SIZE,
        .shared = shared,
        .ring = shared->ring,
        .in_ring = update->in_ring,
        .pages_count = count,
        .owners = (void *)pointers,
        .slots = (void *)(pointers + count),
        .has_encoded_owners = has_encoded_owners,
    };
    update->in_ring = nullptr;
    for (size_t i = 0; update->old != nullptr && i < count && i < update->old->pages_count; i++) {
        page_at(update->old, i)->refs++;
        set_page(ring, i, page_at(update->old, i));
    }
    if (!write_slots(ring, update)) {
        rf_group_ring_release(ring);
        return nullptr;
    }
    return ring;
}

enum method { BUILD_TABLE, PATCH_TABLE, NO_TABLE };

/* `from` may be NULL, except for PATCH_TABLE. Only that method has a `patch`. */
static int derive(const struct rf_group *from, const struct rf_group *group, enum method method,
                  struct rf_group_patch *patch, struct rf_group_ring **ret_ring)
{
    RF_ASSERT(group->in_ring_count > 0);
    struct update update = {.group = group, .with_table = method != NO_TABLE, .patch = patch};
    if (from != nullptr) {
        const struct rf_group_ring *old = rf_group_block_of(from)->ring;
        update.old = method == BUILD_TABLE ? nullptr : old;
        update.in_ring = rf_tree_retain(old->in_ring);
    }
    struct rf_shared_ring *shared = nullptr;
    int code = compare_members(&update, from != nullptr ? from->members : nullptr) &&
                       (!counts_all(&update) || count_all(&update))
                   ? make_ring(&update, &shared)
                   : -ENOMEM;
    if (code == 0) {
        *ret_ring = assemble(&update, shared);
        code = *ret_ring != nullptr ? 0 : -ENOMEM;
    }
    rf_tree_release(update.in_ring, nullptr);
    free(update.edits);
    if (patch != nullptr) {
        patch->slots = update.removed_slots;
    } else {
        free(update.removed_slots);
    }
    return code;
}

int rf_group_ring_build(const struct rf_group *from, const struct rf_group *group,
                        struct rf_group_ring **ret_ring)
{
    return derive(from, group, BUILD_TABLE, nullptr, ret_ring);
}

struct rf_group_patch rf_group_patch_begin(const struct rf_group *from,
                                           const struct rf_group *group)
{
    if (from->spec.placement != group->spec.placement) {
        return (struct rf_group_patch){.code = -EAGAIN};
    }
    struct rf_group_patch patch = {.old = from->ring};
    patch.code = derive(from, group, PATCH_TABLE, &patch, &patch.ring);
    if (patch.code == 0 && patch.ring->ring != patch.old) {
        patch.code = -EINPROGRESS;
        patch.work = rf_ring_patch_work(patch.old, &patch.change, patch.ring->ring);
    }
    return patch;
}

void rf_group_patch_run(struct rf_group_patch *patch)
{
    if (patch->code == -EINPROGRESS) {
        patch->code = rf_ring_patch_finish(patch->old, &patch->change, patch->ring->ring, nullptr);
    }
}

bool rf_group_patch_step(struct rf_group_patch *patch, size_t work_max)
{
    if (patch->code != -EINPROGRESS) {
        return true;
    }
    if (patch->patcher == nullptr) {
        patch->patcher = rf_ring_patcher_new(patch->old, &patch->change, patch->ring->ring);
    }
    patch->code = patch->patcher != nullptr
                      ? rf_ring_patcher_step(patch->patcher, work_max, nullptr)
                      : -ENOMEM;
    return patch->code != -EINPROGRESS;
}

int rf_group_patch_end(struct rf_group_patch *patch, struct rf_group_ring **ret_ring)
{
    rf_ring_patcher_free(patch->patcher);
    free(patch->slots);
    if (patch->code < 0) {
        rf_group_ring_release(patch->ring);
        return patch->code;
    }
    *ret_ring = patch->ring;
    return 0;
}

int rf_group_ring_derive(const struct rf_group *from, const struct rf_group *group,
                         struct rf_group_ring **ret_ring)
{
    return derive(from, group, NO_TABLE, nullptr, ret_ring);
}

struct rf_group_ring *rf_group_ring_adopt(const struct rf_group *group, struct rf_ring *built)
{
    struct rf_shared_ring *shared = malloc(sizeof(*shared));
    if (shared == nullptr) {
        rf_ring_free(built);
        return nullptr;
    }
    *shared = (struct rf_shared_ring){.ring = built, .refs = 1};
    const struct rf_group_ring *old = rf_group_block_of(group)->ring;
    struct update update = {.group = group, .old = old, .in_ring = rf_tree_retain(old->in_ring)};
    struct rf_group_ring *ring = assemble(&update, shared);
    rf_tree_release(update.in_ring, nullptr);
    return ring;
}

/* ---- for readers ---- */

uint64_t rf_group_page_serial(const struct rf_group *group, size_t number)
{
    return page_at(rf_group_block_of(group)->ring, number)->serial;
}

bool rf_group_find_slot(const struct rf_group *group, const char *id, uint16_t *ret_slot)
{
    uint64_t value = NO_SLOT;
    if (group->ring != nullptr) {
        (void)rf_tree_find(rf_group_block_of(group)->ring->in_ring, rf_slice_text(id), &value);
    }
    *ret_slot = (uint16_t)(value - 1);
    return value != NO_SLOT;
}

static float share_of(const struct rf_ring *ring, uint16_t slot)
{
    return rf_ring_has_shares(ring) ? (float)rf_ring_share(ring, slot) / (float)RF_RING_POSITIONS
                                    : 0;
}

float rf_group_share(const struct rf_group *group, const struct rf_member *member)
{
    uint16_t slot;
    return rf_group_find_slot(group, member->id, &slot) ? share_of(group->ring, slot) : 0;
}

float rf_group_share_max(const struct rf_group *group)
{
    float most = 0;
    for (size_t slot = 0; group->ring != nullptr && slot < rf_ring_slots_count(group->ring);
         slot++) {
        const float share = share_of(group->ring, (uint16_t)slot);
        most = MAX(share, most);
    }
    return most;
}
