/* SPDX-License-Identifier: MIT
 *
 * inspect.c - accessors and invariant checks.
 */
#include <sys/param.h>

#include "core/ring/ring.h"

#include "core/ring/line.h"
#include "core/ring/points.h"
#include "core/value/member.h"

constexpr int CHUNK_POINTS = 1024; /* hashed per batch, on the stack */

enum rf_placement rf_ring_placement(const struct rf_ring *ring)
{
    return ring->placement;
}

size_t rf_ring_members_count(const struct rf_ring *ring)
{
    return ring->members_count;
}

size_t rf_ring_points_count(const struct rf_ring *ring)
{
    return ring->points_count;
}

size_t rf_ring_slots_count(const struct rf_ring *ring)
{
    return ring->slots_count;
}

size_t rf_ring_size(const struct rf_ring *ring)
{
    return ring->size + (ring->block != nullptr ? ring->block->size : 0) +
           (ring->overlay != nullptr ? ring->overlay->size : 0);
}

uint64_t rf_ring_serial(const struct rf_ring *ring)
{
    return ring->serial;
}

bool rf_ring_has_table(const struct rf_ring *ring)
{
    return ring != nullptr && ring->block != nullptr;
}

bool rf_ring_has_shares(const struct rf_ring *ring)
{
    return ring != nullptr && ring->shares != nullptr;
}

/* ---- invariants ---- */

/*
 * Checksums that must agree between members and lines. They let the check run without allocating.
 */
struct sums {
    size_t points_count;
    uint64_t points; /* sum of hashes, each multiplied by its slot's factor */
    uint64_t shares; /* the same sum over arcs */
};

static uint64_t factor_of(size_t slot)
{
    return 2 * slot + 1;
}

static void check_member(const struct rf_ring *ring, size_t slot, struct sums *sums)
{
    const struct rf_ring_member *member = rf_ring_member(ring, (uint16_t)slot);
    const struct rf_slice disabled = rf_slice_text(member->disabled_points);
    RF_ASSERT(member->id[0] != '\0');
    RF_ASSERT(member->replicas >= 1 && member->replicas <= rf_v2_points_count(RF_REPLICAS_MAX));
    for (uint32_t done = 0; done < member->replicas; done += CHUNK_POINTS) {
        uint64_t hashes[CHUNK_POINTS];
        const uint32_t left = member->replicas - done;
        const uint32_t count = MIN(left, CHUNK_POINTS);
        rf_placement_points(ring->placement, rf_ring_member_hash_key(member), done, count, hashes);
        for (uint32_t i = 0; i < count; i++) {
            sums->points += rf_disabled_has(disabled, done + i) ? 0 : hashes[i] * factor_of(slot);
        }
    }
    sums->shares += ring->shares[slot] * factor_of(slot);
}

/* `last` is the point before the line on entry, and the line's last point on return. */
static void check_line(const struct rf_ring *ring, uint64_t k, struct rf_ring_point *last,
                       struct sums *sums)
{
    const struct rf_ring_line *line = rf_ring_row(ring, k).line;
    const size_t count = rf_ring_line_count(ring, k);
    const uint16_t follower = rf_ring_line_follower(ring, k);
    RF_ASSERT(count > 0 || rf_ring_row(ring, k).cold->next_line == rf_ring_line_next(ring, k));
    RF_ASSERT(rf_ring_line_count(ring, rf_ring_line_next(ring, k)) > 0);
    RF_ASSERT(line->points_count == MIN(count, UINT16_MAX));
    RF_ASSERT(follower == rf_ring_line_first(ring, (k + 1) % ring->lines_count));
    for (size_t i = 0; i < count; i++) {
        const struct rf_ring_cursor cursor = {k, i};
        const struct rf_ring_point point = {.hash = rf_ring_cursor_hash(ring, cursor),
                                            .slot = rf_ring_cursor_slot(ring, cursor)};
        uint16_t residue;
        RF_ASSERT(rf_ring_member(ring, point.slot) != nullptr);
        RF_ASSERT(rf_ring_line_of(ring, point.hash, &residue) == k);
        RF_ASSERT(i == 0 || rf_ring_point_compare(ring, last, &point) <= 0);
        RF_ASSERT(i < RF_RING_LINE_POINTS
                      ? line->residues[i] == residue
                      : point.hash == last->hash || rf_ring_may_be_pinned(ring, point.hash) ||
                            rf_ring_owner(ring, point.hash) == point.slot);
        sums->points += point.hash * factor_of(point.slot);
        sums->shares += (point.hash - last->hash) * factor_of(point.slot);
        *last = point;
    }
    for (size_t i = count; i < RF_RING_LINE_POINTS; i++) {
        RF_ASSERT(line->residues[i] == UINT16_MAX && line->slots[i] == follower);
    }
    sums->points_count += count;
}

void rf_ring_check(const struct rf_ring *ring)
{
    RF_ASSERT(rf_ring_points_sum(ring, nullptr, ring->slots_count) == ring->points_count);
    if (ring->block == nullptr) {
        RF_ASSERT(ring->placement == RF_PLACEMENT_V2 && ring->layers.count <= RF_RING_LAYERS_MAX);
        return;
    }
    RF_ASSERT((uintptr_t)ring->lines % RF_RING_LINE_SIZE == 0);
    RF_ASSERT(ring->lines_count >= 1 && ring->points_count >= 1);
    RF_ASSERT(ring->points_count <= RF_RING_POINTS_MAX && ring->slots_count <= RF_RING_SLOTS_MAX);
    struct sums of_lines = {};
    struct rf_ring_point last = {};
    for (uint64_t k = 0; k < ring->lines_count; k++) {
        check_line(ring, k, &last, &of_lines);
    }
    of_lines.shares -= last.hash * factor_of(rf_ring_line_first(ring, 0)); /* the first arc wraps */
    struct sums of_members = {};
    size_t members_count = 0;
    for (size_t slot = 0; slot < ring->slots_count; slot++) {
        if (rf_ring_member(ring, (uint16_t)slot) != nullptr) {
            check_member(ring, slot, &of_members);
            members_count++;
        } else {
            RF_ASSERT(ring->shares[slot] == 0);
        }
    }
    RF_ASSERT(members_count == ring->members_count);
    RF_ASSERT(of_lines.points_count == ring->points_count);
    RF_ASSERT(of_lines.shares == of_members.shares);
    RF_ASSERT(of_lines.points == of_members.points || rf_ring_takes_nearest(ring->placement));
}
