/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/segments.h"

#include <stdlib.h>

bool rf_segments_init(struct rf_segments *segments)
{
    *segments = (struct rf_segments){.items = malloc(sizeof(segments->items[0])),
                                     .ranges = malloc(sizeof(segments->ranges[0]))};
    if (segments->items == NULL || segments->ranges == NULL) {
        return false;
    }
    segments->items[segments->count++] = (struct rf_segment){.last = UINT64_MAX};
    return true;
}

void rf_segments_fini(struct rf_segments *segments)
{
    free(segments->items);
    free(segments->ranges);
}

const struct rf_segment *rf_segments_find(const struct rf_segments *segments, uint64_t position)
{
    size_t low = 0;
    for (size_t high = segments->count - 1; low < high;) {
        const size_t middle = (low + high) / 2;
        if (segments->items[middle].last < position) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return &segments->items[low];
}

bool rf_segments_split(struct rf_segments *segments, const struct rf_range *ranges, size_t count)
{
    const size_t capacity = segments->count + 2 * count;
    struct rf_segments split = {.items = malloc(capacity * sizeof(split.items[0])),
                                .ranges = malloc(capacity * sizeof(split.ranges[0]))};
    if (split.items == NULL || split.ranges == NULL) {
        rf_segments_fini(&split);
        return false;
    }
    const struct rf_segment *old = segments->items;
    size_t at = 0;
    for (uint64_t first = 0;;) {
        struct rf_segment *piece = &split.items[split.count++];
        *piece = *old;
        piece->is_selected = at < count && ranges[at].first <= first;
        if (at < count) {
            const uint64_t last = piece->is_selected ? ranges[at].last : ranges[at].first - 1;
            piece->last = last < piece->last ? last : piece->last;
            at += piece->last == ranges[at].last;
        }
        if (piece->last == UINT64_MAX) {
            break;
        }
        old += piece->last == old->last;
        first = piece->last + 1;
    }
    rf_segments_fini(segments);
    *segments = split;
    return true;
}

static bool is_same(const struct rf_segment *a, const struct rf_segment *b)
{
    return a->state == b->state && a->other == b->other && a->is_owned == b->is_owned &&
           a->is_next_owned == b->is_next_owned && a->owner == b->owner &&
           a->next_owner == b->next_owner && a->copied_to == b->copied_to &&
           a->expected_from == b->expected_from && a->missing_ns == b->missing_ns &&
           a->reason == b->reason;
}

void rf_segments_merge(struct rf_segments *segments)
{
    size_t count = 0;
    RF_SEGMENTS_EACH(segment, segments) {
        count += count == 0 || !is_same(&segments->items[count - 1], segment);
        segments->items[count - 1] = *segment;
    }
    segments->count = count;
}

struct regfast_keys rf_segments_selected(struct rf_segments *segments, enum rf_placement placement)
{
    size_t count = 0;
    RF_SEGMENTS_EACH(segment, segments) {
        if (!segment->is_selected) {
            continue;
        }
        if (count == 0 || !segment[-1].is_selected) {
            segments->ranges[count++].first = rf_segment_first(segments, segment);
        }
        segments->ranges[count - 1].last = segment->last;
    }
    return (struct regfast_keys){placement, segments->ranges, count, NULL};
}
