/* SPDX-License-Identifier: MIT */
#include "core/catalog/tree.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/search.h"

constexpr int FANOUT = 30; /* a full node fits an allocation of 512 bytes */
/* neighbors with so few slots are merged; more would soon be split again */
constexpr int MERGED_MAX = 22;

/* A node. It is never empty. */
struct rf_tree {
    uint32_t refs;
    uint8_t height;     /* 0: a leaf */
    uint8_t capacity;   /* the number of allocated slots, at most FANOUT */
    uint16_t count;     /* the number of used slots */
    size_t items_count; /* the number of items in the whole subtree */
    const void *first;  /* the item with the smallest key in the subtree */
    struct slot {
        union {
            const void *item;      /* in a leaf */
            struct rf_tree *child; /* in an inner node */
        };
        uint64_t value; /* the item's value, or the largest value in the child's subtree */
    } slots[];
};

static int compare(struct rf_slice key, const void *item)
{
    return rf_slice_compare(key, rf_slice_text(*(const char *const *)item));
}

static const void *first_of(const struct rf_tree *node, size_t at)
{
    return node->height == 0 ? node->slots[at].item : node->slots[at].child->first;
}

/* The number of slots that begin at or before `key`. */
static size_t count_up_to(const struct rf_tree *node, struct rf_slice key)
{
    size_t low = 0;
    RF_LOWER_BOUND(low, node->count, i, compare(key, first_of(node, i)) >= 0);
    return low;
}

/* The slot in which `key` belongs. */
static size_t slot_for(const struct rf_tree *node, struct rf_slice key)
{
    const size_t count = count_up_to(node, key);
    return count > 0 ? count - 1 : 0;
}

/* ---- references ---- */

struct rf_tree *rf_tree_retain(struct rf_tree *tree)
{
    if (tree != nullptr) {
        tree->refs++;
    }
    return tree;
}

static void retain_slots(const struct rf_tree *node, const struct rf_tree_owner *owner)
{
    for (size_t i = 0; i < node->count; i++) {
        if (node->height > 0) {
            node->slots[i].child->refs++;
        } else if (owner != nullptr) {
            owner->retain(node->slots[i].item);
        }
    }
}

/* NOLINTBEGIN(misc-no-recursion): the depth is at most RF_TREE_HEIGHT_MAX */

void rf_tree_release(struct rf_tree *tree, const struct rf_tree_owner *owner)
{
    if (tree == nullptr || --tree->refs > 0) {
        return;
    }
    for (size_t i = 0; i < tree->count; i++) {
        if (tree->height > 0) {
            rf_tree_release(tree->slots[i].child, owner);
        } else if (owner != nullptr) {
            owner->release(tree->slots[i].item);
        }
    }
    free(tree);
}

/* Returns a node with the fields of `head`, one reference, and room for `count` slots, which are
 * not initialized. NULL: out of memory. */
static struct rf_tree *allocate(const struct rf_tree *head, size_t count)
{
    const size_t capacity = roundup(count, 2); /* mimalloc's size classes are 32 bytes apart */
    RF_ASSERT(capacity <= FANOUT);
    struct rf_tree *node = malloc(sizeof(*node) + capacity * sizeof(node->slots[0]));
    if (node != nullptr) {
        *node = *head;
        node->refs = 1;
        node->capacity = (uint8_t)capacity;
    }
    return node;
}

/* Replaces a node by a copy if it is shared, or has no room for `added_count` more slots. Returns
 * false if out of memory. */
static bool make_writable(struct rf_tree **node, const struct rf_tree_owner *owner,
                          size_t added_count)
{
    struct rf_tree *old = *node;
    const size_t count = old->count + added_count;
    if (old->refs == 1 && count <= old->capacity) {
        return true;
    }
    struct rf_tree *copy = allocate(old, count);
    if (copy == nullptr) {
        return false;
    }
    memcpy(copy->slots, old->slots, old->count * sizeof(old->slots[0]));
    if (old->refs == 1) {
        free(old); /* the copy has taken over its references */
    } else {
        retain_slots(copy, owner);
        old->refs--;
    }
    *node = copy;
    return true;
}

/* ---- changes ---- */

static struct slot slot_of(struct rf_tree *child)
{
    struct slot slot = {.child = child};
    for (size_t i = 0; i < child->count; i++) {
        slot.value = MAX(child->slots[i].value, slot.value);
    }
    return slot;
}

static void insert_slots(struct rf_tree *node, size_t at, const struct slot *slots, size_t count)
{
    RF_ASSERT(node->count + count <= node->capacity);
    memmove(&node->slots[at + count], &node->slots[at], (node->count - at) * sizeof(slots[0]));
    memcpy(&node->slots[at], slots, count * sizeof(slots[0]));
    node->count = (uint16_t)(node->count + count);
    node->first = first_of(node, 0);
}

static void delete_slot(struct rf_tree *node, size_t at)
{
    node->count--;
    memmove(&node->slots[at], &node->slots[at + 1], (node->count - at) * sizeof(node->slots[0]));
}

/* A node that takes over the references of `slots`, or NULL if out of memory. */
static struct rf_tree *node_new(unsigned height, const struct slot *slots, size_t count)
{
    RF_ASSERT(height < RF_TREE_HEIGHT_MAX);
    const struct rf_tree head = {.height = (uint8_t)height, .count = (uint16_t)count};
    struct rf_tree *node = allocate(&head, count);
    if (node != nullptr) {
        for (size_t i = 0; i < count; i++) {
            node->slots[i] = slots[i];
            node->items_count += height == 0 ? 1 : slots[i].child->items_count;
        }
        node->first = first_of(node, 0);
    }
    return node;
}

/* Splits a full child in halves. Returns false if out of memory. */
static bool split(struct rf_tree *node, size_t at, const struct rf_tree_owner *owner)
{
    if (!make_writable(&node->slots[at].child, owner, 0)) {
        return false;
    }
    struct rf_tree *left = node->slots[at].child;
    struct rf_tree *right = node_new(left->height, &left->slots[FANOUT / 2], FANOUT / 2);
    if (right == nullptr) {
        return false;
    }
    left->count = FANOUT / 2;
    left->items_count -= right->items_count;
    node->slots[at] = slot_of(left);
    const struct slot slot = slot_of(right);
    insert_slots(node, at + 1, &slot, 1);
    return true;
}

/* `*ref` is not full. Returns the number of items added, or -ENOMEM. */
static int put_below(struct rf_tree **ref, const struct rf_tree_owner *owner, struct rf_slice key,
                     struct slot slot)
{
    if (!make_writable(ref, owner, 1)) {
        return -ENOMEM;
    }
    struct rf_tree *node = *ref;
    size_t at = slot_for(node, key);
    int added = 1;
    if (node->height > 0) {
        if (node->slots[at].child->count == FANOUT) {
            if (!split(node, at, owner)) {
                return -ENOMEM;
            }
            at += compare(key, first_of(node, at + 1)) >= 0;
        }
        added = put_below(&node->slots[at].child, owner, key, slot);
        node->slots[at] = slot_of(node->slots[at].child);
    } else if (compare(key, node->slots[at].item) != 0) {
        insert_slots(node, at + (compare(key, node->slots[at].item) > 0), &slot, 1);
    } else {
        if (owner != nullptr) {
            owner->release(node->slots[at].item);
        }
        node->slots[at] = slot;
        added = 0;
    }
    node->items_count += added > 0;
    node->first = first_of(node, 0);
    return added;
}

int rf_tree_put(struct rf_tree **tree, const struct rf_tree_owner *owner, const void *item,
                uint64_t value)
{
    RF_ASSERT(value > 0);
    const struct slot slot = {.item = item, .value = value};
    const bool is_first = *tree == nullptr;
    if (is_first || (*tree)->count == FANOUT) {
        const struct slot only = is_first ? slot : slot_of(*tree);
        struct rf_tree *root = node_new(is_first ? 0 : (*tree)->height + 1U, &only, 1);
        if (root == nullptr) {
            return -ENOMEM;
        }
        *tree = root;
    }
    if (owner != nullptr) {
        owner->retain(item); /* first, since it may replace itself */
    }
    const int code =
        is_first ? 0 : put_below(tree, owner, rf_slice_text(*(const char *const *)item), slot);
    if (code < 0 && owner != nullptr) {
        owner->release(item);
    }
    return code < 0 ? code : 0;
}

/* Moves the slots of a small neighbor into the child `at`. Without memory it does nothing, because
 * small nodes are valid too. */
static void merge(struct rf_tree *node, size_t at, const struct rf_tree_owner *owner)
{
    const size_t other = at > 0 ? at - 1 : 1;
    if (node->count == 1) {
        return;
    }
    struct rf_tree *neighbor = node->slots[other].child;
    if (node->slots[at].child->count + neighbor->count > MERGED_MAX ||
        !make_writable(&node->slots[at].child, owner, neighbor->count)) {
        return;
    }
    struct rf_tree *child = node->slots[at].child;
    retain_slots(neighbor, owner);
    insert_slots(child, other < at ? 0 : child->count, neighbor->slots, neighbor->count);
    child->items_count += neighbor->items_count;
    rf_tree_release(neighbor, owner);
    node->slots[at] = slot_of(child);
    delete_slot(node, other);
}

/* The key exists, and is not the only one in `*ref`. Returns false if out of memory. */
static bool remove_below(struct rf_tree **ref, const struct rf_tree_owner *owner,
                         struct rf_slice key)
{
    if (!make_writable(ref, owner, 0)) {
        return false;
    }
    struct rf_tree *node = *ref;
    const size_t at = slot_for(node, key);
    if (node->height == 0) {
        if (owner != nullptr) {
            owner->release(node->slots[at].item);
        }
        delete_slot(node, at);
    } else if (node->slots[at].child->items_count == 1) {
        rf_tree_release(node->slots[at].child, owner);
        delete_slot(node, at);
    } else if (remove_below(&node->slots[at].child, owner, key)) {
        node->slots[at] = slot_of(node->slots[at].child);
        merge(node, at, owner);
    } else {
        return false;
    }
    node->items_count--;
    node->first = first_of(node, 0);
    return true;
}

int rf_tree_remove(struct rf_tree **tree, const struct rf_tree_owner *owner, const char *key)
{
    if (rf_tree_find(*tree, rf_slice_text(key), nullptr) == nullptr) {
        return 0;
    }
    if ((*tree)->items_count == 1) {
        rf_tree_release(*tree, owner);
        *tree = nullptr;
        return 0;
    }
    if (!remove_below(tree, owner, rf_slice_text(key))) {
        return -ENOMEM;
    }
    while ((*tree)->height > 0 && (*tree)->count == 1) {
        struct rf_tree *child = rf_tree_retain((*tree)->slots[0].child);
        rf_tree_release(*tree, owner);
        *tree = child;
    }
    return 0;
}

void rf_tree_check(const struct rf_tree *tree)
{
    if (tree == nullptr) {
        return;
    }
    RF_ASSERT(tree->count >= 1 && tree->count <= tree->capacity && tree->capacity <= FANOUT);
    RF_ASSERT(tree->first == first_of(tree, 0));
    size_t items_count = 0;
    for (size_t i = 0; i < tree->count; i++) {
        if (tree->height > 0) {
            struct rf_tree *child = tree->slots[i].child;
            RF_ASSERT(child->height + 1 == tree->height);
            RF_ASSERT(slot_of(child).value == tree->slots[i].value);
            rf_tree_check(child);
        }
        RF_ASSERT(i == 0 || strcmp(*(const char *const *)rf_tree_at(tree, items_count - 1),
                                   *(const char *const *)first_of(tree, i)) < 0);
        items_count += tree->height == 0 ? 1 : tree->slots[i].child->items_count;
    }
    RF_ASSERT(items_count == tree->items_count);
}

/* NOLINTEND(misc-no-recursion) */

/* ---- reading ---- */

size_t rf_tree_count(const struct rf_tree *tree)
{
    return tree == nullptr ? 0 : tree->items_count;
}

const void *rf_tree_find(const struct rf_tree *tree, struct rf_slice key, uint64_t *ret_value)
{
    if (tree == nullptr) {
        return nullptr;
    }
    while (tree->height > 0) {
        tree = tree->slots[slot_for(tree, key)].child;
    }
    const struct slot *slot = &tree->slots[slot_for(tree, key)];
    if (compare(key, slot->item) != 0) {
        return nullptr;
    }
    if (ret_value != nullptr) {
        *ret_value = slot->value;
    }
    return slot->item;
}

const void *rf_tree_at(const struct rf_tree *tree, size_t index)
{
    RF_ASSERT(tree != nullptr && index < tree->items_count);
    while (tree->height > 0) {
        const struct slot *slot = tree->slots;
        for (; index >= slot->child->items_count; slot++) {
            index -= slot->child->items_count;
        }
        tree = slot->child;
    }
    return tree->slots[index].item;
}

/* Each step of a path is at the next slot that has not been entered. */
struct rf_tree_cursor rf_tree_select(const struct rf_tree *tree, struct rf_slice after,
                                     uint64_t above)
{
    struct rf_tree_cursor cursor = {.above = above};
    while (tree != nullptr) {
        const size_t count = after.size == 0 ? 0 : count_up_to(tree, after);
        cursor.path[cursor.depth++] = (struct rf_tree_step){tree, count};
        tree = tree->height > 0 && count > 0 ? tree->slots[count - 1].child : nullptr;
    }
    return cursor;
}

/* The step with the next slot, or NULL at the end. */
static struct rf_tree_step *peek(struct rf_tree_cursor *cursor)
{
    for (; cursor->depth > 0; cursor->depth--) {
        struct rf_tree_step *step = &cursor->path[cursor->depth - 1];
        if (step->at < step->node->count) {
            return step;
        }
    }
    return nullptr;
}

static void descend(struct rf_tree_cursor *cursor, struct rf_tree_step *step)
{
    cursor->path[cursor->depth++] = (struct rf_tree_step){step->node->slots[step->at++].child, 0};
}

const void *rf_tree_next(struct rf_tree_cursor *cursor)
{
    for (struct rf_tree_step *step; (step = peek(cursor)) != nullptr;) {
        const struct slot *slot = &step->node->slots[step->at];
        if (slot->value <= cursor->above) {
            step->at++;
        } else if (step->node->height > 0) {
            descend(cursor, step);
        } else {
            step->at++;
            cursor->value = slot->value;
            return slot->item;
        }
    }
    return nullptr;
}

struct rf_tree_diff rf_tree_compare(const struct rf_tree *before, const struct rf_tree *after)
{
    const struct rf_slice all = rf_slice("", 0);
    return (struct rf_tree_diff){
        .cursors = {rf_tree_select(before, all, 0), rf_tree_select(after, all, 0)}};
}

/* Takes the smaller of two items, or both if their keys are equal. One step may be NULL. */
static void take_items(struct rf_tree_diff *diff, struct rf_tree_step *a, struct rf_tree_step *b)
{
    const void *before = a == nullptr ? nullptr : a->node->slots[a->at].item;
    const void *after = b == nullptr ? nullptr : b->node->slots[b->at].item;
    const int order = a == nullptr ? 1
                      : b == nullptr
                          ? -1
                          : strcmp(*(const char *const *)before, *(const char *const *)after);
    diff->before = order <= 0 ? a->node->slots[a->at++].item : nullptr;
    diff->after = order >= 0 ? b->node->slots[b->at++].item : nullptr;
}

bool rf_tree_diff_next(struct rf_tree_diff *diff)
{
    for (;;) {
        struct rf_tree_step *a = peek(&diff->cursors[0]);
        struct rf_tree_step *b = peek(&diff->cursors[1]);
        if (a == nullptr && b == nullptr) {
            return false;
        }
        if (a != nullptr && b != nullptr &&
            a->node->slots[a->at].item == b->node->slots[b->at].item) {
            a->at++; /* the same item, or the same subtree */
            b->at++;
        } else if (a != nullptr && a->node->height > 0 &&
                   (b == nullptr || a->node->height >= b->node->height)) {
            descend(&diff->cursors[0], a);
        } else if (b != nullptr && b->node->height > 0) {
            descend(&diff->cursors[1], b);
        } else {
            take_items(diff, a, b);
            return true;
        }
    }
}
