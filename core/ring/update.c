/* SPDX-License-Identifier: MIT
 *
 * update.c - derives the next version of a ring after a membership change.
 *
 * The number of lines is unchanged, so each remaining point keeps its line. Lines with added or
 * removed points are rewritten, the others are copied, and finally the followers are updated.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/ring/line.h"
#include "core/ring/points.h"

enum {
    /* Bounds on the mean points per line, in quarters, outside which the ring is rebuilt. Below
     * them a point takes more than 13 bytes; above them more than one line in ten overflows. */
    MEAN_QUARTERS_MIN = 27,
    MEAN_QUARTERS_MAX = 44,
    /* If more than 1/8 of the old or new points change, almost every line changes, and a rebuild
     * is faster. */
    CHANGED_SHARE_MAX = 8,
    STREAM_LINES_MIN = 256 * 1024, /* 16 MiB: two such rings fill a typical last-level cache */
};

/* The membership change, computed before the new ring is allocated. */
struct change {
    const struct rf_ring *old;
    struct rf_ring_member *members; /* of the new ring, [slots_count]; strings are borrowed */
    size_t slots_count;
    uint16_t *added_slots;
    uint64_t is_removed[RF_RING_SLOTS_MAX / 64 + 1]; /* a bit for each slot of `old` */
};

static bool change_removes(const struct change *change, uint16_t slot)
{
    return (change->is_removed[slot / 64] >> slot % 64 & 1) != 0;
}

static void change_fini(struct change *change)
{
    free(change->members);
    free(change->added_slots);
}

/* Gives each added member the lowest slot that is free. */
static void assign_slots(struct change *change, const struct rf_ring_member *added,
                         size_t added_count)
{
    size_t slot = 0;
    for (size_t i = 0; i < added_count; i++, slot++) {
        while (change->members[slot].id != NULL) {
            slot++;
        }
        change->members[slot] = added[i];
        change->added_slots[i] = (uint16_t)slot;
        if (slot >= change->slots_count) {
            change->slots_count = slot + 1;
        }
    }
    while (change->slots_count > 0 && change->members[change->slots_count - 1].id == NULL) {
        change->slots_count--;
    }
}

/* Computes the members and slots of the new ring. */
static int change_members(struct change *change, const uint16_t *removed_slots,
                          size_t removed_count, const struct rf_ring_member *added,
                          size_t added_count, struct rf_error *err)
{
    const struct rf_ring *old = change->old;
    RF_ASSERT(removed_count <= old->members_count);
    RF_ASSERT(removed_count < old->members_count || added_count > 0);
    size_t kept_count = old->members_count - removed_count;
    if (added_count > RF_RING_SLOTS_MAX - kept_count) {
        return rf_error_set(err, -ERANGE, "%zu members added to %zu: allowed are 1..%d together",
                            added_count, kept_count, RF_RING_SLOTS_MAX);
    }
    /* Enough even if no slot is reused. The + 1 below avoids a zero-size allocation. */
    size_t capacity = old->slots_count + added_count;
    change->members = calloc(capacity, sizeof(change->members[0]));
    change->added_slots = malloc((added_count + 1) * sizeof(change->added_slots[0]));
    if (change->members == NULL || change->added_slots == NULL) {
        return rf_error_set(err, -ENOMEM, "ring of %zu members: out of memory",
                            kept_count + added_count);
    }
    memcpy(change->members, old->members, old->slots_count * sizeof(change->members[0]));
    change->slots_count = old->slots_count;
    for (size_t i = 0; i < removed_count; i++) {
        uint16_t slot = removed_slots[i];
        RF_ASSERT(slot < old->slots_count && change->members[slot].id != NULL);
        change->members[slot] = (struct rf_ring_member){0};
        change->is_removed[slot / 64] |= (uint64_t)1 << slot % 64;
    }
    assign_slots(change, added, added_count);
    return 0;
}

/* ---- patching ---- */

/* A line that changes. */
struct edit {
    uint32_t line;
    uint32_t removed_count;
    uint32_t added_count;
    bool has_new_first; /* its first owner has changed */
};

struct patch {
    const struct change *change;
    struct rf_ring_point *removed, *added; /* sorted */
    size_t removed_count, added_count;
    struct edit *edits; /* by line */
    size_t edits_count;
    struct rf_ring_point *points; /* scratch space for the points of one edit */
    struct rf_ring *ring;
};

/* The line of points[at], or UINT32_MAX past the end. */
static uint32_t line_at(const struct rf_ring *ring, const struct rf_ring_point *points, size_t at,
                        size_t count)
{
    uint16_t residue;
    return at < count ? (uint32_t)rf_ring_line_of(ring, points[at].hash, &residue) : UINT32_MAX;
}

static void list_edits(struct patch *patch)
{
    const struct rf_ring *old = patch->change->old;
    size_t removed_at = 0;
    size_t added_at = 0;
    struct edit *edit = NULL;
    while (removed_at < patch->removed_count || added_at < patch->added_count) {
        const uint32_t removed_line =
            line_at(old, patch->removed, removed_at, patch->removed_count);
        const uint32_t added_line = line_at(old, patch->added, added_at, patch->added_count);
        const uint32_t line = removed_line < added_line ? removed_line : added_line;
        if (edit == NULL || edit->line != line) {
            edit = &patch->edits[patch->edits_count++];
            *edit = (struct edit){.line = line};
        }
        if (line == removed_line) {
            edit->removed_count++;
            removed_at++;
        } else {
            edit->added_count++;
            added_at++;
        }
    }
}

/* Lists the edits and allocates the new ring. Returns false if out of memory. */
static bool prepare(struct patch *patch, const struct rf_ring_plan *plan)
{
    const struct rf_ring *old = patch->change->old;
    patch->edits = malloc((patch->removed_count + patch->added_count + 1) * sizeof(struct edit));
    if (patch->edits == NULL) {
        return false;
    }
    list_edits(patch);
    size_t cold_count = old->offsets[old->lines_count];
    size_t capacity = 1;
    for (size_t i = 0; i < patch->edits_count; i++) {
        const struct edit *edit = &patch->edits[i];
        const size_t count = rf_ring_line_count(old, edit->line);
        cold_count += rf_ring_cold_count(count + edit->added_count - edit->removed_count);
        cold_count -= rf_ring_cold_count(count);
        capacity = count + edit->added_count > capacity ? count + edit->added_count : capacity;
    }
    patch->points = malloc(capacity * sizeof(patch->points[0]));
    patch->ring = rf_ring_new(plan, old->lines_count, cold_count);
    return patch->points != NULL && patch->ring != NULL;
}

/*
 * Large rings are copied with non-temporal stores. Ordinary stores would first read each target
 * line, and would evict the lines that lookups need.
 */
static void copy_hot(struct rf_ring *ring, const struct rf_ring *old, uint64_t from, uint64_t to)
{
    const size_t size = (to - from) * sizeof(ring->lines[0]);
#if RF_RING_HAS_X86
    if (ring->lines_count >= STREAM_LINES_MIN) {
        const __m128i *source = (const void *)&old->lines[from];
        __m128i *target = (void *)&ring->lines[from];
#pragma GCC unroll 4
        for (size_t i = 0; i < size / sizeof(source[0]); i++) {
            _mm_stream_si128(&target[i], source[i]);
        }
        if (to == ring->lines_count) {
            _mm_sfence(); /* a release does not order such stores */
        }
        return;
    }
#endif
    memcpy(&ring->lines[from], &old->lines[from], size);
}

/* Copies lines [from, to). The offset of line `from` is set; this sets those up to line `to`. */
static void copy_lines(struct rf_ring *ring, const struct rf_ring *old, uint64_t from, uint64_t to)
{
    typedef uint32_t lanes __attribute__((vector_size(16), aligned(4)));
    const uint32_t shift = ring->offsets[from] - old->offsets[from]; /* modulo 2^32 */
    uint64_t k = from;
    for (; k + 4 <= to; k += 4) {
        *(lanes *)&ring->offsets[k] = *(const lanes *)&old->offsets[k] + shift;
    }
    for (; k <= to; k++) {
        ring->offsets[k] = old->offsets[k] + shift;
    }
    copy_hot(ring, old, from, to);
    memcpy(&ring->cold[ring->offsets[from]], &old->cold[old->offsets[from]],
           (old->offsets[to] - old->offsets[from]) * sizeof(ring->cold[0]));
}

/* Writes a changed line, with its old follower. Its new points begin at added[added_at]. */
static int edit_line(struct patch *patch, struct edit *edit, size_t added_at, struct rf_error *err)
{
    const struct rf_ring *old = patch->change->old;
    struct rf_ring *ring = patch->ring;
    struct rf_ring_point *points = patch->points;
    const uint64_t k = edit->line;
    const uint16_t follower = rf_ring_line_follower(old, k);
    const size_t old_count = rf_ring_line_read(old, k, points);
    rf_ring_line_unshare(ring, points, old_count, follower);
    size_t count = 0;
    for (size_t i = 0; i < old_count; i++) {
        if (!change_removes(patch->change, points[i].slot)) {
            points[count++] = points[i];
        }
    }
    RF_ASSERT(count == old_count - edit->removed_count);
    for (size_t i = 0; i < edit->added_count; i++) {
        points[count++] = patch->added[added_at + i];
    }
    const int code = rf_ring_points_sort(ring->members, points, count, err);
    ring->offsets[k + 1] = ring->offsets[k] + (uint32_t)rf_ring_cold_count(count);
    rf_ring_line_write(ring, k, points, count, follower);
    edit->has_new_first = ring->lines[k].slots[0] != old->lines[k].slots[0];
    return code;
}

static int apply_edits(struct patch *patch, struct rf_error *err)
{
    const struct rf_ring *old = patch->change->old;
    struct rf_ring *ring = patch->ring;
    memcpy(ring->shares, old->shares, old->slots_count * sizeof(ring->shares[0]));
    uint64_t done = 0;
    size_t added_at = 0;
    for (size_t i = 0; i < patch->edits_count; i++) {
        struct edit *edit = &patch->edits[i];
        copy_lines(ring, old, done, edit->line);
        const int code = edit_line(patch, edit, added_at, err);
        if (code < 0) {
            return code;
        }
        added_at += edit->added_count;
        done = edit->line + 1;
    }
    copy_lines(ring, old, done, ring->lines_count);
    for (size_t i = patch->edits_count;
         i-- > 0;) { /* backwards, so that empty lines are updated once */
        if (patch->edits[i].has_new_first) {
            rf_ring_line_update_followers(ring, patch->edits[i].line);
        }
    }
    RF_DEBUG_CHECK(rf_ring_check(ring));
    return 0;
}

/* Whether the old number of lines still suits the ring, and few lines change. */
static bool is_worth_patching(const struct rf_ring_plan *plan, size_t changed_count)
{
    const struct rf_ring *old = plan->previous_ring;
    const size_t quarters = 4 * plan->points_count;
    /* A ring cannot have fewer than one line. */
    bool is_enough = quarters >= MEAN_QUARTERS_MIN * old->lines_count || old->lines_count == 1;
    return is_enough && quarters <= MEAN_QUARTERS_MAX * old->lines_count &&
           changed_count <= old->points_count / CHANGED_SHARE_MAX &&
           changed_count <= plan->points_count / CHANGED_SHARE_MAX;
}

static int make_next(const struct change *change, const struct rf_ring_plan *plan,
                     const uint16_t *removed_slots, size_t removed_count, size_t added_count,
                     struct rf_ring **ret_ring, struct rf_error *err)
{
    const struct rf_ring *old = change->old;
    struct patch patch = {
        .change = change,
        .removed_count = rf_ring_points_sum(old->members, removed_slots, removed_count),
        .added_count = rf_ring_points_sum(change->members, change->added_slots, added_count),
    };
    if (rf_ring_takes_nearest(plan->placement) || /* remaining points would have to move */
        !is_worth_patching(plan, patch.removed_count + patch.added_count)) {
        return rf_ring_plan_build(plan, ret_ring, err);
    }
    int code = rf_ring_points_make(plan->placement, old->members, removed_slots, removed_count,
                                   &patch.removed, err);
    if (code == 0) {
        code = rf_ring_points_make(plan->placement, change->members, change->added_slots,
                                   added_count, &patch.added, err);
    }
    if (code == 0) {
        code = prepare(&patch, plan) ? apply_edits(&patch, err) : rf_ring_plan_fail(plan, err);
    }
    if (code == 0) {
        *ret_ring = patch.ring;
    } else {
        rf_ring_free(patch.ring);
    }
    free(patch.removed);
    free(patch.added);
    free(patch.edits);
    free(patch.points);
    return code;
}

int rf_ring_update(const struct rf_ring *ring, const uint16_t *removed_slots, size_t removed_count,
                   const struct rf_ring_member *added, size_t added_count, uint16_t *ret_slots,
                   struct rf_ring **ret_ring, struct rf_error *err)
{
    struct change change = {.old = ring};
    int code = change_members(&change, removed_slots, removed_count, added, added_count, err);
    struct rf_ring_plan plan = {.placement = ring->placement,
                                .members = change.members,
                                .slots_count = change.slots_count,
                                .previous_ring = ring};
    if (code == 0) {
        code = rf_ring_plan_count(&plan, err);
    }
    if (code == 0) {
        code = make_next(&change, &plan, removed_slots, removed_count, added_count, ret_ring, err);
    }
    if (code == 0 && added_count > 0) {
        memcpy(ret_slots, change.added_slots, added_count * sizeof(ret_slots[0]));
    }
    change_fini(&change);
    return code;
}
