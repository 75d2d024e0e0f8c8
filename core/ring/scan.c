/* SPDX-License-Identifier: MIT
 *
 * scan.c - computes the offset of every layer in one sector, and selects those in a window.
 *
 * Only the selection has vector forms. The window is a few points wide, so partial layers, disabled
 * points and ties are left to scalar code. If a window is empty, the next one is twice as wide.
 */
#include "core/ring/scan.h"

#include "core/ring/points.h"

#if defined(__x86_64__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

enum {
    MASK_BLOCKS = 64 / RF_RING_LANES, /* their selected layers are the bits of one word */
    LAYERS_PER_WORK = 24,             /* selected in about 5 ns, with AVX2 */
    SCAN_WORK = 4,                    /* the fixed cost of a scan */
};

/* The offsets first..first + span of the sector that has the words `salt`. */
struct window {
    struct rf_v2_words salt;
    uint32_t first, span;
};

/* ---- the forms: each returns a bit for every layer of the block that is in the window ---- */

typedef unsigned select_fn(const struct rf_ring_words *block, struct window window);

#define IS_IN(window, lows, highs)                                                     \
    (((lows) + (window).salt.low) * ((highs) + (window).salt.high) - (window).first <= \
     (window).span)

static inline unsigned select_scalar(const struct rf_ring_words *block, struct window window)
{
    unsigned mask = 0;
    for (unsigned i = 0; i < RF_RING_LANES; i++) {
        mask |= (unsigned)IS_IN(window, block->lows[i], block->highs[i]) << i;
    }
    return mask;
}

/* SSE2 or NEON. */
static inline unsigned select_128(const struct rf_ring_words *block, struct window window)
{
    typedef uint32_t lanes __attribute__((vector_size(16), may_alias));
    const lanes *words = (const void *)block;
    const lanes bits = ((lanes)IS_IN(window, words[0], words[2]) & (lanes){1, 2, 4, 8}) |
                       ((lanes)IS_IN(window, words[1], words[3]) & (lanes){16, 32, 64, 128});
#if defined(__aarch64__)
    return vaddvq_u32(bits);
#else
    return bits[0] | bits[1] | bits[2] | bits[3];
#endif
}

static inline bool has_point(const struct rf_ring_page *page, struct rf_ring_layer layer,
                             struct rf_v2_words words, uint32_t sector)
{
    if (layer.points_count == RF_V2_SECTORS) {
        return true;
    }
    if (layer.points_count < RF_RING_FIRST_MASK) {
        return rf_v2_rank(words, sector) < layer.points_count;
    }
    const struct rf_ring_mask *mask = &page->masks[layer.points_count - RF_RING_FIRST_MASK];
    return (mask->bits[sector / 64] >> sector % 64 & 1) != 0;
}

__attribute__((always_inline)) static inline size_t scan_with(select_fn *select,
                                                              const struct rf_ring *ring,
                                                              uint64_t first, uint64_t last,
                                                              rf_ring_visit_fn *visit, void *user)
{
    const uint32_t sector = (uint32_t)(first >> RF_V2_SECTOR_SHIFT);
    const uint32_t offset = (uint32_t)(first >> RF_V2_OFFSET_SHIFT);
    const struct window window = {rf_v2_words(0, sector), offset,
                                  (uint32_t)(last >> RF_V2_OFFSET_SHIFT) - offset};
    size_t work = SCAN_WORK + ring->layers_count / LAYERS_PER_WORK;
    for (size_t p = 0; p < ring->pages_count; p++) {
        const struct rf_ring_page *page = ring->pages[p];
        for (size_t start = 0; start < page->blocks_count; start += MASK_BLOCKS) {
            uint64_t mask = 0;
#pragma GCC unroll 8
            for (size_t i = 0; i < MASK_BLOCKS; i++) {
                if (start + i < page->blocks_count) {
                    mask |= (uint64_t)select(&page->blocks[start + i], window) << i * RF_RING_LANES;
                }
            }
            for (; mask != 0; mask &= mask - 1, work++) {
                const size_t at = start * RF_RING_LANES + (size_t)__builtin_ctzll(mask);
                const struct rf_ring_words *block = &page->blocks[at / RF_RING_LANES];
                const struct rf_v2_words words = {block->lows[at % RF_RING_LANES],
                                                  block->highs[at % RF_RING_LANES]};
                const struct rf_ring_layer layer = page->layers[at];
                if (has_point(page, layer, words, sector)) {
                    visit(user, (struct rf_ring_point){.hash = rf_v2_position(words, sector),
                                                       .slot = layer.slot});
                }
            }
        }
    }
    return work;
}

#if defined(__x86_64__)
__attribute__((target("avx2"))) static inline unsigned
select_avx2(const struct rf_ring_words *block, struct window window)
{
    typedef uint32_t lanes __attribute__((vector_size(32), may_alias));
    const lanes *words = (const void *)block;
    return (unsigned)_mm256_movemask_ps((__m256)IS_IN(window, words[0], words[1]));
}

__attribute__((target("avx2"), hot)) static size_t scan_avx2(const struct rf_ring *ring,
                                                             uint64_t first, uint64_t last,
                                                             rf_ring_visit_fn *visit, void *user)
{
    return scan_with(select_avx2, ring, first, last, visit, user);
}
#endif

size_t rf_ring_scan(const struct rf_ring *ring, uint64_t first, uint64_t last,
                    rf_ring_visit_fn *visit, void *user)
{
#if defined(__x86_64__)
    if (RF_LIKELY(ring->form == RF_RING_AVX2)) {
        return scan_avx2(ring, first, last, visit, user);
    }
#endif
    return ring->form == RF_RING_SCALAR
               ? 4 * scan_with(select_scalar, ring, first, last, visit, user)
               : 2 * scan_with(select_128, ring, first, last, visit, user);
}

/* ---- the nearest point ---- */

struct nearest {
    const struct rf_ring *ring;
    struct rf_ring_point point; /* no point has the position 0 */
};

static void keep_first(void *user, struct rf_ring_point point)
{
    struct nearest *nearest = user;
    if (nearest->point.hash == 0 ||
        rf_ring_point_compare(nearest->ring, &point, &nearest->point) < 0) {
        nearest->point = point;
    }
}

/* `part` is the ring, or a copy with only some of its pages. */
static inline struct rf_ring_point next_in(const struct rf_ring *ring, const struct rf_ring *part,
                                           uint64_t hash)
{
    struct nearest nearest = {.ring = ring};
    for (size_t count = 1; nearest.point.hash == 0; count = rf_ring_scan_widen(ring, count)) {
        const uint64_t last = rf_ring_scan_end(ring, hash, count);
        (void)rf_ring_scan(part, hash, last, keep_first, &nearest);
        hash = last + 1;
    }
    return nearest.point;
}

__attribute__((hot, noinline)) struct rf_ring_point rf_ring_scan_next(const struct rf_ring *ring,
                                                                      uint64_t hash)
{
    return next_in(ring, ring, hash);
}

void rf_ring_confirm_owners(const struct rf_ring *ring, uint64_t digests[RF_RING_PAGES_MAX],
                            const uint64_t *hashes, const uint16_t *slots, bool *is_known,
                            size_t count)
{
    struct rf_ring_page *pages[1 + RF_RING_PAGES_MAX]; /* the owner's, then the changed ones */
    struct rf_ring part = {.form = ring->form, .pages = pages, .pages_count = 1};
    bool is_same[RF_RING_PAGES_MAX];
    const uint64_t pins_digest = ring->pins != NULL ? ring->pins->digest : 0; /* changes all */
    for (size_t p = 0; p < RF_RING_PAGES_MAX; p++) {
        const uint64_t digest = p < ring->pages_count ? ring->pages[p]->digest + pins_digest : 0;
        is_same[p] = digest != 0 && digest == digests[p];
        digests[p] = digest;
        if (digest != 0 && !is_same[p]) {
            pages[part.pages_count++] = ring->pages[p];
            part.layers_count += ring->pages[p]->blocks_count * RF_RING_LANES;
        }
    }
    const bool is_cheap = part.layers_count <= ring->layers_count / 16;
    for (size_t i = 0; i < count; i++) {
        is_known[i] &= is_cheap && is_same[slots[i] / RF_RING_PAGE_SLOTS];
        uint16_t pinned;
        if (is_known[i] && !rf_ring_find_pin(ring, hashes[i], &pinned)) {
            pages[0] = ring->pages[slots[i] / RF_RING_PAGE_SLOTS];
            is_known[i] = next_in(ring, &part, hashes[i]).slot == slots[i];
        }
    }
}

static void keep_last(void *user, struct rf_ring_point point)
{
    uint64_t *position = user;
    *position = point.hash > *position ? point.hash : *position;
}

uint64_t rf_ring_scan_previous(const struct rf_ring *ring, uint64_t hash)
{
    uint64_t position = 0;
    for (size_t count = 1; position == 0; count = rf_ring_scan_widen(ring, count)) {
        const uint64_t last = (hash >> RF_V2_OFFSET_SHIFT << RF_V2_OFFSET_SHIFT) - 1;
        const uint64_t span = rf_ring_scan_span(ring, count);
        hash = span < (last & RF_V2_SECTOR_SPAN) ? last - span : last & ~RF_V2_SECTOR_SPAN;
        (void)rf_ring_scan(ring, hash, last, keep_last, &position);
    }
    return position;
}

/* ---- costs ---- */

size_t rf_ring_scan_work(const struct rf_ring *ring)
{
    /* Very light members leave sectors empty, and most of their selected layers have no point. */
    const size_t sectors_count = 1 + (size_t)(ring->mean_gap >> RF_V2_SECTOR_SHIFT);
    const size_t selected_count = 3 * ring->layers_count * RF_V2_SECTORS / ring->points_count;
    return sectors_count * (SCAN_WORK + ring->layers_count / LAYERS_PER_WORK) + selected_count;
}

uint64_t rf_ring_break_even(const struct rf_ring *ring)
{
    enum { BUILD_WORK_PER_POINT = 5, LOOKUPS_MIN = 8192 /* fewer are too few to sample */ };
    const uint64_t count = BUILD_WORK_PER_POINT * ring->points_count / rf_ring_scan_work(ring);
    return count > LOOKUPS_MIN ? count : LOOKUPS_MIN;
}
