/* SPDX-License-Identifier: MIT
 *
 * segments.h - an interval map from all positions of the ring to the state of their keys.
 *
 * Only splitting allocates. So a rule first splits the map, which may fail, and then changes whole
 * segments, which cannot.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_SEGMENTS_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_SEGMENTS_H

#include "client/c/member/exclusive/keys.h"
#include "core/base/error.h"
#include "core/value/field.h"

struct rf_counterpart;

enum RF_ONE_BYTE rf_segment_state {
    RF_SEGMENT_EMPTY,     /* the application has no entries */
    RF_SEGMENT_HELD,      /* and offered to `other`, if that is set */
    RF_SEGMENT_OUTGOING,  /* stopped, and in the transfer to `other` */
    RF_SEGMENT_ARRIVING,  /* in the message that `other` is sending */
    RF_SEGMENT_COPIED,    /* in the first copy that `other` has sent */
    RF_SEGMENT_DROPPING,  /* stopped, and to be dropped */
    RF_SEGMENT_OVERDUE,   /* one key that was left out of a transfer, and is to be dropped */
    RF_SEGMENT_RESETTING, /* stopped, and to be reset */
};

enum RF_ONE_BYTE rf_reset_reason {
    RF_RESET_NONE,
    RF_RESET_NEW_GROUP,
    RF_RESET_CRASH,
    RF_RESET_PREDECESSOR, /* a crash that no watch has shown */
    RF_RESET_TIMEOUT,
    RF_RESET_CONFLICT,
    RF_RESET_NOT_EXCLUSIVE,
    RF_RESET_PLACEMENT,
};

enum { RF_RESET_REASONS_COUNT = RF_RESET_PLACEMENT + 1 };

/* It begins after the previous segment. */
struct rf_segment {
    uint64_t last;
    uint64_t
        missing_ns; /* since when the keys are missing; 0: they are not, or the limit restarts */
    struct rf_counterpart *other;
    struct rf_counterpart *copied_to;     /* whose first copy has these held keys */
    struct rf_counterpart *expected_from; /* whose offer was accepted */
    /* Other members, in the ring and in the next ring. Only set where a rule needs them. */
    struct rf_counterpart *owner;
    struct rf_counterpart *next_owner;
    enum rf_segment_state state;
    enum rf_reset_reason reason; /* why the keys are to be reset without waiting for the limit */
    bool is_owned;
    bool is_next_owned;
    bool is_selected; /* scratch space for one rule */
};

struct rf_segments {
    struct rf_segment *items; /* ascending; the last ends at UINT64_MAX */
    size_t count;
    struct rf_range *ranges; /* [count], for rf_segments_selected */
};

#define RF_SEGMENTS_EACH(segment, segments)                                                     \
    for (struct rf_segment *segment = (segments)->items, *end_ = (segment) + (segments)->count; \
         (segment) < end_; (segment)++)

/* Selects the segments for which `condition` holds, and deselects the others. */
#define RF_SEGMENTS_SELECT(segment, segments, condition) \
    do {                                                 \
        RF_SEGMENTS_EACH(segment, segments) {            \
            (segment)->is_selected = (condition);        \
        }                                                \
    } while (0)

/* Starts with one empty segment. Returns false if out of memory; rf_segments_fini may follow. */
RF_NODISCARD bool rf_segments_init(struct rf_segments *segments);
void rf_segments_fini(struct rf_segments *segments);

static inline uint64_t rf_segment_first(const struct rf_segments *segments,
                                        const struct rf_segment *segment)
{
    return segment == segments->items ? 0 : segment[-1].last + 1;
}

const struct rf_segment *rf_segments_find(const struct rf_segments *segments, uint64_t position);

/*
 * Splits the segments at the ends of `ranges`, which ascend and do not overlap, and selects exactly
 * those within them. Returns false, and changes nothing, if out of memory.
 */
RF_NODISCARD bool rf_segments_split(struct rf_segments *segments, const struct rf_range *ranges,
                                    size_t count);

/* Joins neighbors that have the same state. */
void rf_segments_merge(struct rf_segments *segments);

/* The keys of the selected segments. Lifetime: until the next call of this or rf_segments_split. */
struct regfast_keys rf_segments_selected(struct rf_segments *segments, enum rf_placement placement);

#endif
