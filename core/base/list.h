/* SPDX-License-Identifier: MIT
 *
 * list.h - an intrusive doubly linked list. A zeroed list is empty.
 *
 *   RF_LIST_EACH(item, &list, struct item, link) {
 *
 * Ownership: the caller owns the items; the list borrows them until they are removed.
 */
#pragma once

#include "core/base/assert.h"
#include "core/base/container.h"

struct rf_list_link {
    struct rf_list_link *next, *previous; /* NULL at the ends */
};

struct rf_list {
    struct rf_list_link *first, *last; /* NULL: empty */
};

/* The first item of a list, and the successor of an item, or NULL. `member` is the link field. */
#define RF_LIST_FIRST(list, type, member) RF_LIST_ITEM((list)->first, type, member)
#define RF_LIST_NEXT(item, type, member) RF_LIST_ITEM((item)->member.next, type, member)
#define RF_LIST_ITEM(link, type, member) \
    ((link) == nullptr ? nullptr : RF_CONTAINER(link, type, member))

/* Iterates from the first item. The body must not remove the current item. */
#define RF_LIST_EACH(item, list, type, member)                              \
    for (type *item = RF_LIST_FIRST(list, type, member); (item) != nullptr; \
         (item) = RF_LIST_NEXT(item, type, member))

/* `link` must not be in any list. */
static inline void rf_list_append(struct rf_list *list, struct rf_list_link *link)
{
    *link = (struct rf_list_link){.previous = list->last};
    if (list->last == nullptr) {
        list->first = link;
    } else {
        list->last->next = link;
    }
    list->last = link;
}

/* `link` must be in `list`. */
static inline void rf_list_remove(struct rf_list *list, struct rf_list_link *link)
{
    if (link->previous == nullptr) {
        RF_ASSERT(list->first == link);
        list->first = link->next;
    } else {
        link->previous->next = link->next;
    }
    if (link->next == nullptr) {
        RF_ASSERT(list->last == link);
        list->last = link->previous;
    } else {
        link->next->previous = link->previous;
    }
    *link = (struct rf_list_link){};
}

/* Removes the first item and returns it, or returns NULL. */
#define RF_LIST_POP(list, type, member) \
    ((list)->first == nullptr ? nullptr : RF_CONTAINER(rf_list_pop(list), type, member))

static inline struct rf_list_link *rf_list_pop(struct rf_list *list)
{
    struct rf_list_link *first = list->first;
    rf_list_remove(list, first);
    return first;
}

/* `link` must be in `list`, or else be zeroed, as it is after a removal. */
static inline bool rf_list_has(const struct rf_list *list, const struct rf_list_link *link)
{
    return link->previous != nullptr || list->first == link;
}

/* Appends or removes such a link, unless that has been done already. */
static inline void rf_list_set(struct rf_list *list, struct rf_list_link *link, bool is_in)
{
    if (is_in == rf_list_has(list, link)) {
        return;
    }
    if (is_in) {
        rf_list_append(list, link);
    } else {
        rf_list_remove(list, link);
    }
}
