/* SPDX-License-Identifier: MIT */
#include "core/ring/points.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

constexpr int INSERTION_STEPS_MAX = 32; /* per point; roughly where qsort becomes faster */

int rf_ring_point_compare(const struct rf_ring *ring, const struct rf_ring_point *a,
                          const struct rf_ring_point *b)
{
    if (RF_LIKELY(a->hash != b->hash)) {
        return a->hash < b->hash ? -1 : 1;
    }
    /* Ids contain no NUL, so strcmp orders them by unsigned bytes, then by length. */
    return strcmp(rf_ring_slot(ring, a->slot)->member.id, rf_ring_slot(ring, b->slot)->member.id);
}

static int compare(const void *a, const void *b, void *ring)
{
    return rf_ring_point_compare(ring, a, b);
}

/* Points are almost always nearly sorted. Gives up and returns false if they are not. */
static bool sort_by_insertion(const struct rf_ring *ring, struct rf_ring_point *points,
                              size_t count)
{
    for (size_t i = 1; i < count; i++) {
        if (RF_LIKELY(points[i - 1].hash < points[i].hash)) {
            continue;
        }
        const struct rf_ring_point point = points[i];
        size_t at = i;
        for (; at > 0 && rf_ring_point_compare(ring, &point, &points[at - 1]) < 0; at--) {
            points[at] = points[at - 1];
        }
        points[at] = point;
        if (i - at > INSERTION_STEPS_MAX) {
            return false;
        }
    }
    return true;
}

int rf_ring_points_sort(const struct rf_ring *ring, struct rf_ring_point *points, size_t count,
                        struct rf_error *err)
{
    if (!sort_by_insertion(ring, points, count)) {
        qsort_r(points, count, sizeof(points[0]), compare, (void *)ring);
    }
    for (size_t i = 1; i < count; i++) {
        if (RF_UNLIKELY(rf_ring_point_compare(ring, &points[i], &points[i - 1]) == 0) &&
            points[i].slot != points[i - 1].slot) {
            return rf_error_set(err, -EEXIST, "duplicate member '%s': ids must be unique in a ring",
                                rf_ring_slot(ring, points[i].slot)->member.id);
        }
    }
    return 0;
}

static uint16_t slot_at(const uint16_t *slots, size_t i)
{
    return slots != nullptr ? slots[i] : (uint16_t)i;
}

size_t rf_ring_points_sum(const struct rf_ring *ring, const uint16_t *slots, size_t slots_count)
{
    size_t sum = 0;
    for (size_t i = 0; i < slots_count; i++) {
        const struct rf_ring_member *member = rf_ring_member(ring, slot_at(slots, i));
        sum += member != nullptr ? rf_ring_enabled_count(member) : 0;
    }
    return sum;
}

/* Writes the positions of a member's points that are not disabled, and returns their number. */
static size_t hash_enabled(const struct rf_ring *ring, const struct rf_ring_member *member,
                           uint64_t *ret_hashes)
{
    const struct rf_slice disabled = rf_slice_text(member->disabled_points);
    const char *text = rf_ring_member_hash_key(member);
    size_t count = 0;
    for (uint32_t first = 0; first < member->replicas;) {
        uint32_t end = disabled.size == 0 ? member->replicas : first;
        while (end < member->replicas && !rf_disabled_has(disabled, end)) {
            end++;
        }
        rf_placement_points(ring->placement, text, first, end - first, &ret_hashes[count]);
        count += end - first;
        first = end + 1;
    }
    return count;
}

/* A bucket sort, with as many buckets as points. */
int rf_ring_points_make(const struct rf_ring *ring, const uint16_t *slots, size_t slots_count,
                        struct rf_ring_point **ret_points, struct rf_error *err)
{
    const size_t count = rf_ring_points_sum(ring, slots, slots_count);
    *ret_points = nullptr;
    if (count == 0) {
        return 0;
    }
    struct rf_ring_point *points = *ret_points = calloc(count, sizeof(points[0]));
    uint64_t *hashes = calloc(count, sizeof(uint64_t) + sizeof(uint32_t));
    if (points == nullptr || hashes == nullptr) {
        free(hashes);
        return rf_error_set(err, -ENOMEM, "sorting %zu points: out of memory", count);
    }
    uint32_t *ends = (void *)&hashes[count]; /* of the buckets */
    for (size_t i = 0, at = 0; i < slots_count; i++) {
        const struct rf_ring_member *member = rf_ring_member(ring, slot_at(slots, i));
        if (member != nullptr) {
            at += hash_enabled(ring, member, &hashes[at]);
        }
    }
    for (size_t at = 0; at < count; at++) {
        ends[rf_ring_part_of(hashes[at], count)]++;
    }
    for (size_t bucket = 1; bucket < count; bucket++) {
        ends[bucket] += ends[bucket - 1];
    }
    for (size_t i = 0, at = 0; i < slots_count; i++) {
        const uint16_t slot = slot_at(slots, i);
        const struct rf_ring_member *member = rf_ring_member(ring, slot);
        if (member == nullptr) {
            continue;
        }
        const struct rf_slice disabled = rf_slice_text(member->disabled_points);
        for (uint32_t number = 0; number < member->replicas; number++) {
            if (rf_disabled_has(disabled, number)) {
                continue;
            }
            const uint64_t hash = hashes[at++];
            points[--ends[rf_ring_part_of(hash, count)]] =
                (struct rf_ring_point){hash, slot, rf_ring_mark(ring, hash, number)};
        }
    }
    free(hashes);
    return rf_ring_points_sort(ring, points, count, err);
}

void rf_ring_points_move_to_gaps(enum rf_placement placement, struct rf_ring_point *points,
                                 size_t count)
{
    RF_ASSERT(count > 0 && rf_placement_bits(placement) == 32);
    const uint64_t first_again = (points[0].hash >> 32) + ((uint64_t)1 << 32);
    for (size_t i = 0; i < count; i++) {
        const uint64_t next = i + 1 < count ? points[i + 1].hash >> 32 : first_again;
        points[i].hash = ((points[i].hash >> 32) + next) / 2 << 32;
        points[i].mark = (uint16_t)(points[i].hash >> 32);
    }
}
