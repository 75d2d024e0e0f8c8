/* SPDX-License-Identifier: MIT
 *
 * labels.h - orders two members' entries for one key. Lists of labels are values like sets.
 */
#pragma once

#include "client/c/member/exclusive/values/set.h"

/* Entries that are in use have this `unused_since`. It is above all timestamps. */
#define RF_IN_USE UINT64_MAX

/* A label is the version of a key's entries. If two members have a key, it decides whose entries
 * survive. Its times come from the members' logical clocks. */
struct rf_label {
    /* A generation identifies an unbroken history of writes, by the time at which it began. It is 0
     * if the key has not been used since its reset, so that it loses against entries that return.
     */
    uint64_t generation;
    /* This is when the key was reset or came into doubt, or RF_IN_USE after a later use. */
    uint64_t unused_since;
    /* A key that is not authoritative is in doubt. */
    bool is_authoritative;
};

bool rf_label_supersedes(struct rf_label label, struct rf_label other);

/* Returns whether the winner has all the writes of the loser. */
bool rf_label_includes(struct rf_label winner, struct rf_label loser);
bool rf_label_is_authoritative(struct rf_label label);
bool rf_label_is_unused(struct rf_label label);

struct rf_span {
    struct rf_range range;
    struct rf_label label;
};

struct rf_labels {
    struct rf_heap_header header;
    size_t count;
    struct rf_span spans[]; /* The spans ascend, and do not overlap. */
};

static inline size_t rf_labels_count(const struct rf_labels *labels)
{
    return labels != nullptr ? labels->count : 0;
}

/* A builder starts zeroed, and must be finished. */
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

/* An overlap is a range that two lists have. Zero it to visit all of them in ascending order. */
struct rf_overlap {
    struct rf_range range;
    struct rf_label own, other;
    size_t own_at, other_at;
};

bool rf_labels_next_overlap(const struct rf_labels *own, const struct rf_labels *other,
                            struct rf_overlap *overlap);
