/* SPDX-License-Identifier: MIT
 *
 * mark.h - an operator's mark that keeps a member out of its group's ring.
 *
 * The mark belongs to a group and id, not to a process, so it outlives the member's restarts.
 */
#ifndef RF_CORE_VALUE_MARK_H
#define RF_CORE_VALUE_MARK_H

#include "core/value/member.h"

enum {
    RF_DRAINS_MAX = 10000,        /* marks in the cluster; bounds the size of their list */
    RF_DRAIN_ABSENT_DAYS_MAX = 7, /* then the mark of a member that is not running expires */
};

/* The strings are borrowed. Each has 1..RF_NAME_SIZE_MAX bytes of printable UTF-8. */
struct rf_drain {
    const char *group;
    const char *id;
    const char *reason; /* optional */
    uint64_t since_ms;  /* Unix time of the drain */
    bool is_lifted;     /* only in a list of changes: the mark is gone */
};

#endif
