/* SPDX-License-Identifier: MIT
 *
 * arcs.c - computes shares and differences by walking the points of rings.
 *
 * An arc runs from just after one point up to and including the next, and has one owner. The points
 * of two rings together divide the circle into arcs that have one owner in each ring. A pin cuts
 * its one position out of an arc.
 */
#include "core/ring/arcs.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/scope.h"
#include "core/ring/line.h"
#include "core/ring/points.h"
#include "core/ring/scan.h"

constexpr int PAIRS_CAPACITY_MIN = 64;
constexpr int CHUNK_POINTS = 256; /* hashed per batch, on the stack */

/* Moved positions by (from, to) pair, in a hash table that is at most half full. */
struct pairs {
    struct rf_ring_move *moves; /* [capacity]; positions == 0: free */
    size_t capacity;            /* a power of two */
    size_t count;
};

/* ---- pairs ---- */

static size_t find_pair(const struct pairs *pairs, uint16_t from, uint16_t to)
{
    /* Fibonacci hashing: the upper bits of the product depend on all lower bits. */
    uint64_t key = (uint64_t)from << 16 | to;
    size_t at = (size_t)(key * UINT64_C(0x9e3779b97f4a7c15) >> 32) & (pairs->capacity - 1);
    while (pairs->moves[at].positions != 0 &&
           (pairs->moves[at].from != from || pairs->moves[at].to != to)) {
        at = (at + 1) & (pairs->capacity - 1);
    }
    return at;
}

static bool grow_pairs(struct pairs *pairs)
{
    struct pairs larger = {.capacity = pairs->capacity == 0 ? (size_t)PAIRS_CAPACITY_MIN
                                                            : 2 * pairs->capacity,
                           .count = pairs->count};
    larger.moves = calloc(larger.capacity, sizeof(larger.moves[0]));
    if (larger.moves == nullptr) {
        return false;
    }
    for (size_t i = 0; i < pairs->capacity; i++) {
        if (pairs->moves[i].positions != 0) {
            larger.moves[find_pair(&larger, pairs->moves[i].from, pairs->moves[i].to)] =
                pairs->moves[i];
        }
    }
    free(pairs->moves);
    *pairs = larger;
    return true;
}

static bool add_to_pair(struct pairs *pairs, uint16_t from, uint16_t to,
                        unsigned __int128 positions)
{
    if (2 * (pairs->count + 1) > pairs->capacity && !grow_pairs(pairs)) {
        return false;
    }
    struct rf_ring_move *move = &pairs->moves[find_pair(pairs, from, to)];
    pairs->count += move->positions == 0 ? 1 : 0;
    move->from = from;
    move->to = to;
    move->positions += positions;
    return true;
}

static int compare_moves(const void *a, const void *b)
{
    const struct rf_ring_move *x = a;
    const struct rf_ring_move *y = b;
    if (x->positions != y->positions) {
        return x->positions > y->positions ? -1 : 1;
    }
    return x->from != y->from ? (int)x->from - y->from : (int)x->to - y->to;
}

/* Compacts and sorts the used entries. */
static void sort_pairs(struct pairs *pairs)
{
    size_t used = 0;
    for (size_t i = 0; i < pairs->capacity; i++) {
        if (pairs->moves[i].positions != 0) {
            pairs->moves[used++] = pairs->moves[i];
        }
    }
    RF_ASSERT(used == pairs->count);
    if (used > 0) {
        qsort(pairs->moves, used, sizeof(pairs->moves[0]), compare_moves);
    }
}

/* ---- matching members by id ---- */

static int compare_slots(const void *a, const void *b, void *ring)
{
    return strcmp(rf_ring_member(ring, *(const uint16_t *)a)->id,
                  rf_ring_member(ring, *(const uint16_t *)b)->id);
}

/* The slots in use, sorted by id, or NULL if out of memory. */
static uint16_t *sort_slots(const struct rf_ring *ring)
{
    uint16_t *slots = malloc(ring->members_count * sizeof(slots[0]));
    size_t count = 0;
    for (size_t slot = 0; slots != nullptr && slot < ring->slots_count; slot++) {
        if (rf_ring_member(ring, (uint16_t)slot) != nullptr) {
            slots[count++] = (uint16_t)slot;
        }
    }
    if (slots != nullptr) {
        qsort_r(slots, count, sizeof(slots[0]), compare_slots, (void *)ring);
    }
    return slots;
}

/* Maps each slot of `after` to the same member's slot in `before`, or to RF_RING_NO_SLOT. */
static bool map_slots(const struct rf_ring *before, const struct rf_ring *after,
                      uint16_t *ret_slots)
{
    RF_AUTO_FREE uint16_t *old_slots = sort_slots(before);
    RF_AUTO_FREE uint16_t *new_slots = sort_slots(after);
    if (old_slots == nullptr || new_slots == nullptr) {
        return false;
    }
    size_t old_at = 0;
    for (size_t i = 0; i < after->members_count; i++) {
        const char *id = rf_ring_member(after, new_slots[i])->id;
        int order = 1;
        while (old_at < before->members_count &&
               (order = strcmp(rf_ring_member(before, old_slots[old_at])->id, id)) < 0) {
            old_at++;
        }
        ret_slots[new_slots[i]] = order == 0 ? old_slots[old_at] : (uint16_t)RF_RING_NO_SLOT;
    }
    return true;
}

/* ---- walking ---- */

/* An iterator over the points of a ring, which may be NULL. */
struct walk {
    const struct rf_ring *ring;
    struct rf_ring_cursor at;
    size_t left;   /* remaining points, including this one */
    uint64_t last; /* the last position of the current arc; UINT64_MAX after the last point */
    uint16_t slot;

    /* Without a table, at.line is a sector, and these are its points. */
    struct rf_ring_point *points; /* followed by the scratch space of load_sector */
    size_t points_count;
};

static void collect(void *user, struct rf_ring_point point)
{
    struct walk *walk = user;
    walk->points[walk->ring->layers.count + walk->points_count++] = point;
}

/* A bucket sort, with as many buckets as points. */
static void load_sector(struct walk *walk, uint64_t sector)
{
    const struct rf_ring *ring = walk->ring;
    const uint64_t first = sector << RF_V2_SECTOR_SHIFT;
    walk->at = (struct rf_ring_cursor){.line = sector};
    walk->points_count = 0;
    (void)rf_ring_scan(ring, first, first | RF_V2_SECTOR_SPAN, collect, walk);
    const size_t count = walk->points_count;
    struct rf_ring_point *found = &walk->points[ring->layers.count];
    uint32_t *ends = memset(&found[count], 0, count * sizeof(ends[0]));
    for (size_t i = 0; i < count; i++) {
        ends[rf_ring_part_of(found[i].hash * RF_V2_SECTORS, count)]++;
    }
    for (size_t i = 1; i < count; i++) {
        ends[i] += ends[i - 1];
    }
    for (size_t i = 0; i < count; i++) {
        walk->points[--ends[rf_ring_part_of(found[i].hash * RF_V2_SECTORS, count)]] = found[i];
    }
    const int code = rf_ring_points_sort(ring, walk->points, count, nullptr);
    RF_ASSERT(code == 0 || code == -EEXIST); /* the points are sorted in both cases */
}

/* Reads the point at walk->at. */
static void read_point(struct walk *walk)
{
    if (walk->points == nullptr) {
        walk->last = rf_ring_cursor_hash(walk->ring, walk->at);
        walk->slot = rf_ring_cursor_slot(walk->ring, walk->at);
    } else {
        while (walk->at.at == walk->points_count) {
            load_sector(walk, (walk->at.line + 1) % RF_V2_SECTORS);
        }
        walk->last = walk->points[walk->at.at].hash;
        walk->slot = walk->points[walk->at.at].slot;
    }
    walk->last = walk->left > 0 ? walk->last : UINT64_MAX;
}

/* Returns false if out of memory. Free walk->points at the end. */
static bool walk_begin(struct walk *walk, const struct rf_ring *ring)
{
    *walk = (struct walk){.ring = ring, .last = UINT64_MAX, .slot = RF_RING_NO_SLOT};
    if (ring == nullptr) {
        return true;
    }
    if (ring->block != nullptr) {
        walk->at = rf_ring_cursor_find(ring, 0);
    } else {
        walk->points = calloc(ring->layers.count, 2 * sizeof(walk->points[0]) + sizeof(uint32_t));
        if (walk->points == nullptr) {
            return false;
        }
        load_sector(walk, 0);
    }
    walk->left = ring->points_count;
    read_point(walk);
    return true;
}

static void pass(struct walk *walk, uint64_t position)
{
    while (walk->left > 0 && walk->last == position) {
        walk->at = walk->points == nullptr
                       ? rf_ring_cursor_next(walk->ring, walk->at)
                       : (struct rf_ring_cursor){walk->at.line, walk->at.at + 1};
        walk->left--;
        read_point(walk);
    }
}

/* The first point at or after `hash`, wrapping. */
static struct rf_ring_point point_at(const struct rf_ring *ring, uint64_t hash)
{
    if (ring->block == nullptr) {
        return rf_ring_scan_next(ring, hash);
    }
    const struct rf_ring_cursor at = rf_ring_cursor_find(ring, hash);
    return (struct rf_ring_point){.hash = rf_ring_cursor_hash(ring, at),
                                  .slot = rf_ring_cursor_slot(ring, at)};
}

/*
 * Applies the pins of a ring, which may be NULL, to an arc that starts at `first`: it ends before
 * the next pin, or consists of the pin at `first`.
 */
static void cut_at_pin(const struct rf_ring *ring, uint64_t first, uint64_t *last, uint16_t *owner)
{
    const struct rf_ring_point *pin = rf_ring_next_pin(ring, first);
    if (pin != nullptr && pin->hash == first) {
        *last = first;
        *owner = pin->slot;
    } else if (pin != nullptr && pin->hash <= *last) {
        *last = pin->hash - 1;
    }
}

/* Sums the arcs whose owner differs. `same` maps slots of `after` to slots of `before`. */
static bool find_moves(const struct rf_ring *before, const struct rf_ring *after,
                       const uint16_t *same, struct pairs *pairs)
{
    struct walk old_walk = {};
    struct walk new_walk = {};
    bool is_ok = walk_begin(&old_walk, before) && walk_begin(&new_walk, after);
    for (unsigned __int128 first = 0; is_ok && first < RF_RING_POSITIONS;) {
        uint64_t last = MIN(old_walk.last, new_walk.last);
        uint16_t from = old_walk.slot;
        uint16_t to = new_walk.slot;
        cut_at_pin(before, (uint64_t)first, &last, &from);
        cut_at_pin(after, (uint64_t)first, &last, &to);
        const unsigned __int128 size = last - first + 1;
        is_ok = from == (same != nullptr ? same[to] : to) || add_to_pair(pairs, from, to, size);
        pass(&old_walk, last);
        pass(&new_walk, last);
        first += size;
    }
    free(old_walk.points);
    free(new_walk.points);
    return is_ok;
}

/* ---- public ---- */

int rf_ring_add_shares(struct rf_ring *ring, struct rf_error *err)
{
    if (ring == nullptr || ring->shares != nullptr) {
        return 0;
    }
    struct walk walk;
    uint64_t *shares = calloc(ring->slots_count, sizeof(shares[0]));
    if (shares == nullptr || !walk_begin(&walk, ring)) {
        free(shares);
        return rf_ring_fail(ring->points_count, err);
    }
    for (uint64_t previous = rf_ring_scan_previous(ring, 0); walk.left > 0; pass(&walk, previous)) {
        shares[walk.slot] += walk.last - previous;
        previous = walk.last;
    }
    free(walk.points);
    ring->shares = shares;
    return 0;
}

unsigned __int128 rf_ring_share(const struct rf_ring *ring, uint16_t slot)
{
    RF_ASSERT(slot < ring->slots_count);
    /* The owner of position 0 owns at least one position, so its share of 0 means 2^64. */
    const bool has_all = ring->shares[slot] == 0 && rf_ring_member(ring, slot) != nullptr &&
                         slot == point_at(ring, 0).slot;
    return has_all ? RF_RING_POSITIONS : ring->shares[slot];
}

int rf_ring_diff(const struct rf_ring *before, const struct rf_ring *after,
                 struct rf_ring_move **ret_moves, size_t *ret_moves_count, struct rf_error *err)
{
    RF_ASSERT(before == nullptr || after == nullptr || before->placement == after->placement);
    struct pairs pairs = {};
    uint16_t *same = nullptr;
    bool has_memory = true;
    if (before != nullptr && after != nullptr) {
        same = malloc(after->slots_count * sizeof(same[0]));
        has_memory = same != nullptr && map_slots(before, after, same);
    }
    has_memory = has_memory && find_moves(before, after, same, &pairs);
    free(same);
    if (!has_memory) {
        free(pairs.moves);
        return rf_error_set(err, -ENOMEM, "difference of two rings: out of memory");
    }
    sort_pairs(&pairs);
    *ret_moves = pairs.moves;
    *ret_moves_count = pairs.count;
    return 0;
}

/* The state of rf_ring_each_lost. Its functions return false to stop. */
struct loss {
    const struct rf_ring *before, *after;
    uint16_t slot;
    rf_ring_arc_fn *report;
    void *user;
    size_t pins_count; /* those of `before` that have been passed */
};

/* Reports the parts of first..last that the member does not own in `after`. */
static bool report_lost(const struct loss *loss, uint64_t first, uint64_t last)
{
    const struct rf_ring *after = loss->after;
    if (after == nullptr) {
        return loss->report(loss->user, first, last, RF_RING_NO_SLOT);
    }
    const char *id = rf_ring_member(loss->before, loss->slot)->id;
    for (;;) {
        const struct rf_ring_point point = point_at(after, first);
        const bool has_wrapped = point.hash < first;
        uint64_t end = has_wrapped || point.hash > last ? last : point.hash;
        uint16_t to = point.slot;
        cut_at_pin(after, first, &end, &to);
        if (strcmp(rf_ring_member(after, to)->id, id) != 0 &&
            !loss->report(loss->user, first, end, to)) {
            return false;
        }
        if (end == last) {
            return true;
        }
        first = end + 1;
    }
}

/* Passes the pins of `before` up to the position `last`, and visits the member's own. */
static bool visit_pins(struct loss *loss, uint64_t last)
{
    const struct rf_ring_pins *pins = loss->before->pins;
    while (pins != nullptr && loss->pins_count < pins->count &&
           pins->list[loss->pins_count].hash <= last) {
        const struct rf_ring_point pin = pins->list[loss->pins_count++];
        if (pin.slot == loss->slot && !report_lost(loss, pin.hash, pin.hash)) {
            return false;
        }
    }
    return true;
}

/* Visits the arc of one of the member's points, and before it the pins that precede it. */
static bool visit_arc(struct loss *loss, uint64_t first, uint64_t last)
{
    for (;;) {
        uint64_t end = last;
        uint16_t pinned = RF_RING_NO_SLOT;
        cut_at_pin(loss->before, first, &end, &pinned);
        if (!visit_pins(loss, first) ||
            (pinned == RF_RING_NO_SLOT && !report_lost(loss, first, end))) {
            return false;
        }
        if (end == last) {
            return true;
        }
        first = end + 1;
    }
}

static bool visit_arcs_by_scans(struct loss *loss)
{
    const struct rf_ring *before = loss->before;
    const size_t count = rf_ring_points_sum(before, &loss->slot, 1);
    struct rf_ring_point *points = nullptr;
    bool is_ok = rf_ring_points_make(before, &loss->slot, 1, &points, nullptr) == 0;
    uint64_t wraps_after = UINT64_MAX; /* the last point, if the member has the first */
    for (size_t i = 0; is_ok && i < count; i++) {
        const uint64_t last = points[i].hash;
        if ((i > 0 && points[i - 1].hash == last) || point_at(before, last).slot != loss->slot) {
            continue; /* an equal point comes first */
        }
        const uint64_t from = rf_ring_scan_previous(before, last);
        wraps_after = from < last ? wraps_after : from;
        is_ok = visit_arc(loss, from < last ? from + 1 : 0, last);
    }
    free(points);
    return is_ok && (wraps_after == UINT64_MAX || visit_arc(loss, wraps_after + 1, UINT64_MAX));
}

static bool visit_arcs_in_table(struct loss *loss)
{
    const struct rf_ring *before = loss->before;
    struct rf_ring_cursor at = rf_ring_cursor_find(before, 0);
    struct rf_ring_cursor previous = at;
    /* The first point is visited twice: it also owns the arc after the last point. */
    for (size_t i = 0; i <= before->points_count; i++) {
        if (rf_ring_cursor_slot(before, at) == loss->slot) {
            const uint64_t from = rf_ring_cursor_hash(before, previous);
            const uint64_t last =
                i < before->points_count ? rf_ring_cursor_hash(before, at) : UINT64_MAX;
            if ((i == 0 || from < last) && !visit_arc(loss, i == 0 ? 0 : from + 1, last)) {
                return false;
            }
        }
        previous = at;
        at = rf_ring_cursor_next(before, at);
    }
    return true;
}

bool rf_ring_each_lost(const struct rf_ring *before, uint16_t slot, const struct rf_ring *after,
                       rf_ring_arc_fn *report, void *user)
{
    RF_ASSERT(after == nullptr || before->placement == after->placement);
    struct loss loss = {
        .before = before, .after = after, .slot = slot, .report = report, .user = user};
    if (before->block == nullptr) {
        return visit_arcs_by_scans(&loss) && visit_pins(&loss, UINT64_MAX);
    }
    return visit_arcs_in_table(&loss) && visit_pins(&loss, UINT64_MAX);
}

uint64_t rf_ring_previous_point(const struct rf_ring *ring, uint64_t position)
{
    return rf_ring_scan_previous(ring, position);
}

uint16_t rf_ring_next_member(const struct rf_ring *ring, uint64_t position)
{
    return point_at(ring, position + 1).slot;
}

uint64_t rf_ring_arc_end(const struct rf_ring *ring, uint64_t position)
{
    struct rf_ring_point point = point_at(ring, position);
    uint64_t end = point.hash < position ? UINT64_MAX : point.hash;
    cut_at_pin(ring, position, &end, &point.slot);
    return end;
}

/*
 * Finds the owner's point that is stored at `stored`: the point at that position, or the last one
 * before it (see rf_ring_takes_nearest).
 */
static void find_point(const struct rf_ring *ring, uint64_t stored,
                       struct rf_ring_location *location)
{
    const struct rf_ring_member *member = rf_ring_member(ring, location->slot);
    location->point = stored + 1; /* the farthest */
    for (uint32_t first = 0; first < member->replicas && location->point != stored;
         first += CHUNK_POINTS) {
        uint64_t chunk[CHUNK_POINTS];
        uint32_t left = member->replicas - first;
        uint32_t count = MIN(left, CHUNK_POINTS);
        rf_placement_points(ring->placement, rf_ring_member_hash_key(member), first, count, chunk);
        for (uint32_t i = 0; i < count; i++) {
            if (stored - chunk[i] < stored - location->point) {
                location->point = chunk[i];
                location->number = first + i;
            }
        }
    }
}

void rf_ring_locate(const struct rf_ring *ring, uint64_t hash,
                    struct rf_ring_location *ret_location)
{
    const struct rf_ring_point first = point_at(ring, hash);
    struct rf_ring_location location = {.slot = first.slot};
    find_point(ring, first.hash, &location);
    RF_ASSERT(location.slot == rf_ring_owner(ring, hash) || rf_ring_may_be_pinned(ring, hash));
    *ret_location = location;
}
