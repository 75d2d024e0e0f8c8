/* SPDX-License-Identifier: MIT
 *
 * build.c - builds a ring from scratch.
 *
 * Inserting each point directly into its line would cost one cache miss per point. Points are
 * therefore first partitioned into sectors, runs of lines that fit the per-core cache, and each
 * sector is then sorted and written. The partitioned points are kept in the ring's own lines, so a
 * build needs little extra memory.
 *
 * A build consists of phases, and each phase of small items. It can pause after any item.
 */
#include "core/ring/build.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/ring/line.h"
#include "core/ring/points.h"

constexpr int SECTOR_LINES = 1024; /* two copies of a sector's points take 256 KiB */
constexpr int RADIX_BITS = 9;      /* residue bits that are radix-sorted; the rest rarely matter */
constexpr int RECORDS_AHEAD = 16;  /* prefetch distance: more than a cache line */
constexpr int MEMORY_PAGE_SIZE = 4096; /* the smallest of all supported systems */
/* a page fault costs about as much as visiting this many points */
constexpr int PAGE_FAULT_POINTS = 64;

enum phase { COUNT_POINTS, TOUCH_RECORDS, ADD_RECORDS, WRITE_SECTORS, DONE };

static_assert(RF_RING_SLOTS_MAX <= UINT16_MAX, "a slot is 16 bits");

/* A point that has been assigned to its sector. */
struct __attribute__((packed, may_alias)) record {
    uint32_t value; /* a 32-bit position, or else the point's number */
    uint16_t slot;
};

struct rf_ring_builder {
    enum phase phase;
    size_t at;   /* the next item of the phase */
    size_t work; /* of the current step, in points visited */
    size_t work_max;
    uint16_t follower; /* both are unknown for the last line, and fixed at the end */
    uint32_t next_line;
    uint64_t lines_count;
    size_t sectors_count;
    uint32_t *starts; /* [lines_count + 1]: the number of points before each line */
    uint32_t *nexts;  /* [sectors_count], allocated with `starts`: index of the next record */
    uint64_t *hashes; /* scratch space for the points of one member */
    struct rf_slice disabled;     /* of that member */
    struct rf_ring_point *moved;  /* all points, if rf_ring_takes_nearest */
    struct rf_ring_point *points; /* scratch space for the points of one sector, twice */
    struct record *records;       /* in the ring's lines, or in `own_records` */
    struct record *own_records;
    struct rf_ring *ring;
};

static bool may_continue(const struct rf_ring_builder *build)
{
    return build->work < build->work_max;
}

/* Begins the next phase if all `items_count` items of this one are done. Returns whether it did. */
static bool end_phase(struct rf_ring_builder *build, size_t items_count)
{
    if (build->at < items_count) {
        return false;
    }
    build->phase++;
    build->at = 0;
    return true;
}

/* ---- from members to sectors ---- */

typedef void visitor(struct rf_ring_builder *build, uint16_t slot, const uint64_t *hashes,
                     size_t count);

/* Continues a pass over all points. Returns whether it has ended, and with it the phase. */
static bool visit_points(struct rf_ring_builder *build, visitor *visit)
{
    const struct rf_ring *ring = build->ring;
    if (build->moved != nullptr) {
        for (; build->at < ring->points_count; build->at++) {
            visit(build, build->moved[build->at].slot, &build->moved[build->at].hash, 1);
        }
        return end_phase(build, ring->points_count);
    }
    for (; build->at < ring->slots_count && may_continue(build); build->at++) {
        const uint16_t slot = (uint16_t)build->at;
        const struct rf_ring_member *member = rf_ring_member(ring, slot);
        if (member != nullptr) {
            rf_placement_points(ring->placement, rf_ring_member_hash_key(member), 0,
                                member->replicas, build->hashes);
            build->disabled = rf_slice_text(member->disabled_points);
            visit(build, slot, build->hashes, member->replicas);
            build->work += member->replicas;
        }
    }
    return end_phase(build, ring->slots_count);
}

static inline bool is_disabled(const struct rf_ring_builder *build, size_t number)
{
    return RF_UNLIKELY(build->disabled.size > 0) &&
           rf_disabled_has(build->disabled, (uint32_t)number);
}

static void count_by_line(struct rf_ring_builder *build, uint16_t, const uint64_t *hashes,
                          size_t count)
{
    for (size_t i = 0; i < count; i++) {
        build->starts[rf_ring_part_of(hashes[i], build->lines_count) + 1] += !is_disabled(build, i);
    }
}

static void add_records(struct rf_ring_builder *restrict build, uint16_t slot,
                        const uint64_t *hashes, size_t count)
{
    const bool is_position = build->ring->position_bits == 32;
    for (size_t i = 0; i < count; i++) {
        if (is_disabled(build, i)) {
            continue;
        }
        const size_t sector = rf_ring_part_of(hashes[i], build->lines_count) / SECTOR_LINES;
        struct record *record = &build->records[build->nexts[sector]++];
        *record = (struct record){(uint32_t)(is_position ? hashes[i] >> 32 : i), slot};
        __builtin_prefetch(record + RECORDS_AHEAD);
    }
}

/* Takes over `ring`. Call build_fini in any case. */
static int build_init(struct rf_ring_builder *build, struct rf_ring *ring, struct rf_error *err)
{
    *build = (struct rf_ring_builder){.ring = ring,
                                      .lines_count = rf_ring_lines_for(ring->points_count),
                                      .next_line = UINT32_MAX};
    build->sectors_count = (build->lines_count + SECTOR_LINES - 1) / SECTOR_LINES;
    uint32_t replicas_max = 1;
    for (size_t slot = 0; slot < ring->slots_count; slot++) {
        const struct rf_ring_member *member = rf_ring_member(ring, (uint16_t)slot);
        if (member != nullptr && member->replicas > replicas_max) {
            replicas_max = member->replicas;
        }
    }
    build->starts = calloc(build->lines_count + 1 + build->sectors_count, sizeof(uint32_t));
    build->hashes = malloc(replicas_max * sizeof(build->hashes[0]));
    if (build->starts == nullptr || build->hashes == nullptr) {
        return rf_ring_fail(ring->points_count, err);
    }
    build->nexts = &build->starts[build->lines_count + 1];
    if (rf_ring_takes_nearest(ring->placement)) {
        const int code = rf_ring_points_make(ring, nullptr, ring->slots_count, &build->moved, err);
        if (code < 0) {
            return code;
        }
        rf_ring_points_move_to_gaps(ring->placement, build->moved, ring->points_count);
    }
    return 0;
}

static uint64_t sector_end(const struct rf_ring_builder *build, uint64_t first_line)
{
    const uint64_t end = first_line + SECTOR_LINES;
    return MIN(end, build->lines_count);
}

/* Computes prefix sums of the counts and allocates the lines. Returns false if out of memory. */
static bool allocate_lines(struct rf_ring_builder *build)
{
    uint32_t *starts = build->starts;
    size_t overflow_count = 0;
    for (uint64_t k = 0; k < build->lines_count; k++) {
        overflow_count += starts[k + 1] > RF_RING_LINE_POINTS ? starts[k + 1] : 0;
        starts[k + 1] += starts[k];
    }
    /* Sectors are written last to first, and must not overwrite the records of earlier sectors.
     * That holds unless the points are very unevenly distributed. */
    const size_t records_size = (build->ring->points_count + RECORDS_AHEAD) * sizeof(struct record);
    bool fits_in_lines = records_size <= build->lines_count * RF_RING_LINE_SIZE;
    size_t count_max = 1;
    for (uint64_t k = 0; k < build->lines_count; k += SECTOR_LINES) {
        const size_t count = starts[sector_end(build, k)] - starts[k];
        count_max = MAX(count, count_max);
        fits_in_lines &= starts[k] * sizeof(struct record) <= k * RF_RING_LINE_SIZE;
        build->nexts[k / SECTOR_LINES] = starts[k];
    }
    build->points = calloc(2 * count_max, sizeof(build->points[0]));
    if (build->points == nullptr ||
        !rf_ring_add_block(build->ring, build->lines_count, overflow_count)) {
        return false;
    }
    build->own_records = fits_in_lines ? nullptr : malloc(records_size);
    build->records = fits_in_lines ? (void *)build->ring->lines : build->own_records;
    return build->records != nullptr;
}

/* The points of one member go to all sectors, so the first would cause all huge page faults. */
static void touch_records(struct rf_ring_builder *build)
{
    const size_t pages_count = build->ring->points_count * sizeof(struct record) / MEMORY_PAGE_SIZE;
    for (; build->at < pages_count && may_continue(build); build->at++) {
        ((char *)build->records)[build->at * MEMORY_PAGE_SIZE] = 0;
        build->work += PAGE_FAULT_POINTS;
    }
    (void)end_phase(build, pages_count);
}

/* ---- from sectors to lines ---- */

static size_t digit_of(const struct rf_ring *ring, uint64_t hash)
{
    return hash * ring->lines_count >> (64 - RADIX_BITS);
}

/*
 * Loads the points of lines [first, end) into build->points, grouped by line and nearly sorted. A
 * radix sort avoids branch mispredictions.
 */
__attribute__((flatten)) static void read_sector(const struct rf_ring_builder *build,
                                                 uint64_t first, uint64_t end)
{
    const struct rf_ring ring = *build->ring; /* a copy stays in registers */
    const struct record *records = &build->records[build->starts[first]];
    const size_t count = build->starts[end] - build->starts[first];
    struct rf_ring_point *points = build->points;
    struct rf_ring_point *by_digit = &points[count];
    uint32_t digit_ends[1 << RADIX_BITS] = {};
    uint32_t line_nexts[SECTOR_LINES];
    for (size_t i = 0; i < count; i++) {
        const struct record record = records[i];
        const uint64_t hash = ring.position_bits == 32
                                  ? (uint64_t)record.value << 32
                                  : rf_ring_hash_of_number(&ring, record.slot, record.value);
        points[i] =
            (struct rf_ring_point){hash, record.slot, rf_ring_mark(&ring, hash, record.value)};
        digit_ends[digit_of(&ring, hash)]++;
    }
    for (size_t digit = 1; digit < 1 << RADIX_BITS; digit++) {
        digit_ends[digit] += digit_ends[digit - 1];
    }
    for (size_t i = 0; i < count; i++) {
        by_digit[--digit_ends[digit_of(&ring, points[i].hash)]] = points[i];
    }
    for (uint64_t k = first; k < end; k++) {
        line_nexts[k - first] = build->starts[k] - build->starts[first];
    }
    for (size_t i = 0; i < count; i++) {
        const uint64_t k = rf_ring_part_of(by_digit[i].hash, ring.lines_count);
        points[line_nexts[k - first]++] = by_digit[i];
    }
}

/* Writes lines last to first, so that each line's follower is known. */
static int write_lines(struct rf_ring_builder *build, struct rf_error *err)
{
    struct rf_ring *ring = build->ring;
    const uint32_t *starts = build->starts;
    for (; build->at < build->sectors_count && may_continue(build); build->at++) {
        const uint64_t first = (build->sectors_count - 1 - build->at) * SECTOR_LINES;
        const uint64_t end = sector_end(build, first);
        read_sector(build, first, end);
        const int code = rf_ring_points_sort(ring, build->points, starts[end] - starts[first], err);
        if (code < 0) {
            return code;
        }
        for (uint64_t k = end; k-- > first;) {
            const size_t count = starts[k + 1] - starts[k];
            const bool fits = rf_ring_line_write(ring, k, &build->points[starts[k] - starts[first]],
                                                 count, build->follower, build->next_line);
            RF_ASSERT(fits);
            build->next_line = count > 0 ? (uint32_t)k : build->next_line;
            build->follower = ring->lines[k].slots[0];
        }
        build->work += starts[end] - starts[first];
    }
    if (end_phase(build, build->sectors_count)) {
        (void)rf_ring_line_update_followers(ring, 0); /* only an overlay can be full */
    }
    return 0;
}

/* ---- steps ---- */

static void build_fini(struct rf_ring_builder *build)
{
    rf_ring_free(build->ring);
    free(build->starts);
    free(build->own_records);
    free(build->hashes);
    free(build->moved);
    free(build->points);
}

int rf_ring_builder_step(struct rf_ring_builder *build, size_t points_count,
                         struct rf_ring **ret_ring, struct rf_error *err)
{
    RF_ASSERT(build->phase != DONE && points_count > 0);
    build->work = 0;
    build->work_max = points_count;
    if (build->phase == COUNT_POINTS && visit_points(build, count_by_line) &&
        !allocate_lines(build)) {
        return rf_ring_fail(build->ring->points_count, err);
    }
    if (build->phase == TOUCH_RECORDS) {
        touch_records(build);
    }
    if (build->phase == ADD_RECORDS) {
        (void)visit_points(build, add_records);
    }
    const int code = build->phase == WRITE_SECTORS ? write_lines(build, err) : 0;
    if (build->phase != DONE) {
        return code < 0 ? code : -EINPROGRESS;
    }
    RF_DEBUG_CHECK(rf_ring_check(build->ring));
    *ret_ring = build->ring;
    build->ring = nullptr;
    return 0;
}

int rf_ring_builder_new(const struct rf_ring *ring, struct rf_ring_builder **ret_build,
                        struct rf_error *err)
{
    RF_ASSERT(ring->placement == RF_PLACEMENT_V2 && !rf_ring_has_shares(ring));
    struct rf_ring_builder *build = calloc(1, sizeof(*build));
    if (build == nullptr) {
        return rf_ring_fail(ring->points_count, err);
    }
    struct rf_ring *copy = nullptr;
    int code = rf_ring_new(ring, &(struct rf_ring_change){}, &copy, err);
    if (code >= 0) {
        code = build_init(build, copy, err);
    }
    if (code < 0) {
        rf_ring_builder_free(build);
        return code;
    }
    *ret_build = build;
    return 0;
}

void rf_ring_builder_free(struct rf_ring_builder *build)
{
    if (build != nullptr) {
        build_fini(build);
        free(build);
    }
}

int rf_ring_build(enum rf_placement placement, const struct rf_ring_member *members,
                  size_t members_count, struct rf_ring **ret_ring, struct rf_error *err)
{
    const struct rf_ring empty = {.placement = placement, .form = rf_ring_form_best()};
    const struct rf_ring_change change = {.added = members, .added_count = members_count};
    struct rf_ring *ring = nullptr;
    int code = rf_ring_new(&empty, &change, &ring, err);
    if (code < 0) {
        return code;
    }
    struct rf_ring_builder build;
    code = build_init(&build, ring, err);
    if (code == 0) {
        code = rf_ring_builder_step(&build, SIZE_MAX, ret_ring, err);
    }
    build_fini(&build);
    return code;
}
