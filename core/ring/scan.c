/* SPDX-License-Identifier: MIT
 *
 * scan.c - computes the offset of every layer in one sector, and selects those in a window.
 *
 * Only the selection has vector forms. The window is a few points wide, so partial layers, disabled
 * points and ties are left to scalar code. If a window is empty, the next one is twice as wide.
 * A lookup of one owner first tries the faster method of minimum.h.
 */
#include "core/ring/scan.h"

#include <sys/param.h>

#include "core/ring/minimum.h"
#include "core/ring/points.h"

#if defined(__x86_64__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

constexpr int MASK_BLOCKS = 64 / RF_RING_LANES; /* their selected layers are the bits of one word */
constexpr int WALK_WORK = 16;                   /* the fixed cost of a filtered walk in a table */

/* The offsets first..first + span of the sector that has the words `salt`. */
struct window {
    struct rf_v2_words salt;
    uint32_t first, span;
};

/* The layers start..end - 1. A scan extends the range to whole blocks of RF_RING_LANES. */
struct range {
    const struct rf_ring_layers *layers;
    uint32_t start, end;
};

static struct range all_of(const struct rf_ring_layers *layers)
{
    return (struct range){layers, 0, layers->count};
}

/* ---- the forms: each returns a bit for every layer of the block that is in the window ---- */

typedef unsigned select_fn(const uint32_t *lows, const uint32_t *highs, struct window window);

#define IS_IN(window, lows, highs)                                                     \
    (((lows) + (window).salt.low) * ((highs) + (window).salt.high) - (window).first <= \
     (window).span)

static inline unsigned select_scalar(const uint32_t *lows, const uint32_t *highs,
                                     struct window window)
{
    unsigned mask = 0;
    for (unsigned i = 0; i < RF_RING_LANES; i++) {
        mask |= (unsigned)IS_IN(window, lows[i], highs[i]) << i;
    }
    return mask;
}

/* SSE2 or NEON. */
static inline unsigned select_128(const uint32_t *lows, const uint32_t *highs, struct window window)
{
    typedef uint32_t lanes __attribute__((vector_size(16), may_alias));
    const lanes *low = (const void *)lows;
    const lanes *high = (const void *)highs;
    const lanes bits = ((lanes)IS_IN(window, low[0], high[0]) & (lanes){1, 2, 4, 8}) |
                       ((lanes)IS_IN(window, low[1], high[1]) & (lanes){16, 32, 64, 128});
#if defined(__aarch64__)
    return vaddvq_u32(bits);
#else
    return bits[0] | bits[1] | bits[2] | bits[3];
#endif
}

static inline bool has_point(const struct rf_ring *ring, uint32_t tag, struct rf_v2_words words,
                             uint32_t sector)
{
    const uint32_t points = tag >> RF_RING_TAG_SHIFT;
    return points < RF_V2_SECTORS ? rf_v2_rank(words, sector) < points
                                  : !rf_ring_is_masked(ring, tag, sector);
}

__attribute__((always_inline)) static inline size_t
scan_with(select_fn *select, const struct rf_ring *ring, struct range range, uint64_t first,
          uint64_t last, rf_ring_visit_fn *visit, void *user)
{
    const uint32_t sector = (uint32_t)(first >> RF_V2_SECTOR_SHIFT);
    const uint32_t offset = (uint32_t)(first >> RF_V2_OFFSET_SHIFT);
    const struct window window = {rf_v2_words(0, sector), offset,
                                  (uint32_t)(last >> RF_V2_OFFSET_SHIFT) - offset};
    const uint32_t *lows = range.layers->lows;
    const uint32_t *highs = rf_ring_highs(range.layers);
    const uint32_t *tags = rf_ring_tags(range.layers);
    size_t work = RF_RING_SCAN_WORK + (range.end - range.start) / RF_RING_LAYERS_PER_WORK;
    for (size_t start = range.start - range.start % RF_RING_LANES; start < range.end;
         start += MASK_BLOCKS * RF_RING_LANES) {
        uint64_t mask = 0;
#pragma GCC unroll 8
        for (size_t i = 0; i < MASK_BLOCKS; i++) {
            const size_t at = start + i * RF_RING_LANES;
            if (at < range.end) {
                mask |= (uint64_t)select(lows + at, highs + at, window) << i * RF_RING_LANES;
            }
        }
        for (; mask != 0; mask &= mask - 1, work++) {
            const size_t at = start + (size_t)__builtin_ctzll(mask);
            const struct rf_v2_words words = {lows[at], highs[at]};
            if (has_point(ring, tags[at], words, sector)) {
                visit(user, (struct rf_ring_point){.hash = rf_v2_position(words, sector),
                                                   .slot = (uint16_t)tags[at]});
            }
        }
    }
    return work;
}

#if defined(__x86_64__)
__attribute__((target("avx2"))) static inline unsigned
select_avx2(const uint32_t *lows, const uint32_t *highs, struct window window)
{
    typedef uint32_t lanes __attribute__((vector_size(32), may_alias));
    const lanes *low = (const void *)lows;
    const lanes *high = (const void *)highs;
    return (unsigned)_mm256_movemask_ps((__m256)IS_IN(window, *low, *high));
}

__attribute__((target("avx2"), hot)) static size_t scan_avx2(const struct rf_ring *ring,
                                                             struct range range, uint64_t first,
                                                             uint64_t last, rf_ring_visit_fn *visit,
                                                             void *user)
{
    return scan_with(select_avx2, ring, range, first, last, visit, user);
}
#endif

static size_t scan_range(const struct rf_ring *ring, struct range range, uint64_t first,
                         uint64_t last, rf_ring_visit_fn *visit, void *user)
{
#if defined(__x86_64__)
    if (RF_LIKELY(ring->form == RF_RING_AVX2)) {
        return scan_avx2(ring, range, first, last, visit, user);
    }
#endif
    return ring->form == RF_RING_SCALAR
               ? 4 * scan_with(select_scalar, ring, range, first, last, visit, user)
               : 2 * scan_with(select_128, ring, range, first, last, visit, user);
}

size_t rf_ring_scan(const struct rf_ring *ring, uint64_t first, uint64_t last,
                    rf_ring_visit_fn *visit, void *user)
{
    return scan_range(ring, all_of(&ring->layers), first, last, visit, user);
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

/* The first point at or after `hash` in some ranges of the same layers, which must have a point. */
static inline struct rf_ring_point next_in(const struct rf_ring *ring, const struct range *ranges,
                                           size_t ranges_count, uint64_t hash)
{
    struct nearest nearest = {.ring = ring};
    for (size_t count = 1; nearest.point.hash == 0; count = rf_ring_scan_widen(ring, count)) {
        const uint64_t last = rf_ring_scan_end(ranges[0].layers, hash, count);
        for (size_t i = 0; i < ranges_count; i++) {
            (void)scan_range(ring, ranges[i], hash, last, keep_first, &nearest);
        }
        hash = last + 1;
    }
    return nearest.point;
}

__attribute__((noinline)) static struct rf_ring_point
next_by_windows(const struct rf_ring *ring, const struct rf_ring_layers *layers, uint64_t hash)
{
    const struct range all = all_of(layers);
    return next_in(ring, &all, 1, hash);
}

struct rf_ring_point rf_ring_scan_next(const struct rf_ring *ring, uint64_t hash)
{
    return next_by_windows(ring, &ring->layers, hash);
}

/* Returns a slot, or -1 if windows must decide. */
static inline int try_minimum(const struct rf_ring *ring, const struct rf_ring_layers *layers,
                              uint64_t hash)
{
    /* The minimum computes the rank of every layer, and a window only those of a few. */
    if (layers->has_gaps && layers->count > RF_RING_CHUNK_LAYERS) {
        return -1;
    }
#if defined(__x86_64__)
    if (RF_LIKELY(ring->form == RF_RING_AVX2)) {
        return rf_ring_minimum_avx2(ring, layers, hash);
    }
#endif
    return ring->form == RF_RING_SCALAR ? -1 : rf_ring_minimum_128(ring, layers, hash);
}

__attribute__((hot)) uint16_t rf_ring_scan_owner(const struct rf_ring *ring,
                                                 const struct rf_ring_layers *layers, uint64_t hash)
{
    const int slot = try_minimum(ring, layers, hash);
    return RF_LIKELY(slot >= 0) ? (uint16_t)slot : next_by_windows(ring, layers, hash).slot;
}

uint16_t rf_ring_subset_owner(const struct rf_ring *ring, const struct rf_ring_subset *subset,
                              uint64_t hash, size_t *work)
{
    *work += subset->scan_work;
    return rf_ring_scan_owner(ring, &subset->layers, hash);
}

void rf_ring_confirm_owners(const struct rf_ring *ring, uint64_t digests[RF_RING_PAGES_MAX],
                            const uint64_t *hashes, const uint16_t *slots, bool *is_known,
                            size_t count)
{
    struct range ranges[1 + RF_RING_PAGES_MAX]; /* the owner's page, then the changed ones */
    size_t ranges_count = 1;
    size_t changed_count = 0;                    /* of layers */
    uint32_t starts[RF_RING_PAGES_MAX + 1] = {}; /* the first layer of each page */
    for (size_t p = 0; p < ring->pages_count; p++) {
        starts[p + 1] = starts[p] + (uint32_t)ring->pages[p]->layers_count;
    }
    bool is_same[RF_RING_PAGES_MAX];
    const uint64_t pins_digest = ring->pins != nullptr ? ring->pins->digest : 0; /* changes all */
    for (size_t p = 0; p < RF_RING_PAGES_MAX; p++) {
        const uint64_t digest = p < ring->pages_count ? ring->pages[p]->digest + pins_digest : 0;
        is_same[p] = digest != 0 && digest == digests[p];
        digests[p] = digest;
        if (digest != 0 && !is_same[p]) {
            ranges[ranges_count++] = (struct range){&ring->layers, starts[p], starts[p + 1]};
            changed_count += ring->pages[p]->layers_count;
        }
    }
    const bool is_cheap = changed_count <= ring->layers.count / 16;
    for (size_t i = 0; i < count; i++) {
        is_known[i] &= is_cheap && is_same[slots[i] / RF_RING_PAGE_SLOTS];
        uint16_t pinned;
        if (is_known[i] && !rf_ring_find_pin(ring, hashes[i], &pinned)) {
            const size_t p = slots[i] / RF_RING_PAGE_SLOTS;
            ranges[0] = (struct range){&ring->layers, starts[p], starts[p + 1]};
            is_known[i] = next_in(ring, ranges, ranges_count, hashes[i]).slot == slots[i];
        }
    }
}

static void keep_last(void *user, struct rf_ring_point point)
{
    uint64_t *position = user;
    *position = MAX(point.hash, *position);
}

uint64_t rf_ring_scan_previous(const struct rf_ring *ring, uint64_t hash)
{
    uint64_t position = 0;
    for (size_t count = 1; position == 0; count = rf_ring_scan_widen(ring, count)) {
        const uint64_t last = (hash >> RF_V2_OFFSET_SHIFT << RF_V2_OFFSET_SHIFT) - 1;
        const uint64_t span = rf_ring_scan_span(&ring->layers, count);
        hash = span < (last & RF_V2_SECTOR_SPAN) ? last - span : last & ~RF_V2_SECTOR_SPAN;
        (void)rf_ring_scan(ring, hash, last, keep_last, &position);
    }
    return position;
}

/* ---- costs ---- */

bool rf_ring_subset_pays(const struct rf_ring *ring, size_t members_count)
{
    if (ring->placement != RF_PLACEMENT_V2) {
        return false;
    }
    if (ring->block == nullptr) {
        return true;
    }
    /* A walk passes this many points for each one that belongs to the subset. */
    const size_t ratio = ring->members_count / members_count;
    return ring->scan_work / ratio <= WALK_WORK + ratio;
}

uint64_t rf_ring_break_even(const struct rf_ring *ring)
{
    constexpr int BUILD_WORK_PER_POINT = 5;
    constexpr int LOOKUPS_MIN = 8192; /* fewer are too few to sample */
    const uint64_t count = BUILD_WORK_PER_POINT * ring->points_count / ring->scan_work;
    return MAX(count, LOOKUPS_MIN);
}
