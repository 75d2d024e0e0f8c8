/* SPDX-License-Identifier: MIT
 *
 * marks.h - the marks of a catalog, as a tree that is sorted by group, kind and subject.
 *
 * A source with fencing tokens stores the marks of its members itself, because the token must cover
 * them. Such a mark is "fenced". The registries' own marks apply to the members of all other
 * sources.
 */
#pragma once

#include "core/catalog/tree.h"
#include "core/value/mark.h"

/* An item of the tree. Only `mark` and `is_fenced` are public. */
struct rf_mark_item {
    const char *key;
    struct rf_mark mark;
    bool is_fenced;
    uint32_t refs;
    char texts[];
};

extern const struct rf_tree_owner rf_mark_owner;

/* Sets or lifts a mark. If out of memory, it returns false and changes nothing. */
[[nodiscard]] bool rf_marks_put(struct rf_tree **marks, const struct rf_mark *mark, bool is_fenced);

/* Replaces the fenced marks of a group with copies of those in another tree. If out of memory, it
 * returns false and has replaced only some. */
[[nodiscard]] bool rf_marks_put_fenced(struct rf_tree **marks, const char *group,
                                       const struct rf_tree *fenced);

/* Returns the mark with the group, kind and subject of `named`, or NULL. */
const struct rf_mark *rf_marks_find(const struct rf_tree *marks, const struct rf_mark *named,
                                    bool is_fenced);

/* Counts the pins of a group. Cost: O(those pins). */
size_t rf_marks_count_pins(const struct rf_tree *marks, const char *group, bool is_fenced);

/*
 * If `member` is running, changes it as its marks demand. Returns whether it has any. Its `output`
 * may then point into a mark, and its `pins` to the buffer.
 *
 * The sides of a partition can together set more than RF_PINS_MAX pins. Those with the lowest
 * positions then apply. Cost: O(log marks + pins of the group).
 */
bool rf_marks_apply(const struct rf_tree *marks, struct rf_member *member,
                    char pins[RF_PINS_TEXT_SIZE]);
