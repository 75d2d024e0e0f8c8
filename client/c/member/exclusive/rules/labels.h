/* SPDX-License-Identifier: MIT
 *
 * labels.h - orders two members' entries for one key. Lists of labels are values like sets.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_RULES_LABELS_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_RULES_LABELS_H

#include "client/c/member/exclusive/rules/set.h"

/* The cut of entries that nobody is known to have continued elsewhere. */
#define RF_CUT_INFINITE UINT64_MAX

/* Its times come from the members' logical clocks. */
struct rf_label {
    uint64_t born; /* when this history of writes began; 0 without a request since the reset */
    uint64_t cut;  /* when the entries were reset or became a spare, without a request since */
    bool is_held;  /* otherwise the key is a spare */
};

bool rf_label_beats(struct rf_label label, struct rf_label other);

/* Whether the winner has all the writes of the loser. */
bool rf_label_is_part_of(struct rf_label loser, struct rf_label winner);
bool rf_label_is_held(struct rf_label label);
bool rf_label_is_unused(struct rf_label label);

struct rf_span {
    struct rf_range range;
    struct rf_label label;
};

struct rf_labels {
    struct rf_heap_header header;
    size_t count;
    struct rf_span spans[]; /* ascending; they do not overlap */
};

static inline size_t rf_labels_count(const struct rf_labels *labels)
{
    return labels != NULL ? labels->count : 0;
}

/* It starts zeroed, and must be finished. */
struct rf_labels_builder {
    struct rf_labels *labels;
    size_t capacity;
};

/* Appends a span that starts after the last one. */
void rf_labels_add(struct rf_labels_builder *builder, struct rf_span span);
const struct rf_labels *rf_labels_finish(struct rf_labels_builder *builder, struct rf_heap *heap);

const struct rf_labels *rf_label_all(const struct rf_set *keys, struct rf_label label);
const struct rf_labels *rf_labels_copy(struct rf_heap *heap, const struct rf_labels *labels);
const struct rf_labels *rf_labels_within(const struct rf_labels *labels, const struct rf_set *keys);
const struct rf_labels *rf_labels_without(const struct rf_labels *labels,
                                          const struct rf_set *keys);

/* Adds other labels, which replace those of the same keys. */
const struct rf_labels *rf_labels_with(const struct rf_labels *labels,
                                       const struct rf_labels *other);

const struct rf_set *rf_labels_keys(const struct rf_labels *labels);
const struct rf_set *rf_labels_where(const struct rf_labels *labels,
                                     bool (*matches)(struct rf_label));

/* A range that two lists have. It starts zeroed, and they are visited in ascending order. */
struct rf_overlap {
    struct rf_range range;
    struct rf_label own, other;
    size_t own_at, other_at;
};

bool rf_labels_next_overlap(const struct rf_labels *own, const struct rf_labels *other,
                            struct rf_overlap *overlap);

#endif
