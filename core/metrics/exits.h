/* SPDX-License-Identifier: MIT
 *
 * exits.h - how often members have gone out of service, by group and reason.
 *
 * The counts are kept beside the groups, because a group is removed soon after its last lease has
 * expired, and that is when monitoring needs them most.
 */
#pragma once

#include <stddef.h>

#include "core/base/clock.h"
#include "core/value/member.h"

/* The label of the groups that have no series of their own. A group of this name is one of them. */
#define RF_OTHER_GROUPS "(other)"

constexpr int RF_METRICS_GROUPS_MAX = 1000; /* the first by name have series of their own */
constexpr int RF_EXITS_KEPT_S = 3600;       /* after a group's last exit, its loss or its removal */

struct rf_group_exits {
    char group[RF_NAME_SIZE_MAX + 1];
    uint64_t counts[RF_MEMBER_REASONS_COUNT];
    uint64_t changed_ns; /* rf_clock_ns */
    bool is_lost;        /* all members have gone, and the last one not by a planned stop */
};

/* Immutable once a catalog refers to it. Threads: only the catalog's writer changes `refs`. */
struct rf_exits {
    size_t refs;
    uint64_t others[RF_MEMBER_REASONS_COUNT]; /* of the groups beyond RF_METRICS_GROUPS_MAX */
    size_t count;                             /* at most RF_METRICS_GROUPS_MAX */
    struct rf_group_exits groups[];           /* sorted by name */
};

/* Whether a member that gets this reason goes out of service. */
static inline bool rf_reason_is_exit(enum rf_member_reason reason)
{
    return reason != RF_REASON_REGISTERED && reason != RF_REASON_REPLACED &&
           reason != RF_REASON_RECOVERED;
}

/* Whether the counts are still exported if the catalog does not have their group. */
static inline bool rf_group_exits_are_recent(const struct rf_group_exits *exits, uint64_t now_ns)
{
    return now_ns < exits->changed_ns + RF_EXITS_KEPT_S * RF_S;
}

/* Whether the group is still reported as lost. Accepts NULL. */
static inline bool rf_group_exits_show_loss(const struct rf_group_exits *exits, uint64_t now_ns)
{
    return exits != nullptr && exits->is_lost && rf_group_exits_are_recent(exits, now_ns);
}

/* The index of the first group whose name is not less than `group`, 0..count. */
size_t rf_exits_position(const struct rf_exits *exits, const char *group);

/* Returns NULL if the group has no entry, or `exits` is NULL. Cost: O(log count). */
const struct rf_group_exits *rf_exits_find(const struct rf_exits *exits, const char *group);

/* A copy with one reference, and no room for more groups. NULL: out of memory. */
struct rf_exits *rf_exits_copy(const struct rf_exits *exits);

/* Both accept NULL. rf_exits_retain returns its argument. */
struct rf_exits *rf_exits_retain(struct rf_exits *exits);
void rf_exits_release(struct rf_exits *exits);
