/* SPDX-License-Identifier: MIT
 *
 * freshness.h - how far a registry can vouch for its catalog.
 *
 * A registry knows all leases of a group only after it has listened for the group's longest TTL,
 * so the state is per group. That TTL, clamped to 3..60 s, is the group's "waiting time". After a
 * short loss of contact, a group can "resume": it is current again before its waiting time has
 * passed. docs/internals/leases.md has the rules.
 */
#pragma once

#include <stdint.h>
#include <string.h>
#include <sys/param.h>

#include "core/value/member.h"

/* From best to worst. */
enum rf_cluster_state {
    RF_CLUSTER_CURRENT,     /* has heard a majority of the registries for long enough */
    RF_CLUSTER_ALONE,       /* has no majority, but has heard its members for long enough */
    RF_CLUSTER_STALE,       /* may miss members, or list dead ones */
    RF_CLUSTER_UNAVAILABLE, /* knows too little to answer lookups */
};

constexpr int RF_FRESHNESS_STATES_COUNT = RF_CLUSTER_UNAVAILABLE + 1;

/* The range of a group's waiting time, in seconds. */
constexpr int RF_WAIT_S_MIN = 3;
constexpr int RF_WAIT_S_MAX = 60;

/* `current_s`, `alone_s`, `is_unavailable` and `resumed_waits` describe the registry itself and the
 * groups of gossip and leases. rf_catalog_state (catalog.h) gives the final state of any group. */
struct rf_freshness {
    /* Groups with at most this waiting time are current; with 0, none is. The range is
     * 0..RF_WAIT_S_MAX. It is not the time that the registry has listened, because it is rounded up
     * to just below the next waiting time that a running member has. */
    uint8_t current_s;

    /* Groups with at most this waiting time are alone, unless they are current. It is rounded like
     * `current_s`, and is 0 unless it is greater than `current_s`. */
    uint8_t alone_s;

    /* Groups that are neither current nor alone are unavailable, not stale. It is set at the start,
     * and afterwards while the registry has no snapshot, has never had a majority or been alone,
     * and is connected to no peer. */
    bool is_unavailable;

    /* Since its start, a pause or a partition, this registry has not verified its gossiping members
     * (gossip/swim/verify.c). An unknown group may exist, and groups that have rf_group.has_gossip
     * are stale. */
    bool awaits_gossip;

    /* The registry has started recently, so members of any source may not have come back yet. This
     * lasts for 30 s with a majority or alone, or less if a peer's warm-up ends earlier. An empty
     * data directory does not shorten it, because this registry may replace one whose members
     * still run. */
    bool is_warming_up;

    bool has_unpublished; /* memory ran out for a new group, which the catalog therefore lacks */

    /* This registry may lack members that are kept listed elsewhere although their leases have
     * expired (a "hold"). Either a peer has a hold and this registry has started, paused or lost
     * its majority, or a group in etcd is held and this registry does not know its earlier members.
     * It is also set for 3 s when the first member of a group has returned to a replaced cluster.
     * While the flag is set, an unknown group may exist, and groups that have rf_group.has_leases
     * and no external source are stale. */
    bool awaits_hold;

    /* The enum rf_cluster_state of each external source, indexed by enum rf_member_source. A source
     * is current if it is up to date in all its `namespaces`, or is not configured. Otherwise it is
     * stale if its groups have been listed or restored, and unavailable if they have not. It is
     * never RF_CLUSTER_ALONE. The entries of the other sources stay RF_CLUSTER_CURRENT. */
    uint8_t external_states[RF_MEMBER_SOURCES_COUNT];

    /* Bit n is set if groups whose waiting time is n seconds may resume: see
     * rf_group.resumed_wait_s. The bits up to `current_s` are normally set too, even if contact was
     * never lost. */
    uint64_t resumed_waits;

    /* For each source whose namespaces fail separately, the array of their names; otherwise NULL. A
     * NULL name in the array stands for all namespaces. The array has no terminator, so read only
     * the entries that `stale_namespaces` selects. The names outlive all catalogs. */
    const char *const *namespaces[RF_MEMBER_SOURCES_COUNT];

    /* For each source, bit i is set if namespaces[source][i] is not current. The source's groups
     * named NAME.NAMESPACE are then stale, or all its groups if that array entry is NULL. For a
     * source without an array, the mask is 0 and `external_states` decides. */
    uint64_t stale_namespaces[RF_MEMBER_SOURCES_COUNT];
};

/* "current", "alone", "stale" or "unavailable". */
const char *rf_cluster_state_name(enum rf_cluster_state cluster_state);

/* The waiting time of a group whose longest TTL is `ttl_s`; 0 stands for no leases. */
static inline uint8_t rf_freshness_wait_s(uint32_t ttl_s)
{
    if (ttl_s < RF_WAIT_S_MIN) {
        return RF_WAIT_S_MIN;
    }
    return ttl_s > RF_WAIT_S_MAX ? RF_WAIT_S_MAX : (uint8_t)ttl_s;
}

/* The state of a group with this waiting time. RF_WAIT_S_MIN gives the registry's own state. */
static inline enum rf_cluster_state rf_freshness_state(struct rf_freshness freshness,
                                                       uint8_t wait_s)
{
    if (wait_s <= freshness.current_s) {
        return RF_CLUSTER_CURRENT;
    }
    if (wait_s <= freshness.alone_s) {
        return RF_CLUSTER_ALONE;
    }
    return freshness.is_unavailable ? RF_CLUSTER_UNAVAILABLE : RF_CLUSTER_STALE;
}

/* The bits of `resumed_waits` for all waiting times up to `wait_s`. */
static inline uint64_t rf_freshness_waits_up_to(uint64_t wait_s)
{
    return wait_s < RF_WAIT_S_MAX ? (UINT64_C(2) << wait_s) - 1 : UINT64_MAX;
}

/* Whether a group's name has the form NAME.`namespace`. Every group is in the namespace NULL. */
bool rf_is_in_namespace(struct rf_slice group, const char *namespace);

/* Whether an external source is not current for the group with this name, which need not exist. An
 * empty name stands for any group. */
bool rf_freshness_is_away(const struct rf_freshness *freshness, enum rf_member_source source,
                          struct rf_slice group);

/* Whether a group that the catalog lacks may exist, even if the registry itself is current. */
static inline bool rf_freshness_may_lack(const struct rf_freshness *freshness,
                                         struct rf_slice group)
{
    bool may_exist = freshness->is_warming_up || freshness->awaits_gossip ||
                     freshness->awaits_hold || freshness->has_unpublished;
    for (int i = RF_FIRST_EXTERNAL_SOURCE; i < RF_MEMBER_SOURCES_COUNT; i++) {
        may_exist |= rf_freshness_is_away(freshness, i, group);
    }
    return may_exist;
}

/* The freshness that gives this state to every group of gossip and leases. */
static inline struct rf_freshness rf_freshness_of(enum rf_cluster_state state)
{
    return (struct rf_freshness){.current_s = state == RF_CLUSTER_CURRENT ? RF_WAIT_S_MAX : 0,
                                 .alone_s = state == RF_CLUSTER_ALONE ? RF_WAIT_S_MAX : 0,
                                 .resumed_waits = state == RF_CLUSTER_CURRENT ? UINT64_MAX : 0,
                                 .is_unavailable = state == RF_CLUSTER_UNAVAILABLE};
}

/* The freshness that gives each group the worse of its two states. */
static inline struct rf_freshness rf_freshness_worst(struct rf_freshness a, struct rf_freshness b)
{
    const uint8_t a_s = MAX(a.alone_s, a.current_s);
    const uint8_t b_s = MAX(b.alone_s, b.current_s);
    const uint8_t alone_s = MIN(a_s, b_s);
    const uint8_t current_s = MIN(a.current_s, b.current_s);
    struct rf_freshness worst = {.current_s = current_s,
                                 .alone_s = alone_s > current_s ? alone_s : 0,
                                 .resumed_waits = a.resumed_waits & b.resumed_waits,
                                 .is_unavailable = a.is_unavailable || b.is_unavailable,
                                 .awaits_gossip = a.awaits_gossip || b.awaits_gossip,
                                 .is_warming_up = a.is_warming_up || b.is_warming_up,
                                 .has_unpublished = a.has_unpublished || b.has_unpublished,
                                 .awaits_hold = a.awaits_hold || b.awaits_hold};
    for (int i = 0; i < RF_MEMBER_SOURCES_COUNT; i++) {
        worst.external_states[i] = MAX(a.external_states[i], b.external_states[i]);
        worst.namespaces[i] = a.namespaces[i] != nullptr ? a.namespaces[i] : b.namespaces[i];
        worst.stale_namespaces[i] = a.stale_namespaces[i] | b.stale_namespaces[i];
    }
    return worst;
}

static inline bool rf_freshness_is_equal(struct rf_freshness a, struct rf_freshness b)
{
    return a.current_s == b.current_s && a.alone_s == b.alone_s &&
           a.is_unavailable == b.is_unavailable && a.awaits_gossip == b.awaits_gossip &&
           a.is_warming_up == b.is_warming_up && a.awaits_hold == b.awaits_hold &&
           a.has_unpublished == b.has_unpublished && a.resumed_waits == b.resumed_waits &&
           memcmp(a.stale_namespaces, b.stale_namespaces, sizeof(a.stale_namespaces)) == 0 &&
           memcmp(a.external_states, b.external_states, sizeof(a.external_states)) == 0;
}
