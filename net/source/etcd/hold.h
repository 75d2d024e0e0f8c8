/* SPDX-License-Identifier: MIT
 *
 * hold.h - keeps the members of one group whose etcd leases have expired although they may be
 * alive. While a group is "held", it lists these "kept" members, is stale, and gets no new seal
 * (seals.h). docs/internals/etcd.md has the rules.
 *
 * This module does no I/O and reads no clock. Threads: one at a time.
 */
#pragma once

#include "core/base/clock.h"
#include "net/source/etcd/store.h"
#include "net/source/group.h"

/* Services with etcd leases of their own need time to reconnect after an outage of etcd. A key of
 * theirs that disappears within this time after the outage is kept, also for this time. */
constexpr int RF_ETCD_RETURN_S = 30;

static inline bool rf_etcd_may_return(uint64_t outage_ns, uint64_t now_ns)
{
    return outage_ns != 0 && now_ns < outage_ns + RF_ETCD_RETURN_S * RF_S;
}

/* When leases could last not be renewed. Times are from rf_clock_ns, and 0 means never. */
struct rf_etcd_gaps {
    uint64_t resumed_ns;      /* the end of this registry's last start, pause or loss of etcd */
    int64_t resumed_revision; /* the highest revision that it knew then */
    uint64_t outage_ns;       /* the end of the last outage of etcd */
};

/* Whether a group is silent in the sense of core/lease/rules.h. */
enum rf_etcd_silence { RF_ETCD_NOT_SILENT, RF_ETCD_SILENT, RF_ETCD_SILENCE_UNKNOWN };

struct rf_etcd_kept {
    struct rf_lease lease; /* `member` is as it was last listed, and its `id` is the tree's key */
    /* The key that has expired. NULL if the member is from the data directory; `lease` then has
     * only its `member`. */
    const struct rf_etcd_entry *entry;
    char texts[];
};

/* To initialize this struct, set the first three fields and zero the rest. */
struct rf_etcd_hold {
    const char *group;
    /* Called after a member has become kept, and before it ceases to be. */
    void (*changed)(struct rf_etcd_hold *hold, const struct rf_etcd_kept *kept, bool is_kept);
    const struct rf_etcd_gaps *gaps;

    struct rf_etcd_keys keys; /* as last passed to this module */
    struct rf_tree *kept;     /* its items are struct rf_etcd_kept */
    size_t leases_count;      /* the kept members whose leases a registry has written */
    /* Missing leases that are known only from the count in the seal: see rf_etcd_hold_restore. */
    size_t unknown_count;
    bool was_silent; /* at any time during this hold */

    /* Private. */
    size_t expected_count;
    uint8_t expected_wait_s, wait_s;
    bool is_silent;
    uint64_t started_ns, end_ns, advanced_ns;
    uint64_t unjudged_ns; /* when the first expiry since rf_etcd_hold_judge was seen; 0: none */
};

/* Ends the hold, because `keys` are published as they are. Empty `keys` free all memory. */
void rf_etcd_hold_reset(struct rf_etcd_hold *hold, const struct rf_etcd_keys *keys);

/* For a registry that has not published the group since its start. Keeps the members of `saved`
 * that `keys` lack, and expects as many leases as `seal` has counted. Either may be NULL. Call
 * rf_etcd_hold_update next. Returns false if out of memory. */
[[nodiscard]] bool rf_etcd_hold_restore(struct rf_etcd_hold *hold, const struct rf_etcd_keys *keys,
                                        const struct rf_group_state *saved,
                                        const struct rf_etcd_seal *seal, uint64_t now_ns);

/* Keeps the members that have expired since the last call, and drops those that are back or have a
 * tombstone. Returns false if out of memory; call it again later. Cost: O(changed keys). */
[[nodiscard]] bool rf_etcd_hold_update(struct rf_etcd_hold *hold, const struct rf_etcd_keys *keys,
                                       uint64_t now_ns);

/* Reports whether the group is silent now. An expiry holds its group until this call. */
void rf_etcd_hold_judge(struct rf_etcd_hold *hold, enum rf_etcd_silence silence, uint64_t now_ns);

enum rf_etcd_hold_state {
    RF_ETCD_RELEASED, /* the keys may be sealed, even if members are still kept */
    RF_ETCD_UNJUDGED, /* a member has just expired, and rf_etcd_hold_judge will decide */
    RF_ETCD_HELD,
};

/* Lets the time pass, and returns the state. */
enum rf_etcd_hold_state rf_etcd_hold_advance(struct rf_etcd_hold *hold, uint64_t now_ns);

static inline const struct rf_etcd_kept *rf_etcd_hold_find(const struct rf_etcd_hold *hold,
                                                           const char *id)
{
    return rf_tree_find(hold->kept, rf_slice_text(id), nullptr);
}
