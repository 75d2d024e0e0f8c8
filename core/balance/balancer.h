/* SPDX-License-Identifier: MIT
 *
 * balancer.h - one thread's lookups in one group that use zones, or spread hot keys.
 *
 * The registry's workers and the library's readers run this same code, and share nothing. The rules
 * are in docs/reference/placements.md. The index of zones is updated by the first such lookup in
 * each version of the group, so other lookups and publications do not pay for it.
 */
#pragma once

#include "core/balance/spreader.h"
#include "core/base/map.h"
#include "core/catalog/catalog.h"
#include "core/ring/inline.h"

/* The members among which a lookup chooses: those of a zone, or all. */
struct rf_pool {
    size_t members_count;
    float mean_load;               /* of the members that it had before their last change */
    struct rf_spreader *spreader;  /* NULL until a lookup spreads */
    struct rf_ring_subset *subset; /* a zone's layers; NULL until a lookup needs them */
    size_t walk_work;              /* of its lookups without a subset, since the last change */
};

struct rf_zone {
    struct rf_map_key key;
    struct rf_pool pool;
    size_t taken_count;      /* 0 outside rf_balancer_across_zones */
    char name[RF_ZONE_SIZE]; /* NUL-padded, for copies of a fixed size */
};

enum rf_pool_level { RF_POOL_GROUP, RF_POOL_ZONE }; /* a member is in one pool of each level */

struct rf_balancer_slot {
    struct rf_zone *zone; /* NULL: the slot is free */
    float loads[2]; /* the costs that each of its pools has sent to it, divided by its weight */
    float inverse_weight;
};

/* Zero it before its first use. */
struct rf_balancer {
    size_t size; /* the bytes that it has allocated, approximately */
    size_t work; /* the cost of its calls, in units of about 5 ns; the caller may reset it */

    /* private */
    const struct rf_ring *ring;
    uint64_t serial, digest; /* of the ring and the group that are indexed */
    struct rf_pool all;
    struct rf_map zones;
    struct rf_balancer_slot *slots;
    size_t slots_count, slots_capacity;
    /* These two are allocated with `slots`. */
    uint64_t *page_serials; /* see rf_group_page_serial; 0: the page has no member */
    uint16_t *round_sizes;  /* [n]: the zones with more than n members */
    bool has_loads;         /* a lookup has spread */
};

struct rf_choice {
    const char *zone; /* the `name` of its rf_zone; valid until the balancer gets another version */
    uint16_t slot;
    bool is_owner; /* false: a hot key was spread to another member */
};

void rf_balancer_fini(struct rf_balancer *balancer);

/* The slow paths of the inline functions below. */
int rf_balancer_index(struct rf_balancer *balancer, const struct rf_group *group);
uint16_t rf_balancer_zone_owner(struct rf_balancer *balancer, struct rf_pool *pool, uint64_t hash);
bool rf_balancer_renew(struct rf_balancer *balancer, struct rf_pool *pool, enum rf_pool_level level,
                       uint64_t now_ns);
struct rf_hot_owners *rf_balancer_cache_owners(struct rf_balancer *balancer, struct rf_pool *pool,
                                               uint64_t hash, size_t copies, uint32_t *cached_at);

/*
 * Selects the version of the group for the calls below. It has a ring, and stays valid during them.
 * Errors: -ENOMEM. Cost: O(1), or after a change that of indexing the changed pages of slots.
 */
[[nodiscard]] static inline int rf_balancer_use(struct rf_balancer *balancer,
                                                const struct rf_group *group)
{
    /* A ring stays the same if only a zone changes, and a digest if only the slots do. */
    const bool is_indexed =
        balancer->serial == group->ring->serial && balancer->digest == group->digest;
    return RF_LIKELY(is_indexed) ? 0 : rf_balancer_index(balancer, group);
}

static inline uint16_t rf_balancer_owner(struct rf_balancer *balancer, struct rf_pool *pool,
                                         uint64_t hash)
{
    return pool == &balancer->all ? rf_ring_owner_inline(balancer->ring, hash)
                                  : rf_balancer_zone_owner(balancer, pool, hash);
}

/*
 * The part of rf_balancer_choose that spreads. A hot key goes to the less loaded of its previous
 * member and a pseudo-random one of its copies. That balances as well as comparing all copies:
 * Mitzenmacher, Prabhakar and Shah, "Load Balancing with Memory", 2002.
 */
static inline struct rf_choice rf_balancer_spread(struct rf_balancer *balancer,
                                                  struct rf_pool *pool, uint64_t hash, float cost,
                                                  uint64_t now_ns)
{
    const enum rf_pool_level level = pool == &balancer->all ? RF_POOL_GROUP : RF_POOL_ZONE;
    const bool can_count =
        RF_LIKELY(pool->spreader != nullptr && !rf_spreader_must_decay(pool->spreader, now_ns)) ||
        rf_balancer_renew(balancer, pool, level, now_ns);
    struct rf_spreader *spreader = pool->spreader;
    struct rf_balancer_slot *slots = balancer->slots;
    int32_t way = 0;
    struct rf_counter_set *set =
        can_count ? rf_spreader_count(spreader, hash, cost, &way) : nullptr;
    const size_t copies = set != nullptr ? rf_spreader_copies(spreader, set, way) : 1;
    struct rf_choice choice = {.is_owner = true};
    if (copies > 1) {
        struct rf_hot_owners *owners = (void *)(spreader->cache + set->cached_at[way]);
        if (RF_UNLIKELY(owners->hash != hash || owners->count < copies)) {
            owners = rf_balancer_cache_owners(balancer, pool, hash, copies, &set->cached_at[way]);
        }
        const size_t last = owners->last < copies ? owners->last : 0;
        const size_t other = rf_random_below(&spreader->random, copies);
        const bool is_less =
            slots[owners->slots[other]].loads[level] < slots[owners->slots[last]].loads[level];
        owners->last =
            (uint16_t)(last + is_less * (other - last)); /* a branch would be unpredictable */
        choice.slot = owners->slots[owners->last];
        choice.is_owner = owners->last == 0;
    } else {
        choice.slot = rf_balancer_owner(balancer, pool, hash);
    }
    slots[choice.slot].loads[level] += cost * slots[choice.slot].inverse_weight;
    choice.zone = slots[choice.slot].zone->name;
    return choice;
}

/*
 * Chooses the member for a key's hash. `options` are valid, and `now_ns` may be seconds late. If
 * there is no memory for counting keys, it chooses the owner.
 */
struct rf_choice rf_balancer_choose(struct rf_balancer *balancer, uint64_t hash,
                                    const struct rf_match_options *options, uint64_t now_ns);

/* Whether a lookup can spread in this zone, which may be empty, without allocating counters. */
bool rf_balancer_has_spreader(struct rf_balancer *balancer, struct rf_slice zone);

/*
 * Chooses the member that a new balancer would, but reads the zones from the members' metadata and
 * allocates nothing. The result's zone points to `ret_zone`. Adds its cost to *work.
 */
struct rf_choice rf_choose_without_balancer(const struct rf_group *group, uint64_t hash,
                                            struct rf_slice zone, char ret_zone[RF_ZONE_SIZE],
                                            size_t *work);

/* Like rf_ring_owners for 1..RF_WIRE_OWNERS_MAX members, but it takes one member of every zone
 * before a second one of any. */
size_t rf_balancer_across_zones(struct rf_balancer *balancer, uint64_t hash, size_t count,
                                uint16_t *ret_slots);

/* Where to retry if the member in `slot` fails: the first other owner of the key, if possible in
 * `zone`, or with `is_across` in another zone than that member. It is `slot` if there is none. */
uint16_t rf_balancer_backup(struct rf_balancer *balancer, uint64_t hash, uint16_t slot,
                            struct rf_slice zone, bool is_across);
