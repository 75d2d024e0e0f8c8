/* SPDX-License-Identifier: MIT
 *
 * marks.h - the drain marks of a catalog, as a tree that is sorted by group and id.
 *
 * A source with fencing tokens stores the marks of its members itself, because the token must cover
 * them. Such a mark is "fenced". The registries' own marks apply to the members of all other
 * sources.
 */
#ifndef RF_CORE_CATALOG_MARKS_H
#define RF_CORE_CATALOG_MARKS_H

#include "core/catalog/tree.h"
#include "core/value/mark.h"

/* An item of the tree. All fields but `drain` are private. */
struct rf_drain_mark {
    const char *key;
    struct rf_drain drain;
    bool is_fenced;
    uint32_t refs;
    char texts[];
};

extern const struct rf_tree_owner rf_drain_mark_owner;

/* Sets or lifts a mark. If out of memory, it returns false and changes nothing. */
RF_NODISCARD bool rf_drains_put(struct rf_tree **drains, const struct rf_drain *drain,
                                bool is_fenced);

/* Replaces the fenced marks of a group with copies of those in another tree. If out of memory, it
 * returns false and has replaced only some. */
RF_NODISCARD bool rf_drains_put_fenced(struct rf_tree **drains, const char *group,
                                       const struct rf_tree *marks);

/* If `member` is running and has a mark, makes it draining and returns true. `member->output` then
 * points into the mark. */
bool rf_drains_apply(const struct rf_tree *drains, struct rf_member *member);

#endif
