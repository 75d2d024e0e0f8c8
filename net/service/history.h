/* SPDX-License-Identifier: MIT
 *
 * history.h - the latest changes of members, found by comparing one catalog with the next.
 */
#ifndef RF_NET_SERVICE_HISTORY_H
#define RF_NET_SERVICE_HISTORY_H

#include "core/catalog/catalog.h"

enum {
    RF_HISTORY_CHANGES_MAX = 100, /* 55 KiB */
    /* Changes of one group in one catalog. The rest is only counted, so that a large group does
     * not push the changes of all other groups out. */
    RF_HISTORY_BURST_MAX = 10,
};

/* A member before or after a change. */
struct rf_member_summary {
    bool is_listed; /* false: the group does not have this member */
    enum rf_member_state state;
    uint32_t weight;
    bool is_unhealthy;
    bool in_ring;
    enum rf_member_reason reason;
};

/* If `before` equals `after`, the member's address, instance or metadata has changed. */
struct rf_change {
    uint64_t at_ns;
    char group[RF_NAME_SIZE_MAX + 1];
    char id[RF_NAME_SIZE_MAX + 1];
    struct rf_member_summary before;
    struct rf_member_summary after;
    uint32_t more_count; /* further changes of this group at that time, which have no entry */
};

/* All-zero: empty. It holds no pointers, so it may be copied. */
struct rf_history {
    uint64_t added_count;
    struct rf_change changes[RF_HISTORY_CHANGES_MAX];
};

/*
 * Adds the differences between two catalogs. The oldest changes are overwritten.
 * Cost: O(log members) for each member that has changed.
 */
void rf_history_add(struct rf_history *history, const struct rf_catalog *before,
                    const struct rf_catalog *after, uint64_t now_ns);

/* Index 0 is the newest change. Returns NULL past the oldest. */
const struct rf_change *rf_history_change(const struct rf_history *history, size_t index);

#endif
