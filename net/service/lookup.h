/* SPDX-License-Identifier: MIT
 *
 * lookup.h - the read side of the service layer: find a group, list groups, look up keys.
 *
 * These functions alone interpret the catalog's freshness. An API only translates the result.
 *
 *     state         known group   empty ring    unknown group   list of groups
 *     current       current       not found     not found       current
 *     alone         alone         not found     not found       alone
 *     stale         stale         unavailable   unavailable     stale
 *     unavailable   unavailable   unavailable   unavailable     unavailable
 *
 * A known group has its own state, and an unknown one the registry's. The list has the worst state
 * of any group, except that overdue groups do not count. An unknown group is also unavailable while
 * the registry may lack groups, as it does while an external source is away.
 *
 * Lifetime: results are valid until the end of the epoch section. No function blocks. Only
 * rf_service_choose and rf_service_owners may allocate.
 */
#pragma once

#include "core/base/slice.h"
#include "net/service/code.h"
#include "net/service/context.h"
#include "net/service/reply_mark.h"
#include "net/service/version.h"

constexpr int RF_OWNERS_DEFAULT = 2; /* primary and backup */

/* A request waits this long for a ring. The largest takes about a second to build. */
constexpr int RF_RING_WAIT_MS = 10000;

/* The message of a result that has `unbuilt`. */
extern const char rf_ring_unbuilt[];

/* What a request needs of a group. Each value includes the ones before it. */
enum rf_need {
    RF_NEED_MEMBERS, /* any group will do */
    RF_NEED_IN_RING, /* the group must have a member in its ring */
    RF_NEED_OWNER,   /* the ring must be built, as it always is with the placement v2 */
    RF_NEED_SHARES,  /* each member's share of the ring must be known */
};

struct rf_result {
    enum rf_code code;            /* OK, INVALID_ARGUMENT, NOT_FOUND or UNAVAILABLE */
    enum rf_cluster_state state;  /* how fresh the group or list is; also set with an error */
    bool is_ring_empty;           /* with NOT_FOUND: the group exists, but has no owner for keys */
    const struct rf_group *group; /* with OK, if a group was requested; otherwise NULL */
    /* With UNAVAILABLE: the group whose ring is not built yet. Otherwise NULL. */
    const struct rf_group *unbuilt;
    const char *message; /* static; NULL if the result is OK, and current or alone */
};

/*
 * Finds a group by its exact name. An empty name is INVALID_ARGUMENT. With RF_NEED_OWNER the result
 * is rf_group_for_lookups, and with RF_NEED_SHARES rf_group_for_shares, so its version may be an
 * earlier one.
 */
struct rf_result rf_service_find(const struct rf_catalog *catalog, struct rf_slice name,
                                 enum rf_need need);

/* Like rf_service_find, for a caller that has resolved the name itself. NULL: no match. */
struct rf_result rf_service_resolve(const struct rf_catalog *catalog, struct rf_slice name,
                                    const struct rf_group *group, enum rf_need need);

/*
 * Has the worker serve the present connection again after the next publication. Call it before a
 * request to the publisher, which may answer at once.
 */
void rf_service_await_catalog(const struct rf_service_context *context);

/* rf_service_await_catalog, and then rf_group_request. */
void rf_service_request_ring(const struct rf_service_context *context,
                             const struct rf_group *group);

/* rf_service_find for a request that can wait. It records the use of a ring, or requests it. */
struct rf_result rf_service_use(const struct rf_service_context *context, struct rf_slice name,
                                enum rf_need need);

/* Finds a member in any state. *ret_member is set if the result is OK. A stale registry does not
 * deny a member: that is UNAVAILABLE. */
struct rf_result rf_service_find_member(const struct rf_catalog *catalog, struct rf_slice group,
                                        struct rf_slice id, const struct rf_member **ret_member);

/* Whether a long poll of the group with this name should wait for it to appear. */
static inline bool rf_service_is_awaited(const struct rf_catalog *catalog, struct rf_slice name)
{
    return name.size > 0 && rf_catalog_group(catalog, name.data, name.size) == nullptr &&
           rf_freshness_may_lack(&catalog->freshness, name) &&
           rf_catalog_state(catalog, nullptr) < RF_CLUSTER_STALE;
}

/*
 * For DNS and service discovery, whose consumers drop all their servers when they are told that
 * there are none. Returns why the registry must not say so yet, a static string; otherwise NULL.
 */
const char *rf_service_warm_up_reason(const struct rf_catalog *catalog);

/* Decides whether `catalog->groups` may be served. A group is "overdue" if lookups miss a
 * change of it. That does not make the list stale, because one group could then stop the
 * service discovery of all. */
struct rf_result rf_service_list(const struct rf_catalog *catalog);

/* The state that rf_service_list gives, but at least stale if any group is overdue. */
enum rf_cluster_state rf_service_worst_state(const struct rf_catalog *catalog);

/* An iterator over the groups that match a list of patterns, in the order of their names. */
struct rf_group_list {
    const struct rf_catalog *catalog;
    struct rf_slice patterns; /* the result of rf_readable_groups; absent: all groups */
    struct rf_tree_cursor cursor;
};

/* Starts with the first name that is greater than `after`. */
static inline struct rf_group_list rf_group_list(const struct rf_catalog *catalog,
                                                 struct rf_slice patterns, struct rf_slice after)
{
    return (struct rf_group_list){catalog, patterns, rf_tree_select(catalog->groups, after, 0)};
}

/* NULL at the end. Cost: O(patterns), and a search for each run of groups that it skips. */
const struct rf_group *rf_group_list_next(struct rf_group_list *list);

/* Returns NULL if the registry is ready for new clients; otherwise the reason, a static string. */
const char *rf_service_unready_reason(const struct rf_service_context *context);

/* Whether the registry is still waiting for its first join, within `wait_ns` of its start. */
bool rf_service_is_starting(const struct rf_service_context *context, uint64_t wait_ns);

/* The version after which a client that has `known` needs the changes; 0: it needs a snapshot. */
static inline uint64_t rf_service_delta_base(const struct rf_service_context *context,
                                             const struct rf_group *group, struct rf_version known)
{
    const bool has_delta =
        known.instance == context->info->instance && rf_group_has_delta_since(group, known.number);
    return has_delta ? known.number : 0;
}

/* Counts up to RF_WIRE_KEYS_MAX lookups in a group that has a ring, or failed ones with NULL. */
static inline void rf_service_count(const struct rf_service_context *context,
                                    const struct rf_group *group, size_t count)
{
    rf_counter_add(&context->counters->keys_matched, count);
    rf_group_count_lookups(group, count, rf_counter_get(&context->counters->keys_matched),
                           context->now_ns);
}

/* Offers a key to the list of hot keys. Do so for each lookup that is counted. */
static inline void rf_service_sample(const struct rf_service_context *context,
                                     const struct rf_group *group, struct rf_slice key)
{
    if (!rf_sampler_skip(context->sampler, 1, context->now_ns)) {
        rf_sampler_offer(context->sampler, group, key, context->now_ns);
    }
}

/* Hashes a key with the group's placement, and counts the lookup. */
static inline uint64_t rf_service_hash(const struct rf_service_context *context,
                                       const struct rf_group *group, struct rf_slice key)
{
    rf_service_count(context, group, 1);
    rf_service_sample(context, group, key);
    return rf_placement_spec_hash(group->spec, key.data, key.size);
}

/* The owner of a key. `group` was found with RF_NEED_OWNER. */
static inline const struct rf_member *rf_service_owner(const struct rf_service_context *context,
                                                       const struct rf_group *group,
                                                       struct rf_slice key)
{
    return rf_group_slot(group, rf_ring_owner(group->ring, rf_service_hash(context, group, key)));
}

/* The member for a hash, with valid options. Adds its cost to *work. False: out of memory. */
bool rf_service_choose(const struct rf_service_context *context, const struct rf_group *group,
                       uint64_t hash, const struct rf_match_options *options,
                       struct rf_choice *ret_choice, size_t *work);

/* rf_ring_owners_counted, or rf_balancer_across_zones. Returns 0 if out of memory. */
size_t rf_service_owners(const struct rf_service_context *context, const struct rf_group *group,
                         uint64_t hash, size_t count, bool is_across_zones, uint16_t *ret_slots,
                         size_t *work);
