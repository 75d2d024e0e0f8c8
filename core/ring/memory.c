/* SPDX-License-Identifier: MIT
 *
 * memory.c - allocation of a ring's versions, and of the member pages and lines that they share.
 */
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/ring/private.h"
#include "core/sync/publish.h"
#include "core/value/member.h"
#include "core/value/pins.h"

/* on x86-64 and AArch64; elsewhere only an alignment */
constexpr int HUGE_PAGE_SIZE = 2 * 1024 * 1024;
/* a system call is cheap beside building such a ring */
constexpr int DISCARD_SIZE_MIN = 256 * 1024;
/* A block has one spare overflow entry for this many lines: 0.2 bytes per point. They last
 * until each line has been rewritten about twice. */
constexpr int LINES_PER_SPARE_ENTRY = 4;

static_assert(RF_RING_SLOTS_MAX / RF_RING_PAGE_SLOTS < RF_RING_PAGES_MAX, "all slots have a page");
static_assert(RF_RING_PAGE_SLOTS == 64, "a page's slots are the bits of a word");
static_assert(sizeof(struct rf_ring_block) <= RF_RING_LINE_SIZE, "the lines start there");

static const struct rf_ring_line ambiguous; /* its first residue equals that of every key, 0 */

/* ---- layers ---- */

/* Allocates uninitialized cache lines for at least `size` bytes. Returns NULL if out of memory. */
static void *allocate_lines(size_t size)
{
    return aligned_alloc(RF_RING_LINE_SIZE, roundup(size, RF_RING_LINE_SIZE));
}

static void set_layer(struct rf_ring_layers *layers, size_t at, struct rf_v2_words words,
                      uint32_t tag)
{
    layers->lows[at] = words.low;
    rf_ring_highs(layers)[at] = words.high;
    rf_ring_tags(layers)[at] = tag;
}

/* Completes `layers`, whose count is set, and writes the padding of its arrays. */
static void init_layers(struct rf_ring_layers *layers, void *arrays, size_t points_count)
{
    layers->lows = arrays;
    layers->mean_gap = UINT64_MAX / points_count;
    layers->has_gaps = points_count != (size_t)layers->count * RF_V2_SECTORS;
    layers->needs_tags = true;
    for (size_t at = layers->count; at < rf_ring_layers_stride(layers); at++) {
        set_layer(layers, at, (struct rf_v2_words){}, 0);
    }
}

/* The mean cost of rf_ring_scan_owner, in units of about 5 ns. */
static uint32_t scan_work_of(const struct rf_ring_layers *layers, size_t points_count)
{
    if (!layers->has_gaps) {
        return RF_RING_SCAN_WORK + layers->count / RF_RING_MINIMUM_LAYERS_PER_WORK;
    }
    /* Very light members leave sectors empty, and most of their selected layers have no point. */
    const uint32_t sectors_count = 1 + (uint32_t)(layers->mean_gap >> RF_V2_SECTOR_SHIFT);
    const uint32_t selected_count = (uint32_t)(3 * layers->count * RF_V2_SECTORS / points_count);
    return sectors_count * (RF_RING_SCAN_WORK + layers->count / RF_RING_LAYERS_PER_WORK) +
           selected_count;
}

static void copy_layers(struct rf_ring_layers *to, size_t to_at, const struct rf_ring_layers *from,
                        size_t from_at, size_t count)
{
    const size_t size = count * sizeof(uint32_t);
    memcpy(to->lows + to_at, from->lows + from_at, size);
    memcpy(rf_ring_highs(to) + to_at, rf_ring_highs(from) + from_at, size);
    memcpy(rf_ring_tags(to) + to_at, rf_ring_tags(from) + from_at, size);
}

/* ---- pages ---- */

static uint32_t layers_of(enum rf_placement placement, const struct rf_ring_member *member)
{
    return placement == RF_PLACEMENT_V2 ? rf_v2_layers_count(member->replicas) : 0;
}

/* The member's first layers get masks, up to the last one that its set reaches. */
static uint32_t masks_of(const struct rf_ring_member *member)
{
    const uint32_t reach = 4 * (uint32_t)rf_slice_text(member->disabled_points).size;
    return rf_v2_layers_count(MIN(reach, member->replicas));
}

static void write_mask(struct rf_ring_mask *mask, const struct rf_ring_slot *slot, uint32_t layer)
{
    const struct rf_slice disabled = rf_slice_text(slot->member.disabled_points);
    const struct rf_v2_words words = rf_v2_words(slot->seed, layer);
    for (uint32_t sector = 0; sector < RF_V2_SECTORS; sector++) {
        const uint32_t number = layer * RF_V2_SECTORS + rf_v2_rank(words, sector);
        const bool has_point = number < slot->member.replicas && !rf_disabled_has(disabled, number);
        mask->bits[sector / 64] |= (uint64_t)has_point << sector % 64;
    }
}

/* Writes the layers of a new page from the index `first` on, and the page's masks and digest. */
static void write_layers(struct rf_ring_layers *layers, size_t first, struct rf_ring_page *page,
                         uint32_t first_slot)
{
    size_t at = first;
    uint32_t masks_count = 0;
    for (uint32_t i = 0; i < page->slots_count; i++) {
        const struct rf_ring_slot *slot = &page->slots[i];
        const uint32_t masked_count = masks_of(&slot->member);
        for (uint32_t layer = 0; layer * RF_V2_SECTORS < slot->member.replicas; layer++) {
            uint32_t points = MIN(slot->member.replicas - layer * RF_V2_SECTORS, RF_V2_SECTORS);
            if (layer < masked_count) {
                write_mask(&page->masks[masks_count], slot, layer);
                points = RF_RING_FIRST_MASK + masks_count;
                masks_count++;
            }
            set_layer(layers, at, rf_v2_words(slot->seed, layer),
                      points << RF_RING_TAG_SHIFT | (first_slot + i));
            at++;
        }
    }
    const size_t size = page->layers_count * sizeof(uint32_t);
    const uint64_t digests[] = {XXH3_64bits(layers->lows + first, size),
                                XXH3_64bits(rf_ring_highs(layers) + first, size),
                                XXH3_64bits(rf_ring_tags(layers) + first, size),
                                XXH3_64bits(page->masks, masks_count * sizeof(page->masks[0]))};
    page->digest = XXH3_64bits(digests, sizeof(digests));
}

/* Copies members[0..count), whose free slots are zeroed. Returns NULL if out of memory. */
static struct rf_ring_page *page_new(enum rf_placement placement,
                                     const struct rf_ring_member *members, size_t count)
{
    size_t size = sizeof(struct rf_ring_page) + count * sizeof(struct rf_ring_slot);
    size_t layers_count = 0;
    size_t masks_count = 0;
    for (size_t i = 0; i < count; i++) {
        size += rf_text_size(members[i].id) + rf_text_size(members[i].hash_key) +
                rf_text_size(members[i].disabled_points) + rf_text_size(members[i].pins);
        masks_count += masks_of(&members[i]);
        layers_count += layers_of(placement, &members[i]);
    }
    size += masks_count * sizeof(struct rf_ring_mask);
    struct rf_ring_page *page = calloc(1, size);
    if (page == nullptr) {
        return nullptr;
    }
    *page = (struct rf_ring_page){.refs = 1,
                                  .size = (uint32_t)size,
                                  .slots_count = (uint16_t)count,
                                  .layers_count = layers_count};
    page->slots = (void *)&page->masks[masks_count];
    char *texts = (char *)&page->slots[count];
    for (size_t i = 0; i < count; i++) {
        struct rf_ring_slot *slot = &page->slots[i];
        *slot = (struct rf_ring_slot){.member.replicas = members[i].replicas};
        if (members[i].id != nullptr) {
            slot->member.id = rf_text_put(&texts, members[i].id);
            slot->member.hash_key = rf_text_put(&texts, members[i].hash_key);
            slot->member.disabled_points = rf_text_put(&texts, members[i].disabled_points);
            slot->member.pins = rf_text_put(&texts, members[i].pins);
            page->pins_count += rf_pins_count(members[i].pins);
            const char *text = rf_ring_member_hash_key(&members[i]);
            slot->seed = XXH3_64bits(text, strlen(text));
            page->members_count++;
        }
    }
    return page;
}

const struct rf_ring_member *rf_ring_member(const struct rf_ring *ring, uint16_t slot)
{
    if (slot >= ring->slots_count ||
        slot % RF_RING_PAGE_SLOTS >= ring->pages[slot / RF_RING_PAGE_SLOTS]->slots_count) {
        return nullptr;
    }
    const struct rf_ring_member *member = &rf_ring_slot(ring, slot)->member;
    return member->id != nullptr ? member : nullptr;
}

/* The state of rf_ring_new. */
struct plan {
    enum rf_placement placement;
    const struct rf_ring_change *change;
    uint64_t is_removed[RF_RING_PAGES_MAX]; /* a bit for each slot */
    size_t added_at;                        /* the first added member that has no slot yet */
};

/*
 * Applies the change to the page with this number; `old` may be NULL. Added members take the lowest
 * free slots. Returns NULL if out of memory.
 */
static struct rf_ring_page *next_page(struct plan *plan, struct rf_ring_page *old, size_t number)
{
    const struct rf_ring_change *change = plan->change;
    if (old != nullptr && plan->is_removed[number] == 0 &&
        (plan->added_at == change->added_count || old->members_count == RF_RING_PAGE_SLOTS)) {
        old->refs++;
        return old;
    }
    struct rf_ring_member members[RF_RING_PAGE_SLOTS] = {};
    size_t count = 0;
    for (size_t i = 0; i < RF_RING_PAGE_SLOTS; i++) {
        if (old != nullptr && i < old->slots_count && (plan->is_removed[number] >> i & 1) == 0) {
            members[i] = old->slots[i].member;
        }
        if (members[i].id == nullptr && plan->added_at < change->added_count) {
            if (change->added_slots != nullptr) {
                change->added_slots[plan->added_at] = (uint16_t)(number * RF_RING_PAGE_SLOTS + i);
            }
            members[i] = change->added[plan->added_at++];
        }
        count = members[i].id != nullptr ? i + 1 : count;
    }
    return page_new(plan->placement, members, count);
}

/* ---- versions ---- */

/* Sets the numbers of members, points and layers in `next`. */
static int count_points(const struct rf_ring *previous, const struct rf_ring_change *change,
                        struct rf_ring *next, struct rf_error *err)
{
    const size_t members_count =
        previous->members_count - change->removed_count + change->added_count;
    RF_ASSERT(change->removed_count <= previous->members_count && members_count >= 1);
    if (members_count > RF_RING_SLOTS_MAX) {
        return rf_error_set(err, -ERANGE, "ring of %zu members: allowed are 1..%d", members_count,
                            RF_RING_SLOTS_MAX);
    }
    const enum rf_placement placement = previous->placement;
    const uint32_t replicas_max =
        placement == RF_PLACEMENT_V2 ? rf_v2_points_count(RF_REPLICAS_MAX) : RF_REPLICAS_MAX;
    next->members_count = members_count;
    next->points_count = previous->points_count;
    next->layers.count = previous->layers.count;
    for (size_t i = 0; i < change->removed_count; i++) {
        const struct rf_ring_member *member = rf_ring_member(previous, change->removed_slots[i]);
        RF_ASSERT(member != nullptr);
        next->points_count -= rf_ring_enabled_count(member);
        next->layers.count -= layers_of(placement, member);
    }
    for (size_t i = 0; i < change->added_count; i++) {
        const struct rf_ring_member *member = &change->added[i];
        RF_ASSERT(member->id[0] != '\0');
        RF_ASSERT(placement == RF_PLACEMENT_V2 ||
                  (member->disabled_points == nullptr && member->pins == nullptr));
        if (member->replicas < 1 || member->replicas > replicas_max) {
            return rf_error_set(err, -ERANGE, "member '%s': %u replicas, allowed are 1..%u",
                                member->id, member->replicas, replicas_max);
        }
        next->points_count += rf_ring_enabled_count(member);
        next->layers.count += layers_of(placement, member);
    }
    if (next->layers.count > RF_RING_LAYERS_MAX) {
        return rf_error_set(err, -ERANGE, "ring of %u layers: allowed are 1..%d",
                            next->layers.count, RF_RING_LAYERS_MAX);
    }
    return 0;
}

/* Returns false if out of memory. */
static bool fill_pages(struct rf_ring *ring, const struct rf_ring *previous,
                       const struct rf_ring_change *change)
{
    struct plan plan = {.placement = ring->placement, .change = change};
    for (size_t i = 0; i < change->removed_count; i++) {
        const uint16_t slot = change->removed_slots[i];
        plan.is_removed[slot / RF_RING_PAGE_SLOTS] |= (uint64_t)1 << slot % RF_RING_PAGE_SLOTS;
    }
    for (size_t i = 0, placed_count = 0; placed_count < ring->members_count; i++) {
        struct rf_ring_page *page =
            next_page(&plan, i < previous->pages_count ? previous->pages[i] : nullptr, i);
        if (page == nullptr) {
            return false;
        }
        ring->pages[ring->pages_count++] = page;
        ring->slots_count = i * RF_RING_PAGE_SLOTS + page->slots_count;
        ring->size += page->size;
        placed_count += page->members_count;
    }
    return true;
}

/* Copies the layers of the pages that a v2 ring shares with `previous`, and computes the others. */
static void fill_layers(struct rf_ring *ring, const struct rf_ring *previous)
{
    struct rf_ring_layers *layers = &ring->layers;
    init_layers(layers, ring + 1, ring->points_count);
    size_t at = 0;
    size_t previous_at = 0;
    for (uint32_t i = 0; i < ring->pages_count; i++) {
        struct rf_ring_page *page = ring->pages[i];
        const bool has_previous = i < previous->pages_count;
        if (has_previous && page == previous->pages[i]) {
            copy_layers(layers, at, &previous->layers, previous_at, page->layers_count);
        } else {
            write_layers(layers, at, page, i * RF_RING_PAGE_SLOTS);
        }
        at += page->layers_count;
        previous_at += has_previous ? previous->pages[i]->layers_count : 0;
    }
    layers->needs_tags = layers->has_gaps || layers->count != ring->members_count ||
                         layers->count != ring->slots_count;
    ring->scan_work = scan_work_of(layers, ring->points_count);
}

int rf_ring_derive(const struct rf_ring *ring, const struct rf_ring_change *change,
                   struct rf_ring **ret_ring, struct rf_error *err)
{
    static _Atomic(uint64_t) serial;
    const struct rf_ring empty = {.placement = RF_PLACEMENT_V2, .form = rf_ring_form_best()};
    ring = ring != nullptr ? ring : &empty;
    struct rf_ring head = {.hot_lines = &ambiguous,
                           .form = ring->form,
                           .placement = ring->placement,
                           .position_bits = rf_placement_bits(ring->placement),
                           .serial = ++serial};
    const int code = count_points(ring, change, &head, err);
    if (code < 0) {
        return code;
    }
    RF_ASSERT(head.points_count > 0);
    const size_t slots_max = MAX(head.members_count, ring->slots_count);
    const size_t pages_max = slots_max / RF_RING_PAGE_SLOTS + 1;
    const size_t pages_offset = sizeof(head) + rf_ring_layers_size(&head.layers);
    head.size = pages_offset + pages_max * sizeof(void *);
    struct rf_ring *next = allocate_lines(head.size);
    if (next != nullptr) {
        *next = head;
        next->pages = (void *)((char *)next + pages_offset);
    }
    if (next == nullptr || !fill_pages(next, ring, change) || !rf_ring_add_pins(next)) {
        rf_ring_free(next);
        return rf_ring_fail(head.points_count, err);
    }
    if (next->placement == RF_PLACEMENT_V2) {
        fill_layers(next, ring);
    }
    *ret_ring = next;
    return 0;
}

int rf_ring_new(const struct rf_ring *previous, const struct rf_ring_change *change,
                struct rf_ring **ret_ring, struct rf_error *err)
{
    struct rf_ring *ring = nullptr;
    int code = rf_ring_derive(previous, change, &ring, err);
    if (code < 0) {
        return code;
    }
    const size_t count = MAX(ring->slots_count, previous->slots_count);
    ring->shares = calloc(count + 1, sizeof(ring->shares[0]));
    ring->size += count * sizeof(ring->shares[0]);
    if (ring->shares == nullptr || ring->points_count > RF_RING_POINTS_MAX) {
        code = ring->shares == nullptr
                   ? rf_ring_fail(ring->points_count, err)
                   : rf_error_set(err, -ERANGE, "ring of %zu points: allowed are 1..%d",
                                  ring->points_count, RF_RING_POINTS_MAX);
        rf_ring_free(ring);
        return code;
    }
    if (previous->shares != nullptr) {
        memcpy(ring->shares, previous->shares, previous->slots_count * sizeof(ring->shares[0]));
    }
    *ret_ring = ring;
    return 0;
}

/* ---- subsets ---- */

struct rf_ring_subset *rf_ring_subset_new(const struct rf_ring *ring, struct rf_ring_filter *filter,
                                          size_t *size)
{
    struct rf_ring_layers layers = {};
    size_t points_count = 0;
    for (size_t slot = 0; slot < ring->slots_count; slot++) {
        const struct rf_ring_member *member = rf_ring_member(ring, (uint16_t)slot);
        if (member != nullptr && filter->accepts(filter, (uint16_t)slot)) {
            layers.count += rf_v2_layers_count(member->replicas);
            points_count += rf_ring_enabled_count(member);
        }
    }
    const size_t subset_size = sizeof(struct rf_ring_subset) + rf_ring_layers_size(&layers);
    struct rf_ring_subset *subset = points_count > 0 ? allocate_lines(subset_size) : nullptr;
    if (subset == nullptr) {
        return nullptr;
    }
    init_layers(&layers, subset + 1, points_count);
    for (size_t from = 0, to = 0; to < layers.count; from++) {
        if (filter->accepts(filter, (uint16_t)rf_ring_tags(&ring->layers)[from])) {
            copy_layers(&layers, to, &ring->layers, from, 1);
            to++;
        }
    }
    *subset = (struct rf_ring_subset){layers, scan_work_of(&layers, points_count)};
    *size += subset_size;
    return subset;
}

/* ---- blocks ---- */

static void use_block(struct rf_ring *ring, struct rf_ring_block *block, uint64_t lines_count)
{
    block->refs++;
    ring->block = block;
    ring->lines = (void *)((char *)block + RF_RING_LINE_SIZE);
    ring->cold = (void *)&ring->lines[lines_count];
    ring->overflow = (void *)&ring->cold[lines_count];
    ring->lines_count = lines_count;
    ring->hot_lines = ring->lines;
    ring->hot_lines_count = lines_count;
}

/*
 * Large rings use transparent huge pages if available, which avoids TLB misses in lookups and most
 * page faults in builds.
 */
bool rf_ring_add_block(struct rf_ring *ring, uint64_t lines_count, size_t overflow_count)
{
    const size_t spare_count = lines_count / LINES_PER_SPARE_ENTRY;
    const size_t size = RF_RING_LINE_SIZE +
                        lines_count * (sizeof(struct rf_ring_line) + sizeof(union rf_ring_cold)) +
                        (overflow_count + spare_count) * sizeof(struct rf_ring_entry);
    const bool is_huge = size >= HUGE_PAGE_SIZE;
    struct rf_ring_block *block = nullptr;
    if (posix_memalign((void **)&block, is_huge ? HUGE_PAGE_SIZE : RF_RING_LINE_SIZE, size) != 0) {
        return false;
    }
    if (is_huge) {
        (void)madvise(block, size, MADV_HUGEPAGE); /* only a hint */
    }
    *block = (struct rf_ring_block){.size = size,
                                    .overflow_soft_max = overflow_count + spare_count * 3 / 4,
                                    .overflow_capacity = overflow_count + spare_count};
    use_block(ring, block, lines_count);
    return true;
}

static struct rf_ring_overlay *overlay_new(size_t capacity)
{
    const size_t size = sizeof(struct rf_ring_overlay) +
                        capacity * (sizeof(struct rf_ring_line) + 3 * sizeof(uint32_t) +
                                    sizeof(union rf_ring_cold));
    struct rf_ring_overlay *overlay = nullptr;
    if (posix_memalign((void **)&overlay, RF_RING_LINE_SIZE, size) != 0) {
        return nullptr;
    }
    uint32_t *index = (uint32_t *)(void *)&overlay->lines[capacity];
    *overlay = (struct rf_ring_overlay){.capacity = capacity,
                                        .size = size,
                                        .index = index,
                                        .line_numbers = index + 2 * capacity,
                                        .cold = (void *)(index + 3 * capacity)};
    memset(index, 0, 2 * capacity * sizeof(index[0]));
    return overlay;
}

bool rf_ring_share_block(struct rf_ring *ring, const struct rf_ring *previous, size_t capacity)
{
    use_block(ring, previous->block, previous->lines_count);
    if (capacity == 0) {
        return true;
    }
    ring->hot_lines = &ambiguous;
    ring->hot_lines_count = 0;
    ring->overlay = overlay_new(capacity);
    return ring->overlay != nullptr;
}

/*
 * mimalloc 2.0 keeps freed pages resident while any small object, such as the record of a departed
 * member, remains in their 32 MiB segment.
 */
static void discard_pages(char *block, size_t size)
{
    const size_t page_size = (size_t)sysconf(_SC_PAGESIZE);
    const size_t skipped = (page_size - (uintptr_t)block % page_size) % page_size;
    (void)madvise(block + skipped, (size - skipped) / page_size * page_size,
                  MADV_DONTNEED); /* only a hint */
}

/* Poisoning exposes readers that outlive the grace period. */
void rf_ring_free(struct rf_ring *ring)
{
    if (ring == nullptr) {
        return;
    }
    for (size_t i = 0; i < ring->pages_count; i++) {
        if (--ring->pages[i]->refs == 0) {
            free(ring->pages[i]);
        }
    }
    if (ring->block != nullptr && --ring->block->refs == 0) {
        const size_t size = ring->block->size;
        rf_poison(ring->block, size);
        if (size >= DISCARD_SIZE_MIN) {
            discard_pages((char *)ring->block, size);
        }
        free(ring->block);
    }
    free(ring->overlay);
    free(ring->pins);
    free(ring->shares);
    rf_poison(ring, sizeof(*ring));
    free(ring);
}
