/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/values/labels.h"

#include <sys/param.h>

bool rf_label_supersedes(struct rf_label label, struct rf_label other)
{
    if (label.generation != other.generation) {
        return label.generation > other.generation;
    }
    if (label.unused_since != other.unused_since) {
        return label.unused_since > other.unused_since;
    }
    return label.is_authoritative && !other.is_authoritative;
}

bool rf_label_includes(struct rf_label winner, struct rf_label loser)
{
    const bool is_earlier_state =
        loser.generation == winner.generation && loser.unused_since != RF_IN_USE;
    return loser.generation == 0 || is_earlier_state;
}

bool rf_label_is_authoritative(struct rf_label label)
{
    return label.is_authoritative;
}

bool rf_label_is_unused(struct rf_label label)
{
    return label.is_authoritative && label.unused_since != RF_IN_USE;
}

static bool continues(const struct rf_span *previous, struct rf_span span)
{
    return previous->range.last + 1 == span.range.first &&
           previous->label.generation == span.label.generation &&
           previous->label.unused_since == span.label.unused_since &&
           previous->label.is_authoritative == span.label.is_authoritative;
}

void rf_labels_add(struct rf_labels_builder *builder, struct rf_span span)
{
    const size_t count = rf_labels_count(builder->labels);
    if (builder->labels != nullptr && continues(&builder->labels->spans[count - 1], span)) {
        builder->labels->spans[count - 1].range.last = span.range.last;
        return;
    }
    if (builder->labels == nullptr || count == builder->capacity) {
        builder->capacity = 2 * count + 4;
        builder->labels = rf_realloc_waiting(builder->labels, sizeof(struct rf_labels) +
                                                                  builder->capacity * sizeof(span));
    }
    builder->labels->spans[count] = span;
    builder->labels->count = count + 1;
}

const struct rf_labels *rf_labels_finish(struct rf_labels_builder *builder, struct rf_heap *heap)
{
    rf_heap_add(heap, builder->labels);
    return builder->labels;
}

const struct rf_labels *rf_label_all(const struct rf_set *keys, struct rf_label label)
{
    if (keys == nullptr) {
        return nullptr;
    }
    struct rf_labels_builder result = {};
    for (size_t i = 0; i < keys->count; i++) {
        rf_labels_add(&result, (struct rf_span){keys->ranges[i], label});
    }
    return rf_labels_finish(&result, keys->header.heap);
}

const struct rf_labels *rf_labels_copy(struct rf_heap *heap, const struct rf_labels *labels)
{
    struct rf_labels_builder result = {};
    for (size_t i = 0; i < rf_labels_count(labels); i++) {
        rf_labels_add(&result, labels->spans[i]);
    }
    return rf_labels_finish(&result, heap);
}

const struct rf_set *rf_labels_where(const struct rf_labels *labels,
                                     bool (*matches)(struct rf_label))
{
    if (labels == nullptr) {
        return nullptr;
    }
    struct rf_set_builder keys = {};
    for (size_t i = 0; i < labels->count; i++) {
        if (matches == nullptr || matches(labels->spans[i].label)) {
            rf_set_add(&keys, labels->spans[i].range);
        }
    }
    return rf_set_finish(&keys, labels->header.heap);
}

const struct rf_set *rf_labels_keys(const struct rf_labels *labels)
{
    return rf_labels_where(labels, nullptr);
}

bool rf_labels_next_overlap(const struct rf_labels *own, const struct rf_labels *other,
                            struct rf_overlap *overlap)
{
    while (overlap->own_at < rf_labels_count(own) && overlap->other_at < rf_labels_count(other)) {
        const struct rf_span *a = &own->spans[overlap->own_at];
        const struct rf_span *b = &other->spans[overlap->other_at];
        if (a->range.last <= b->range.last) {
            overlap->own_at++;
        } else {
            overlap->other_at++;
        }
        overlap->range.first = MAX(a->range.first, b->range.first);
        overlap->range.last = MIN(a->range.last, b->range.last);
        if (overlap->range.first <= overlap->range.last) {
            overlap->own = a->label;
            overlap->other = b->label;
            return true;
        }
    }
    return false;
}

const struct rf_labels *rf_labels_within(const struct rf_labels *labels, const struct rf_set *keys)
{
    if (labels == nullptr) {
        return nullptr;
    }
    const struct rf_labels *mask = rf_label_all(keys, (struct rf_label){});
    struct rf_labels_builder result = {};
    for (struct rf_overlap overlap = {}; rf_labels_next_overlap(labels, mask, &overlap);) {
        rf_labels_add(&result, (struct rf_span){overlap.range, overlap.own});
    }
    return rf_labels_finish(&result, labels->header.heap);
}

const struct rf_labels *rf_labels_without(const struct rf_labels *labels, const struct rf_set *keys)
{
    if (keys == nullptr) {
        return labels;
    }
    return rf_labels_within(labels, rf_set_minus(rf_set_all(keys->header.heap), keys));
}

const struct rf_labels *rf_labels_with(const struct rf_labels *labels,
                                       const struct rf_labels *other)
{
    const struct rf_labels *rest = rf_labels_without(labels, rf_labels_keys(other));
    if (rest == nullptr || other == nullptr) {
        return rest != nullptr ? rest : other;
    }
    struct rf_labels_builder result = {};
    for (size_t i = 0, j = 0; i < rest->count || j < other->count;) {
        const bool is_own_next =
            i < rest->count &&
            (j == other->count || rest->spans[i].range.first < other->spans[j].range.first);
        if (is_own_next) {
            rf_labels_add(&result, rest->spans[i]);
            i++;
        } else {
            rf_labels_add(&result, other->spans[j]);
            j++;
        }
    }
    return rf_labels_finish(&result, rest->header.heap);
}
