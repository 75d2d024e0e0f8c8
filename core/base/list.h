/* SPDX-License-Identifier: MIT
 *
 * list.h - a doubly linked list whose links are embedded in the things: no memory of its own, and
 * a thing is taken out without a search. A list of zeroes is empty.
 *
 *   RF_LIST_EACH(thing, &list, struct thing, link) {
 *
 * Ownership: things are the caller's; a list borrows them until they are removed.
 */
#ifndef RF_CORE_BASE_LIST_H
#define RF_CORE_BASE_LIST_H

#include "core/base/assert.h"
#include "core/base/container.h"

struct rf_list_link {
    struct rf_list_link *next, *previous; /* NULL at the ends */
};

struct rf_list {
    struct rf_list_link *first, *last; /* NULL: empty */
};

/* The first thing of a list, and the one that follows a thing; NULL: there is none. `member` is the
 * link in `type`. */
#define RF_LIST_FIRST(list, type, member) RF_LIST_ITEM((list)->first, type, member)
#define RF_LIST_NEXT(item, type, member) RF_LIST_ITEM((item)->member.next, type, member)
#define RF_LIST_ITEM(link, type, member) ((link) == NULL ? NULL : RF_CONTAINER(link, type, member))

/* A loop over all things, from the first. It may not take out the thing that it is at. */
#define RF_LIST_EACH(item, list, type, member)                           \
    for (type *item = RF_LIST_FIRST(list, type, member); (item) != NULL; \
         (item) = RF_LIST_NEXT(item, type, member))

/* Puts a link, which is in no list, at the end. */
static inline void rf_list_append(struct rf_list *list, struct rf_list_link *link)
{
    *link = (struct rf_list_link){.previous = list->last};
    if (list->last == NULL) {
        list->first = link;
    } else {
        list->last->next = link;
    }
    list->last = link;
}

/* Takes out a link that is in this list. */
static inline void rf_list_remove(struct rf_list *list, struct rf_list_link *link)
{
    if (link->previous == NULL) {
        RF_ASSERT(list->first == link);
        list->first = link->next;
    } else {
        link->previous->next = link->next;
    }
    if (link->next == NULL) {
        RF_ASSERT(list->last == link);
        list->last = link->previous;
    } else {
        link->next->previous = link->previous;
    }
    *link = (struct rf_list_link){0};
}

#endif
