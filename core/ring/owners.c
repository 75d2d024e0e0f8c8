/* SPDX-License-Identifier: MIT
 *
 * owners.c - finds the first n distinct members at or after a hash.
 *
 * Walking the ring finds each member within a few points, unless weights are very uneven: a member
 * with one point among millions may come last. Such members are located by hashing their points
 * instead. The walk ends once it has cost as much as that would, which is within a factor of two of
 * the better method (the ski rental problem). Without a table, scans take the place of the walk.
 *
 * Costs are counted in "steps". One step is the cost of walking past one point.
 */
#include <string.h>
#include <sys/param.h>

#include "core/ring/line.h"
#include "core/ring/points.h"
#include "core/ring/scan.h"

/* Steps per wanted member before the walk first compares its cost with that of hashing. With
 * equal weights, finding all of 1024 members takes 8 steps each. */
constexpr int FIRST_WALK_STEPS = 16;

/* up to this many results, duplicates are found by linear search */
constexpr int LINEAR_SEARCH_MAX = 32;
constexpr int STEPS_PER_SLOT = 2;    /* the cost of checking a slot */
constexpr int STEPS_PER_MEMBER = 64; /* the fixed cost of a member whose points are hashed */
constexpr int STEPS_PER_POINT = 32;  /* the cost of hashing one point */
constexpr int STEPS_PER_LAYER = 16;  /* in v2, replaces the costs per slot, member and point */

/* For a v2 member with at most this many points, hashing all of them is faster than trying the
 * sectors in order. */
constexpr int SPARSE_POINTS = 32;

constexpr int STEPS_PER_WORK = 2;    /* steps in the unit of cost of ring.h, which is about 5 ns */
constexpr int CANDIDATES_MAX = 1024; /* members that one pass can locate: 16 KiB of stack */
constexpr int CHUNK_POINTS = 256;    /* points hashed per batch, on the stack */

struct search {
    const struct rf_ring *ring;
    uint64_t hash;
    struct rf_ring_filter *filter; /* may be NULL */
    size_t wanted_count;           /* at most the number of members */
    size_t found_count;
    size_t steps;    /* the cost so far */
    uint16_t *slots; /* the results: room for `wanted_count`, of which `found_count` are set */
    bool uses_seen;  /* duplicates are detected by `seen`, and not by searching `slots` */
    uint64_t seen[RF_RING_SLOTS_MAX / 64 + 1]; /* a bit for each slot that is among the results */
    struct rf_ring_point candidates[CANDIDATES_MAX]; /* for the next results, nearest first */
    size_t candidates_count;
};

static bool is_found(const struct search *search, uint16_t slot)
{
    if (search->uses_seen) {
        return (search->seen[slot / 64] >> slot % 64 & 1) != 0;
    }
    for (size_t i = 0; i < search->found_count; i++) {
        if (search->slots[i] == slot) {
            return true;
        }
    }
    return false;
}

static inline bool is_wanted(const struct search *search, uint16_t slot)
{
    return !is_found(search, slot) &&
           (search->filter == nullptr || search->filter->accepts(search->filter, slot));
}

static void add_found(struct search *search, uint16_t slot)
{
    if (search->filter != nullptr && search->filter->take != nullptr) {
        search->filter->take(search->filter, slot);
    }
    if (search->uses_seen) {
        search->seen[slot / 64] |= (uint64_t)1 << slot % 64;
    }
    search->slots[search->found_count++] = slot;
}

/* Like steps_to_hash_rest, with a filter. Counting the accepted members means checking every slot,
 * so until the walk has cost that much, it returns only the cost of that check. */
static size_t steps_to_hash_wanted(const struct search *search)
{
    size_t steps = STEPS_PER_SLOT * search->ring->slots_count;
    if (search->steps < steps) {
        return steps;
    }
    for (size_t slot = 0; slot < search->ring->slots_count; slot++) {
        const struct rf_ring_member *member = rf_ring_member(search->ring, (uint16_t)slot);
        if (member != nullptr && is_wanted(search, (uint16_t)slot)) {
            steps += STEPS_PER_MEMBER + STEPS_PER_POINT * (size_t)member->replicas;
        }
    }
    return steps;
}

/* What find_rest would cost, in steps. Cost: O(found_count) without a filter. */
static size_t steps_to_hash_rest(const struct search *search)
{
    const struct rf_ring *ring = search->ring;
    if (search->wanted_count - search->found_count > CANDIDATES_MAX) {
        return SIZE_MAX;
    }
    if (ring->placement == RF_PLACEMENT_V2) {
        return STEPS_PER_LAYER * ring->layers.count;
    }
    if (search->filter != nullptr) {
        return steps_to_hash_wanted(search);
    }
    size_t points_count = ring->points_count;
    for (size_t i = 0; i < search->found_count; i++) {
        points_count -= rf_ring_member(ring, search->slots[i])->replicas;
    }
    /* A member has a fixed cost too, and moves up a sorted list. */
    const size_t members_count = ring->members_count - search->found_count;
    return STEPS_PER_SLOT * ring->slots_count + STEPS_PER_POINT * points_count +
           STEPS_PER_MEMBER * members_count;
}

/* Visits the points from `at` to the end of its line, and moves it to the next point. */
static void walk_line(struct search *search, struct rf_ring_cursor *at)
{
    const struct rf_ring *ring = search->ring;
    const size_t count = rf_ring_line_count(ring, at->line);
    const uint16_t *slots = rf_ring_row(ring, at->line).line->slots;
    search->steps += count - at->at;
    for (; at->at < count && search->found_count < search->wanted_count; at->at++) {
        const uint16_t slot =
            at->at < RF_RING_LINE_POINTS ? slots[at->at] : rf_ring_cursor_slot(ring, *at);
        if (is_wanted(search, slot)) {
            add_found(search, slot);
        }
    }
    at->at = count - 1;
    if (search->found_count < search->wanted_count) {
        *at = rf_ring_cursor_next(ring, *at);
    }
}

/* Walks until all are found, or until it is cheaper to hash the points of the others. */
static void walk(struct search *search)
{
    struct rf_ring_cursor at = rf_ring_cursor_find(search->ring, search->hash);
    size_t check_steps = search->wanted_count * FIRST_WALK_STEPS;
    while (search->found_count < search->wanted_count) {
        if (search->steps >= check_steps) {
            if (search->steps >= steps_to_hash_rest(search)) {
                return;
            }
            check_steps += check_steps / 4;
        }
        walk_line(search, &at);
    }
}

/* ---- members that the walk missed ---- */

/* The distance to a v2 member's first point at or after `hash`. */
static uint64_t distance_by_sectors(const struct rf_ring_slot *slot, uint64_t hash)
{
    const struct rf_slice disabled = rf_slice_text(slot->member.disabled_points);
    uint64_t nearest = UINT64_MAX;
    for (uint32_t done = 0; done < slot->member.replicas; done += RF_V2_SECTORS) {
        const struct rf_v2_words layer = rf_v2_words(slot->seed, done / RF_V2_SECTORS);
        /* After `i` sectors, all points that are nearer than i - 1 sectors have been seen. */
        for (uint32_t i = 0; i <= (nearest >> RF_V2_SECTOR_SHIFT) + 1; i++) {
            const uint32_t sector = ((uint32_t)(hash >> RF_V2_SECTOR_SHIFT) + i) % RF_V2_SECTORS;
            const uint32_t number = done + rf_v2_rank(layer, sector);
            if (number < slot->member.replicas && !rf_disabled_has(disabled, number)) {
                const uint64_t distance = rf_v2_position(layer, sector) - hash;
                nearest = MIN(distance, nearest);
            }
        }
    }
    return nearest;
}

/* A member's first point at or after `hash`. The result's `hash` is the clockwise distance. */
static struct rf_ring_point first_point(const struct rf_ring *ring, uint64_t hash, uint16_t slot)
{
    const struct rf_ring_member *member = rf_ring_member(ring, slot);
    if (ring->placement == RF_PLACEMENT_V2 && member->replicas > SPARSE_POINTS) {
        return (struct rf_ring_point){.hash = distance_by_sectors(rf_ring_slot(ring, slot), hash),
                                      .slot = slot};
    }
    const struct rf_slice disabled = rf_slice_text(member->disabled_points);
    uint64_t distance = UINT64_MAX;
    uint64_t points[CHUNK_POINTS];
    for (uint32_t done = 0; done < member->replicas; done += CHUNK_POINTS) {
        uint32_t left = member->replicas - done;
        uint32_t count = MIN(left, CHUNK_POINTS);
        rf_placement_points(ring->placement, rf_ring_member_hash_key(member), done, count, points);
        for (uint32_t i = 0; i < count; i++) {
            uint64_t each = points[i] - hash; /* wraps modulo 2^64 */
            distance = each < distance && !rf_disabled_has(disabled, done + i) ? each : distance;
        }
    }
    return (struct rf_ring_point){.hash = distance, .slot = slot};
}

static bool is_nearer(const struct rf_ring *ring, const struct rf_ring_point *a,
                      const struct rf_ring_point *b)
{
    return rf_ring_point_compare(ring, a, b) < 0;
}

/* Inserts a point into `count` sorted ones, the last of which is dropped. */
static void insert_sorted(const struct rf_ring *ring, struct rf_ring_point *points, size_t count,
                          struct rf_ring_point point)
{
    size_t at = 0;
    for (size_t end = count - 1; at < end;) {
        const size_t middle = at + (end - at) / 2;
        if (is_nearer(ring, &point, &points[middle])) {
            end = middle;
        } else {
            at = middle + 1;
        }
    }
    memmove(&points[at + 1], &points[at], (count - 1 - at) * sizeof(points[0]));
    points[at] = point;
}

static bool has_enough_candidates(const struct search *search)
{
    return search->candidates_count == search->wanted_count - search->found_count ||
           search->candidates_count == CANDIDATES_MAX;
}

static void add_candidate(void *user, struct rf_ring_point point)
{
    struct search *search = user;
    const bool is_full = has_enough_candidates(search);
    if (is_wanted(search, point.slot) &&
        (!is_full ||
         is_nearer(search->ring, &point, &search->candidates[search->candidates_count - 1]))) {
        search->candidates_count += !is_full;
        search->steps += search->candidates_count / 16;
        insert_sorted(search->ring, search->candidates, search->candidates_count, point);
    }
}

static void take_candidates(struct search *search)
{
    for (size_t i = 0; i < search->candidates_count; i++) {
        if (is_wanted(search, search->candidates[i].slot)) {
            add_found(search, search->candidates[i].slot);
        }
    }
    search->candidates_count = 0;
}

/* Appends the nearest members not yet found, in order. */
static void find_rest(struct search *search)
{
    for (size_t slot = 0; slot < search->ring->slots_count; slot++) {
        if (rf_ring_member(search->ring, (uint16_t)slot) != nullptr &&
            is_wanted(search, (uint16_t)slot)) {
            add_candidate(search, first_point(search->ring, search->hash, (uint16_t)slot));
        }
    }
    RF_ASSERT(search->candidates_count > 0);
    take_candidates(search);
}

/* Like walk, without a table. */
static void scan(struct search *search)
{
    const struct rf_ring *ring = search->ring;
    uint64_t first = search->hash;
    size_t count = search->wanted_count;
    size_t steps_left = 0; /* an estimate, at the rate of the last whole sector */
    while (search->found_count < search->wanted_count &&
           search->steps + steps_left < steps_to_hash_rest(search)) {
        const uint64_t last = rf_ring_scan_end(&ring->layers, first, count);
        const size_t work = rf_ring_scan(ring, first, last, add_candidate, search);
        search->steps += STEPS_PER_WORK * work;
        if (last - first == RF_V2_SECTOR_SPAN) {
            steps_left =
                STEPS_PER_WORK * work *
                ((search->wanted_count - search->found_count) / (search->candidates_count + 1));
        }
        /* Candidates can be of the same member, so the points after them may still be needed. */
        first = has_enough_candidates(search)
                    ? search->candidates[search->candidates_count - 1].hash
                    : last + 1;
        count = rf_ring_scan_widen(ring, count);
        take_candidates(search);
    }
}

size_t rf_ring_owners(const struct rf_ring *ring, uint64_t hash, size_t count, uint16_t *ret_slots)
{
    size_t work = 0;
    return rf_ring_owners_counted(ring, hash, count, ret_slots, &work);
}

size_t rf_ring_owners_counted(const struct rf_ring *ring, uint64_t hash, size_t count,
                              uint16_t *ret_slots, size_t *work)
{
    count = MIN(count, ring->members_count);
    *work += rf_ring_owners_where(ring, hash, nullptr, count, ret_slots);
    return count;
}

size_t rf_ring_owners_where(const struct rf_ring *ring, uint64_t hash,
                            struct rf_ring_filter *filter, size_t count, uint16_t *ret_slots)
{
    struct search search;
    search.ring = ring;
    search.hash = hash;
    search.filter = filter;
    search.wanted_count = count;
    search.found_count = search.steps = search.candidates_count = 0;
    search.slots = ret_slots;
    search.uses_seen =
        search.wanted_count > LINEAR_SEARCH_MAX; /* 8 KiB, not worth clearing for a few results */
    if (search.uses_seen) {
        memset(search.seen, 0, (ring->slots_count / 64 + 1) * sizeof(search.seen[0]));
    }
    uint16_t pinned;
    if (rf_ring_may_be_pinned(ring, hash) && count > 0 && rf_ring_find_pin(ring, hash, &pinned) &&
        is_wanted(&search, pinned)) {
        add_found(&search, pinned);
    }
    if (ring->block != nullptr) {
        walk(&search);
    } else {
        scan(&search);
    }
    while (search.found_count <
           search.wanted_count) { /* taking one candidate may rule out others */
        search.steps += steps_to_hash_rest(&search);
        find_rest(&search);
    }
    return search.steps / STEPS_PER_WORK + search.found_count;
}
