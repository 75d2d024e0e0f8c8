/* SPDX-License-Identifier: MIT
 *
 * tree.h - a persistent B+ tree: a sorted set whose versions share all nodes that did not change.
 *
 * An item is any struct whose first field is its key, a `const char *`. Each item has a value above
 * 0, and each node knows the largest value and the number of items below it. A tree is a counted
 * reference to its root; NULL is empty. A change copies the shared nodes on one path, and modifies
 * the others in place, so a reference that is not passed to a change sees an immutable tree.
 *
 * Method: path copying ("Making Data Structures Persistent", 1989) with reference counts ("B-trees,
 * Shadowing, and Clones", ACM TOS 2008).
 * Threads: one at a time changes, retains or releases trees that share nodes; any may read.
 * Cost: O(log items), unless stated.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/slice.h"

constexpr int RF_TREE_HEIGHT_MAX = 12; /* each level takes 8 times more insertions, at least */

struct rf_tree;

/* How a tree holds its items. With NULL instead, it only borrows them. */
struct rf_tree_owner {
    void (*retain)(const void *item);
    void (*release)(const void *item);
};

struct rf_tree *rf_tree_retain(struct rf_tree *tree);
void rf_tree_release(struct rf_tree *tree, const struct rf_tree_owner *owner);

/*
 * Insert or replace an item, and remove one if it exists.
 * Errors: -ENOMEM; *tree has the same items as before.
 */
[[nodiscard]] int rf_tree_put(struct rf_tree **tree, const struct rf_tree_owner *owner,
                              const void *item, uint64_t value);
[[nodiscard]] int rf_tree_remove(struct rf_tree **tree, const struct rf_tree_owner *owner,
                                 const char *key);

size_t rf_tree_count(const struct rf_tree *tree);

/* Returns NULL if there is no such item. `ret_value` may be NULL. */
const void *rf_tree_find(const struct rf_tree *tree, struct rf_slice key, uint64_t *ret_value);

/* `index` is below the count. */
const void *rf_tree_at(const struct rf_tree *tree, size_t index);

/* A position in a tree. It borrows the tree. */
struct rf_tree_cursor {
    uint64_t value; /* of the item that was returned last; the other fields are private */
    uint64_t above;
    size_t depth;
    struct rf_tree_step {
        const struct rf_tree *node;
        size_t at;
    } path[RF_TREE_HEIGHT_MAX];
};

/* Selects the items whose key is greater than `after`, and whose value is greater than `above`. */
struct rf_tree_cursor rf_tree_select(const struct rf_tree *tree, struct rf_slice after,
                                     uint64_t above);

/* The next item in the order of keys, or NULL. */
const void *rf_tree_next(struct rf_tree_cursor *cursor);

#define RF_TREE_EACH(type, item, tree)                                                   \
    for (struct rf_tree_cursor item##_cursor = rf_tree_select(tree, rf_slice("", 0), 0), \
                               *item##_once = &item##_cursor;                            \
         item##_once != nullptr; item##_once = nullptr)                                  \
        for (const type *item; ((item) = rf_tree_next(&item##_cursor)) != nullptr;)

/* A comparison of two trees. */
struct rf_tree_diff {
    const void *before; /* the items with the current key; one may be NULL */
    const void *after;
    struct rf_tree_cursor cursors[2]; /* private */
};

struct rf_tree_diff rf_tree_compare(const struct rf_tree *before, const struct rf_tree *after);

/*
 * Moves to the next key whose items are different objects. Returns false after the last.
 * Cost: shared nodes are skipped, so O(log items) per difference between versions of one tree.
 */
bool rf_tree_diff_next(struct rf_tree_diff *diff);

/* Asserts all invariants in O(items). For tests and debug builds. */
void rf_tree_check(const struct rf_tree *tree);
