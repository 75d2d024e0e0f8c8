/* SPDX-License-Identifier: MIT
 *
 * update.c - derives the next version of a ring after a membership change.
 *
 * The number of lines is unchanged, so each remaining point keeps its line. The new version shares
 * the block of the old one, and has the lines that differ in an overlay. Once no other version is
 * left, no reader looks at those lines of the block, and the overlay is merged into it.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/grow.h"
#include "core/ring/build.h"
#include "core/ring/line.h"
#include "core/ring/points.h"

/* Bounds on the mean points per line, in quarters, outside which the ring is rebuilt. Below
 * them a point takes more than 13 bytes; above them more than one line in ten overflows. */
constexpr int MEAN_QUARTERS_MIN = 30;
constexpr int MEAN_QUARTERS_MAX = 44;
/* If more than 1/8 of the old or new points change, almost every line changes, and a rebuild
 * is faster. */
constexpr int CHANGED_SHARE_MAX = 8;
/* This bounds the time of a patch and the size of its overlay, however large the ring is. */
constexpr int CHANGED_POINTS_MAX = 256 * 1024;
/* a point costs about this many times more in a patch than in a build */
constexpr int WORK_PER_POINT = 8;
/* Prefetch distances in points: for a line, and for the members of its points. */
constexpr int LINES_AHEAD = 12;
constexpr int MEMBERS_AHEAD = 4;

/* The sorted points that are removed, or those that are added. */
struct side {
    struct rf_ring_point *points;
    size_t count;
    size_t at;
};

struct rf_ring_patcher {
    const struct rf_ring *old;
    struct rf_ring *ring;
    struct rf_ring_change change;
    size_t work; /* of the current step, in the unit of rf_ring_patch_work */
    size_t work_max;
    size_t merged_count;   /* lines of the old overlay */
    size_t overflow_count; /* of the block, before the patch */
    struct side removed, added;
    struct rf_ring_point *points; /* scratch space for one line */
    size_t points_capacity;
    uint32_t *moved; /* the lines whose first point has changed; NULL before make_points */
    size_t moved_count;
};

/* The line of the next point, or UINT64_MAX after the last. */
static uint64_t next_line_of(const struct rf_ring *ring, const struct side *side)
{
    return side->at < side->count ? rf_ring_part_of(side->points[side->at].hash, ring->lines_count)
                                  : UINT64_MAX;
}

/*
 * In a large ring, a line and the member of each of its points are cache misses. Unless it is
 * inlined first, gcc finds that this function has no effect, and drops the prefetches.
 */
__attribute__((always_inline)) static inline void prefetch(const struct rf_ring_patcher *patch,
                                                           const struct side *side)
{
    const struct rf_ring *old = patch->old;
    if (side->at + LINES_AHEAD < side->count) {
        const size_t k =
            rf_ring_part_of(side->points[side->at + LINES_AHEAD].hash, old->lines_count);
        __builtin_prefetch(&old->lines[k]);
        __builtin_prefetch(&old->lines[k > 0 ? k - 1 : k]); /* its follower may change */
        __builtin_prefetch(&old->cold[k]);
        __builtin_prefetch(&old->cold[k].marks[RF_RING_MEAN_POINTS]);
    }
    if (side->at + MEMBERS_AHEAD < side->count) {
        const struct rf_ring_line *line = &old->lines[rf_ring_part_of(
            side->points[side->at + MEMBERS_AHEAD].hash, old->lines_count)];
        for (size_t i = 0; i < line->points_count && i < RF_RING_LINE_POINTS; i++) {
            __builtin_prefetch(&rf_ring_slot(old, line->slots[i])->seed);
        }
    }
}

/* Returns false if out of memory. */
static bool reserve_points(struct rf_ring_patcher *patch, size_t count)
{
    while (patch->points_capacity <= count) {
        if (!RF_GROW(patch->points, patch->points_capacity, patch->points_capacity)) {
            return false;
        }
    }
    return true;
}

/* Drops the removed points from the `count` old ones of a line. Both are in the same order. */
static size_t drop_removed(struct rf_ring_patcher *patch, size_t count)
{
    struct side *removed = &patch->removed;
    size_t kept_count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct rf_ring_point point = patch->points[i];
        if (removed->at < removed->count && removed->points[removed->at].slot == point.slot &&
            removed->points[removed->at].hash == point.hash) {
            removed->at++;
        } else {
            patch->points[kept_count++] = point;
        }
    }
    return kept_count;
}

/* Writes a changed line, with its old follower. Errors: -EAGAIN, -EEXIST, -ENOMEM. */
static int edit_line(struct rf_ring_patcher *patch, uint64_t k, struct rf_error *err)
{
    const struct rf_ring *old = patch->old;
    struct rf_ring *ring = patch->ring;
    const size_t old_count = rf_ring_line_count(old, k);
    const size_t added_first = patch->added.at;
    while (next_line_of(ring, &patch->added) == k) {
        patch->added.at++;
    }
    if (!reserve_points(patch, old_count + patch->added.at - added_first)) {
        return rf_ring_fail(ring->points_count, err);
    }
    const uint16_t follower = rf_ring_line_follower(old, k);
    (void)rf_ring_line_read(old, k, patch->points);
    rf_ring_line_unshare(ring, patch->points, old_count, follower);
    size_t count = drop_removed(patch, old_count);
    RF_ASSERT(next_line_of(ring, &patch->removed) > k);
    for (size_t i = added_first; i < patch->added.at; i++) {
        patch->points[count++] = patch->added.points[i];
    }
    const int code = rf_ring_points_sort(ring, patch->points, count, err);
    if (code < 0) {
        return code;
    }
    const uint32_t next_line = count == 0 ? rf_ring_line_next(ring, k) : 0;
    if (!rf_ring_line_write(ring, k, patch->points, count, follower, next_line)) {
        return -EAGAIN;
    }
    if (count == 0 || old_count == 0 || patch->points[0].slot != rf_ring_line_first(old, k)) {
        patch->moved[patch->moved_count++] = (uint32_t)k;
    }
    return 0;
}

/* Counts work that is about to be done. Returns false if it has to wait for the next step. */
static bool spend(struct rf_ring_patcher *patch, size_t work)
{
    if (patch->work >= patch->work_max) {
        return false;
    }
    patch->work += work;
    return true;
}

static int edit_lines(struct rf_ring_patcher *patch, struct rf_error *err)
{
    struct rf_ring *ring = patch->ring;
    while (patch->removed.at < patch->removed.count || patch->added.at < patch->added.count) {
        if (!spend(patch, WORK_PER_POINT)) {
            return -EINPROGRESS;
        }
        const uint64_t removed_line = next_line_of(ring, &patch->removed);
        const uint64_t added_line = next_line_of(ring, &patch->added);
        prefetch(patch, removed_line < added_line ? &patch->removed : &patch->added);
        const int code = edit_line(patch, MIN(removed_line, added_line), err);
        if (code < 0) {
            return code;
        }
    }
    while (patch->moved_count > 0) { /* backwards, so that empty lines are updated once */
        if (!spend(patch, WORK_PER_POINT)) {
            return -EINPROGRESS;
        }
        if (!rf_ring_line_update_followers(ring, patch->moved[--patch->moved_count])) {
            return -EAGAIN;
        }
    }
    return 0;
}

bool rf_ring_has_overlay(const struct rf_ring *ring)
{
    return ring->overlay != nullptr;
}

bool rf_ring_can_patch(const struct rf_ring *ring)
{
    return ring->overlay == nullptr || ring->block->refs == 1;
}

/* Merges the old overlay into the block. Readers of that version take these lines from the overlay.
 * Errors: -EINPROGRESS. */
static int merge_overlay(struct rf_ring_patcher *patch)
{
    const struct rf_ring *ring = patch->old;
    const struct rf_ring_overlay *overlay = ring->overlay;
    for (; overlay != nullptr && patch->merged_count < overlay->count; patch->merged_count++) {
        if (!spend(patch, 1)) {
            return -EINPROGRESS;
        }
        const size_t i = patch->merged_count;
        ring->lines[overlay->line_numbers[i]] = overlay->lines[i];
        ring->cold[overlay->line_numbers[i]] = overlay->cold[i];
    }
    return 0;
}

static size_t count_changed(const struct rf_ring *ring, const struct rf_ring_change *change,
                            const struct rf_ring *next)
{
    return rf_ring_points_sum(ring, change->removed_slots, change->removed_count) +
           rf_ring_points_sum(next, change->added_slots, change->added_count);
}

/* Gives `next` the block of `ring`, and an empty overlay for a change of `count` points.
 * Errors: -EAGAIN, -ENOMEM. */
static int share_lines(const struct rf_ring *ring, size_t count, struct rf_ring *next,
                       struct rf_error *err)
{
    if (!rf_ring_can_patch(ring) || count > ring->points_count / CHANGED_SHARE_MAX ||
        count > next->points_count / CHANGED_SHARE_MAX || count > CHANGED_POINTS_MAX ||
        (count > 0 && rf_ring_takes_nearest(next->placement))) { /* other points would move */
        return -EAGAIN;
    }
    /* A point changes its own line, and at times the follower in the lines before. */
    const size_t capacity = count == 0 ? 0 : count + count / 2 + RF_RING_MEAN_POINTS;
    return rf_ring_share_block(next, ring, capacity) ? 0 : rf_ring_fail(next->points_count, err);
}

int rf_ring_patch_begin(const struct rf_ring *ring, const struct rf_ring_change *change,
                        struct rf_ring **ret_next, struct rf_error *err)
{
    struct rf_ring *next = nullptr;
    int code = rf_ring_new(ring, change, &next, err);
    if (code >= 0) {
        code = share_lines(ring, count_changed(ring, change, next), next, err);
    }
    if (code < 0) {
        rf_ring_free(next);
        return code;
    }
    *ret_next = next;
    return 0;
}

uint64_t rf_ring_patch_work(const struct rf_ring *ring, const struct rf_ring_change *change,
                            const struct rf_ring *next)
{
    const size_t merged_count = ring->overlay != nullptr ? ring->overlay->count : 0;
    return merged_count + WORK_PER_POINT * count_changed(ring, change, next);
}

static struct rf_ring_patcher patch_of(const struct rf_ring *ring,
                                       const struct rf_ring_change *change, struct rf_ring *next)
{
    return (struct rf_ring_patcher){
        .old = ring,
        .ring = next,
        .change = *change,
        .overflow_count = ring->block->overflow_count,
        .removed.count = rf_ring_points_sum(ring, change->removed_slots, change->removed_count),
        .added.count = rf_ring_points_sum(next, change->added_slots, change->added_count),
    };
}

static void patch_fini(struct rf_ring_patcher *patch)
{
    free(patch->removed.points);
    free(patch->added.points);
    free(patch->points);
    free(patch->moved);
}

static int make_points(struct rf_ring_patcher *patch, struct rf_error *err)
{
    const struct rf_ring_change *change = &patch->change;
    const size_t count = patch->removed.count + patch->added.count;
    patch->work += count;
    patch->moved = malloc((count + 1) * sizeof(patch->moved[0]));
    if (patch->moved == nullptr) {
        return rf_ring_fail(patch->ring->points_count, err);
    }
    const int code = rf_ring_points_make(patch->old, change->removed_slots, change->removed_count,
                                         &patch->removed.points, err);
    if (code < 0) {
        return code;
    }
    return rf_ring_points_make(patch->ring, change->added_slots, change->added_count,
                               &patch->added.points, err);
}

int rf_ring_patcher_step(struct rf_ring_patcher *patch, size_t work_max, struct rf_error *err)
{
    patch->work = 0;
    patch->work_max = work_max;
    int code = merge_overlay(patch);
    if (code == 0 && patch->moved == nullptr) {
        code = make_points(patch, err);
    }
    if (code == 0) {
        code = edit_lines(patch, err);
    }
    if (code == -EINPROGRESS) {
        return code;
    }
    if (code < 0) {
        patch->old->block->overflow_count = patch->overflow_count;
    } else if (patch->ring->overlay != nullptr) {
        RF_DEBUG_CHECK(rf_ring_check(patch->ring));
    }
    return code;
}

struct rf_ring_patcher *rf_ring_patcher_new(const struct rf_ring *ring,
                                            const struct rf_ring_change *change,
                                            struct rf_ring *next)
{
    struct rf_ring_patcher *patch = malloc(sizeof(*patch));
    if (patch != nullptr) {
        *patch = patch_of(ring, change, next);
    }
    return patch;
}

void rf_ring_patcher_free(struct rf_ring_patcher *patch)
{
    if (patch != nullptr) {
        patch_fini(patch);
        free(patch);
    }
}

int rf_ring_patch_finish(const struct rf_ring *ring, const struct rf_ring_change *change,
                         struct rf_ring *next, struct rf_error *err)
{
    struct rf_ring_patcher patch = patch_of(ring, change, next);
    const int code = rf_ring_patcher_step(&patch, SIZE_MAX, err);
    patch_fini(&patch);
    return code;
}

int rf_ring_patch(const struct rf_ring *ring, const uint16_t *removed_slots, size_t removed_count,
                  const struct rf_ring_member *added, size_t added_count, uint16_t *ret_slots,
                  struct rf_ring **ret_ring, struct rf_error *err)
{
    const struct rf_ring_change change = {removed_slots, removed_count, added, added_count,
                                          ret_slots};
    struct rf_ring *next = nullptr;
    int code = rf_ring_patch_begin(ring, &change, &next, err);
    if (code < 0) {
        return code;
    }
    code = rf_ring_patch_finish(ring, &change, next, err);
    if (code < 0) {
        rf_ring_free(next);
        return code;
    }
    *ret_ring = next;
    return 0;
}

bool rf_ring_wants_rebuild(const struct rf_ring *ring)
{
    const size_t quarters = 4 * ring->points_count;
    return (quarters < MEAN_QUARTERS_MIN * ring->lines_count &&
            rf_ring_lines_for(ring->points_count) < ring->lines_count) ||
           quarters > MEAN_QUARTERS_MAX * ring->lines_count ||
           ring->block->overflow_count > ring->block->overflow_soft_max;
}
