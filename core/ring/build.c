/* SPDX-License-Identifier: MIT
 *
 * build.c - a ring from nothing.
 *
 * All points are hashed twice: to count those of each line, and to drop each into its line. Then
 * each line is sorted. So a build needs only half a byte for each point beside the ring.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/ring/line.h"
#include "core/ring/points.h"

enum { CHUNK_POINTS = 64 }; /* whose cache misses overlap */

static_assert((uint64_t)RF_RING_POINTS_MAX * RF_RING_ENTRY_WORDS <= UINT32_MAX, "32-bit offsets");
static_assert(RF_RING_SLOTS_MAX <= UINT16_MAX, "a slot is 16 bits");

struct build {
    const struct rf_ring_plan *plan;
    struct rf_ring shape; /* has only lines_count, until the ring's size is known */
    uint32_t *by_line;    /* first the number of points; then where the next cold word goes */
    uint64_t *hashes;     /* room for those of any one member */
    struct rf_ring_point *moved;  /* all points, if rf_ring_takes_nearest */
    struct rf_ring_point *points; /* room for those of any one line */
    struct rf_ring *ring;
};

typedef void chunk_function(struct build *build, const struct rf_ring_point *points, size_t count);

static size_t chunk_count(size_t done, size_t count)
{
    return count - done < CHUNK_POINTS ? count - done : CHUNK_POINTS;
}

static void visit_member(struct build *build, uint16_t slot, chunk_function *visit)
{
    const enum rf_placement placement = build->plan->placement;
    const unsigned bits = rf_placement_bits(placement);
    const struct rf_ring_member *member = &build->plan->members[slot];
    rf_placement_points(placement, rf_ring_member_point(member), 0, member->replicas,
                        build->hashes);
    for (uint32_t done = 0; done < member->replicas; done += CHUNK_POINTS) {
        struct rf_ring_point points[CHUNK_POINTS];
        const size_t count = chunk_count(done, member->replicas);
        for (uint32_t i = 0; i < count; i++) {
            const uint64_t hash = build->hashes[done + i];
            points[i] = (struct rf_ring_point){hash, slot, rf_ring_mark(bits, hash, done + i)};
        }
        visit(build, points, count);
    }
}

static void visit_all(struct build *build, chunk_function *visit)
{
    const struct rf_ring_plan *plan = build->plan;
    if (build->moved != NULL) {
        for (size_t done = 0; done < plan->points_count; done += CHUNK_POINTS) {
            visit(build, &build->moved[done], chunk_count(done, plan->points_count));
        }
        return;
    }
    for (size_t slot = 0; slot < plan->slots_count; slot++) {
        if (plan->members[slot].id != NULL) {
            visit_member(build, (uint16_t)slot, visit);
        }
    }
}

static void count_chunk(struct build *build, const struct rf_ring_point *points, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        uint16_t residue;
        build->by_line[rf_ring_line_of(&build->shape, points[i].hash, &residue)]++;
    }
}

static void drop_chunk(struct build *build, const struct rf_ring_point *points, size_t count)
{
    struct rf_ring *ring = build->ring;
    uint16_t residue;
    for (size_t i = 0; i < count; i++) {
        const uint64_t k = rf_ring_line_of(ring, points[i].hash, &residue);
        __builtin_prefetch(&ring->lines[k]);
        __builtin_prefetch(&build->by_line[k]);
    }
    for (size_t i = 0; i < count; i++) {
        const uint64_t k = rf_ring_line_of(ring, points[i].hash, &residue);
        __builtin_prefetch(&ring->cold[build->by_line[k]]);
    }
    for (size_t i = 0; i < count; i++) {
        const uint64_t k = rf_ring_line_of(ring, points[i].hash, &residue);
        struct rf_ring_line *line = &ring->lines[k];
        const uint16_t at = line->points_count;
        if (RF_LIKELY(at < RF_RING_LINE_POINTS)) {
            line->points_count++;
            line->residues[at] = residue;
            line->slots[at] = points[i].slot;
            ring->cold[build->by_line[k]++] = points[i].mark;
        } else {
            const struct rf_ring_entry entry = {residue, points[i].slot, points[i].mark};
            memcpy(&ring->cold[build->by_line[k]], &entry, sizeof(entry));
            build->by_line[k] += RF_RING_ENTRY_WORDS;
        }
    }
}

static int count_points(struct build *build, struct rf_error *err)
{
    const struct rf_ring_plan *plan = build->plan;
    uint32_t replicas_max = 1;
    for (size_t slot = 0; slot < plan->slots_count; slot++) {
        if (plan->members[slot].replicas > replicas_max) {
            replicas_max = plan->members[slot].replicas;
        }
    }
    build->by_line = calloc(build->shape.lines_count, sizeof(build->by_line[0]));
    build->hashes = malloc(replicas_max * sizeof(build->hashes[0]));
    if (build->by_line == NULL || build->hashes == NULL) {
        return rf_ring_plan_fail(plan, err);
    }
    if (rf_ring_takes_nearest(plan->placement)) {
        const int code = rf_ring_points_make(plan->placement, plan->members, NULL,
                                             plan->slots_count, &build->moved, err);
        if (code < 0) {
            return code;
        }
        rf_ring_points_move_to_gaps(plan->placement, build->moved, plan->points_count);
    }
    visit_all(build, count_chunk);
    return 0;
}

/* Makes the ring, with all points in their lines in any order. */
static int drop_points(struct build *build, struct rf_error *err)
{
    const uint64_t lines_count = build->shape.lines_count;
    size_t cold_count = 0;
    size_t count_max = 1;
    for (uint64_t k = 0; k < lines_count; k++) {
        const size_t count = build->by_line[k];
        count_max = count > count_max ? count : count_max;
        build->by_line[k] = (uint32_t)cold_count;
        cold_count += rf_ring_cold_count(count);
    }
    build->points = malloc(count_max * sizeof(build->points[0]));
    struct rf_ring *ring = build->ring = rf_ring_new(build->plan, lines_count, cold_count);
    if (build->points == NULL || ring == NULL) {
        return rf_ring_plan_fail(build->plan, err);
    }
    for (uint64_t k = 0; k < lines_count; k++) {
        ring->offsets[k] = build->by_line[k];
        memset(ring->lines[k].residues, 0xff, sizeof(ring->lines[k].residues));
        ring->lines[k].points_count = 0;
    }
    visit_all(build, drop_chunk);
    return 0;
}

/* From the last line to the first, so that each knows its follower. */
static int sort_lines(struct build *build, struct rf_error *err)
{
    struct rf_ring *ring = build->ring;
    uint16_t follower = 0; /* not known for the last line, and mended at the end */
    for (uint64_t k = ring->lines_count; k-- > 0;) {
        const size_t count = rf_ring_line_read(ring, k, build->points);
        const int code = rf_ring_points_sort(ring->members, build->points, count, err);
        if (code < 0) {
            return code;
        }
        rf_ring_line_write(ring, k, build->points, count, follower);
        follower = ring->lines[k].slots[0];
    }
    rf_ring_line_mend_before(ring, 0);
    return 0;
}

int rf_ring_plan_build(const struct rf_ring_plan *plan, struct rf_ring **ret_ring,
                       struct rf_error *err)
{
    const size_t lines_count = (plan->points_count + RF_RING_MEAN_POINTS / 2) / RF_RING_MEAN_POINTS;
    struct build build = {.plan = plan, .shape.lines_count = lines_count > 0 ? lines_count : 1};
    int code = count_points(&build, err);
    if (code == 0) {
        code = drop_points(&build, err);
    }
    if (code == 0) {
        code = sort_lines(&build, err);
    }
    if (code == 0) {
        RF_DEBUG_CHECK(rf_ring_check(build.ring));
        *ret_ring = build.ring;
    } else {
        rf_ring_free(build.ring);
    }
    free(build.by_line);
    free(build.hashes);
    free(build.moved);
    free(build.points);
    return code;
}

int rf_ring_build(enum rf_placement placement, const struct rf_ring_member *members,
                  size_t members_count, struct rf_ring **ret_ring, struct rf_error *err)
{
    RF_ASSERT(members_count >= 1);
    struct rf_ring_plan plan = {
        .placement = placement, .members = members, .slots_count = members_count};
    const int code = rf_ring_plan_count(&plan, err);
    return code < 0 ? code : rf_ring_plan_build(&plan, ret_ring, err);
}
