/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/values/set.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/ring/arcs.h"

void rf_set_add(struct rf_set_builder *builder, struct rf_range range)
{
    const size_t count = rf_set_count(builder->set);
    if (builder->set != nullptr) {
        struct rf_range *previous = &builder->set->ranges[count - 1];
        if (range.first <= previous->last || range.first - 1 == previous->last) {
            previous->last = MAX(previous->last, range.last);
            return;
        }
    }
    if (builder->set == nullptr || count == builder->capacity) {
        builder->capacity = 2 * count + 4;
        builder->set = rf_realloc_waiting(builder->set, sizeof(struct rf_set) +
                                                            builder->capacity * sizeof(range));
    }
    builder->set->ranges[count] = range;
    builder->set->count = count + 1;
}

const struct rf_set *rf_set_finish(struct rf_set_builder *builder, struct rf_heap *heap)
{
    rf_heap_add(heap, builder->set);
    return builder->set;
}

const struct rf_set *rf_set_all(struct rf_heap *heap)
{
    struct rf_set_builder result = {};
    rf_set_add(&result, (struct rf_range){0, UINT64_MAX});
    return rf_set_finish(&result, heap);
}

const struct rf_set *rf_set_copy(struct rf_heap *heap, const struct rf_set *set)
{
    struct rf_set_builder result = {};
    for (size_t i = 0; i < rf_set_count(set); i++) {
        rf_set_add(&result, set->ranges[i]);
    }
    return rf_set_finish(&result, heap);
}

static int compare_positions(const void *a, const void *b)
{
    const uint64_t first = *(const uint64_t *)a;
    const uint64_t second = *(const uint64_t *)b;
    return (first > second) - (first < second);
}

const struct rf_set *rf_set_of(struct rf_heap *heap, uint64_t *positions, size_t count)
{
    if (count == 0) {
        return nullptr;
    }
    qsort(positions, count, sizeof(positions[0]), compare_positions);
    struct rf_set_builder result = {};
    for (size_t i = 0; i < count; i++) {
        rf_set_add(&result, (struct rf_range){positions[i], positions[i]});
    }
    return rf_set_finish(&result, heap);
}

const struct rf_set *rf_set_union(const struct rf_set *a, const struct rf_set *b)
{
    if (a == nullptr || b == nullptr) {
        return a != nullptr ? a : b;
    }
    struct rf_set_builder result = {};
    for (size_t i = 0, j = 0; i < a->count || j < b->count;) {
        const bool is_a_next =
            i < a->count && (j == b->count || a->ranges[i].first < b->ranges[j].first);
        if (is_a_next) {
            rf_set_add(&result, a->ranges[i]);
            i++;
        } else {
            rf_set_add(&result, b->ranges[j]);
            j++;
        }
    }
    return rf_set_finish(&result, a->header.heap);
}

void rf_set_merge(struct rf_set_merger *merger, const struct rf_set *set)
{
    if (set == nullptr) {
        return;
    }
    size_t level = 0;
    for (; merger->levels[level] != nullptr; level++) {
        set = rf_set_union(set, merger->levels[level]);
        merger->levels[level] = nullptr;
    }
    merger->levels[level] = set;
}

const struct rf_set *rf_set_merged(const struct rf_set_merger *merger)
{
    const struct rf_set *result = nullptr;
    for (size_t level = 0; level < RF_MERGER_LEVELS; level++) {
        result = rf_set_union(result, merger->levels[level]);
    }
    return result;
}

/* Returns the first index from `at` whose range ends at or after a position, or the count. */
static size_t skip_to(const struct rf_set *set, size_t at, uint64_t position)
{
    while (at < set->count && set->ranges[at].last < position) {
        at++;
    }
    return at;
}

/* Returns the same as skip_to from the index 0, in logarithmic time. */
static size_t search(const struct rf_set *set, uint64_t position)
{
    size_t low = 0;
    size_t high = set->count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (set->ranges[middle].last < position) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

const struct rf_set *rf_set_intersect(const struct rf_set *a, const struct rf_set *b)
{
    if (a == nullptr || b == nullptr) {
        return nullptr;
    }
    struct rf_set_builder result = {};
    /* Each step intersects every failed batch with all pending keys, so this must not visit all of
     * those. */
    size_t at = search(b, a->ranges[0].first);
    for (size_t i = 0; i < a->count; i++) {
        const struct rf_range range = a->ranges[i];
        at = skip_to(b, at, range.first);
        for (size_t j = at; j < b->count && b->ranges[j].first <= range.last; j++) {
            rf_set_add(&result, (struct rf_range){MAX(range.first, b->ranges[j].first),
                                                  MIN(range.last, b->ranges[j].last)});
        }
    }
    return rf_set_finish(&result, a->header.heap);
}

/* Adds the parts of a range that are outside `gaps`, of which those before `at` end before it. */
static void add_outside(struct rf_set_builder *result, struct rf_range range,
                        const struct rf_set *gaps, size_t at)
{
    for (; at < gaps->count && gaps->ranges[at].first <= range.last; at++) {
        const struct rf_range gap = gaps->ranges[at];
        if (gap.first > range.first) {
            rf_set_add(result, (struct rf_range){range.first, gap.first - 1});
        }
        if (gap.last >= range.last) {
            return;
        }
        range.first = gap.last + 1;
    }
    rf_set_add(result, range);
}

const struct rf_set *rf_set_minus(const struct rf_set *a, const struct rf_set *b)
{
    if (a == nullptr || b == nullptr) {
        return a;
    }
    struct rf_set_builder result = {};
    for (size_t i = 0, at = 0; i < a->count; i++) {
        at = skip_to(b, at, a->ranges[i].first);
        add_outside(&result, a->ranges[i], b, at);
    }
    return rf_set_finish(&result, a->header.heap);
}

const struct rf_set *rf_set_prefix(const struct rf_set *set, double share)
{
    if (set == nullptr) {
        return nullptr;
    }
    struct rf_set_builder result = {};
    uint64_t left = MAX((uint64_t)(share * (double)RF_RING_POSITIONS), 1);
    for (size_t i = 0; i < set->count && left > 0; i++) {
        const struct rf_range range = set->ranges[i];
        const uint64_t distance = MIN(range.last - range.first, left - 1);
        rf_set_add(&result, (struct rf_range){range.first, range.first + distance});
        left -= distance + 1;
    }
    return rf_set_finish(&result, set->header.heap);
}

bool rf_set_contains(const struct rf_set *set, uint64_t position)
{
    if (set == nullptr) {
        return false;
    }
    const size_t at = search(set, position);
    return at < set->count && set->ranges[at].first <= position;
}

bool rf_set_overlaps(const struct rf_set *a, const struct rf_set *b)
{
    for (size_t i = 0, at = 0; b != nullptr && i < rf_set_count(a); i++) {
        at = skip_to(b, at, a->ranges[i].first);
        if (at < b->count && b->ranges[at].first <= a->ranges[i].last) {
            return true;
        }
    }
    return false;
}

bool rf_set_covers(const struct rf_set *set, const struct rf_set *part)
{
    if (set == nullptr) {
        return part == nullptr;
    }
    for (size_t i = 0, at = 0; i < rf_set_count(part); i++) {
        at = skip_to(set, at, part->ranges[i].last);
        if (at == set->count || set->ranges[at].first > part->ranges[i].first) {
            return false;
        }
    }
    return true;
}

bool rf_set_equal(const struct rf_set *a, const struct rf_set *b)
{
    if (a == b || a == nullptr || b == nullptr) {
        return a == b;
    }
    return a->count == b->count &&
           memcmp(a->ranges, b->ranges, a->count * sizeof(a->ranges[0])) == 0;
}

double rf_set_share(const struct rf_set *set)
{
    unsigned __int128 positions = 0;
    for (size_t i = 0; i < rf_set_count(set); i++) {
        positions += (unsigned __int128)(set->ranges[i].last - set->ranges[i].first) + 1;
    }
    return (double)positions / (double)RF_RING_POSITIONS;
}
