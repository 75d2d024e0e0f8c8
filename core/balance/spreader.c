/* SPDX-License-Identifier: MIT */
#include "core/balance/spreader.h"

#include <stdlib.h>

#include "core/base/clock.h"

constexpr int SETS_PER_MEMBER = 8; /* two counters for each key that can be hot at one time */
constexpr int SETS_MAX = 32768;
constexpr int CACHE_SIZE_PER_SET = 32;
constexpr int HALF_LIFE_LOOKUPS = 25; /* per set; fewer would make the members' loads too noisy */
constexpr int HALF_LIFE_S = 60;       /* for a thread that makes few lookups */
constexpr int HALF_LIVES_MAX = 63;

static size_t sets_for(size_t members_count)
{
    return MIN(SETS_PER_MEMBER * members_count, (size_t)SETS_MAX);
}

static float copy_share_for(size_t members_count)
{
    return 1 / (float)(RF_COPIES_PER_MEMBER * MAX(members_count, 1));
}

static void clear_cache(struct rf_spreader *spreader)
{
    for (size_t i = 0; i < spreader->sets_count; i++) {
        memset(spreader->sets[i].cached_at, 0, sizeof(spreader->sets[i].cached_at));
    }
    spreader->cache_size = sizeof(struct rf_hot_owners);
}

struct rf_spreader *rf_spreader_new(size_t members_count, uint64_t now_ns)
{
    const size_t count = sets_for(members_count);
    const size_t size =
        sizeof(struct rf_spreader) + count * (sizeof(struct rf_counter_set) + CACHE_SIZE_PER_SET);
    struct rf_spreader *spreader = aligned_alloc(alignof(struct rf_spreader), size);
    if (spreader != nullptr) {
        memset(spreader, 0, size);
        *spreader = (struct rf_spreader){.members_count = members_count,
                                         .sets_count = count,
                                         .size = size,
                                         .random = {now_ns},
                                         .copy_share = copy_share_for(members_count),
                                         .lookups_left = 2 * count * HALF_LIFE_LOOKUPS,
                                         .decay_at_ns = now_ns + HALF_LIFE_S * RF_S,
                                         .cache = (uint8_t *)&spreader->sets[count],
                                         .cache_size = sizeof(struct rf_hot_owners)};
    }
    return spreader;
}

bool rf_spreader_set_members(struct rf_spreader *spreader, size_t members_count)
{
    const size_t count = sets_for(members_count);
    spreader->members_count = members_count;
    spreader->copy_load *= copy_share_for(members_count) / spreader->copy_share;
    spreader->copy_share = copy_share_for(members_count);
    /* This empties each list of owners in its place, and need not visit the counters. */
    memset(spreader->cache, 0, spreader->cache_size);
    return count <= 2 * spreader->sets_count && spreader->sets_count <= 4 * count;
}

/* The numbers of lookups decay only with time. Otherwise a rare but costly key would never have
 * enough of them. */
float rf_spreader_decay(struct rf_spreader *spreader, uint64_t now_ns)
{
    float factor = 0.5F;
    float lookups_factor = 1;
    if (now_ns >= spreader->decay_at_ns) {
        const uint64_t half_lives = 1 + (now_ns - spreader->decay_at_ns) / (HALF_LIFE_S * RF_S);
        factor = lookups_factor = 1 / (float)(UINT64_C(1) << MIN(half_lives, HALF_LIVES_MAX));
        spreader->decay_at_ns = now_ns + HALF_LIFE_S * RF_S;
    }
    for (size_t i = 0; i < spreader->sets_count; i++) {
        spreader->sets[i].loads *= factor;
        spreader->sets[i].lookups *= lookups_factor;
    }
    spreader->copy_load *= factor;
    spreader->lookups_left = HALF_LIFE_LOOKUPS * sets_for(spreader->members_count);
    return factor;
}

struct rf_hot_owners *rf_spreader_add_owners(struct rf_spreader *spreader, uint64_t hash,
                                             size_t count, uint32_t *cached_at)
{
    const size_t size = roundup(offsetof(struct rf_hot_owners, slots) + count * sizeof(uint16_t),
                                alignof(struct rf_hot_owners));
    if (spreader->cache_size + size > spreader->sets_count * CACHE_SIZE_PER_SET) {
        clear_cache(spreader);
    }
    struct rf_hot_owners *owners = (void *)(spreader->cache + spreader->cache_size);
    owners->hash = hash;
    owners->last = 0;
    owners->count = (uint16_t)count;
    *cached_at = (uint32_t)spreader->cache_size;
    spreader->cache_size += size;
    return owners;
}
