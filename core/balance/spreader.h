/* SPDX-License-Identifier: MIT
 *
 * spreader.h - finds the hot keys in one thread's lookups, and decides how many members share each.
 *
 * Method: the weighted form of Misra and Gries, "Finding Repeated Elements", 1982, in sets of four
 * counters. It never overestimates, so a cold key is not taken for a hot one.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/random.h"

/* members that share one key; as many as a replica set can have */
constexpr int RF_COPIES_MAX = 1024;
/* one copy of a key carries a sixteenth of a member's mean load */
constexpr int RF_COPIES_PER_MEMBER = 16;
/* fewer lookups of a key can be chance, whatever they cost */
constexpr int RF_LOOKUPS_PER_COPY = 6;

typedef int32_t rf_ints __attribute__((vector_size(16)));
typedef float rf_floats __attribute__((vector_size(16)));

struct rf_counter_set {
    alignas(64) rf_ints tags; /* 32 bits of each key's hash */
    rf_floats loads;          /* the sums of their costs */
    rf_floats lookups;        /* since the key got its counter */
    uint32_t cached_at[4];    /* an offset in `cache`, which may belong to an earlier key */
};

/* The first owners of a hot key. */
struct rf_hot_owners {
    uint64_t hash;
    uint16_t count;
    uint16_t last; /* the index in `slots` of the previous choice */
    uint16_t slots[];
};

struct rf_spreader {
    size_t members_count;
    size_t sets_count;
    size_t size;          /* bytes */
    float copy_share;     /* of all costs, that one copy of a key carries */
    float copy_load;      /* that share of the recent costs */
    size_t lookups_left;  /* until the loads are halved */
    uint64_t decay_at_ns; /* when all counts are halved */
    struct rf_random random;
    uint8_t *cache;    /* of struct rf_hot_owners; the first one is empty */
    size_t cache_size; /* bytes in use */
    struct rf_counter_set sets[];
};

/* Returns NULL if out of memory. Free it with free(). Cost: 768 bytes per member, up to 3 MiB. */
struct rf_spreader *rf_spreader_new(size_t members_count, uint64_t now_ns);

/* Call it when the ring has changed. False: the table has the wrong size, and must be replaced. */
bool rf_spreader_set_members(struct rf_spreader *spreader, size_t members_count);

static inline bool rf_spreader_must_decay(const struct rf_spreader *spreader, uint64_t now_ns)
{
    return spreader->lookups_left == 0 || now_ns >= spreader->decay_at_ns;
}

/* Reduces the loads, so that recent lookups count most. Returns the factor that it has applied. */
float rf_spreader_decay(struct rf_spreader *spreader, uint64_t now_ns);

/*
 * Counts a lookup. Returns the key's set of counters if its load calls for copies, otherwise NULL.
 *
 * Whether a key has a counter is unpredictable, and a wrong branch would cost more than the lookup.
 * So this uses masks. Floats that are not negative have the same order as their bits.
 */
static inline struct rf_counter_set *rf_spreader_count(struct rf_spreader *spreader, uint64_t hash,
                                                       float cost, int32_t *ret_way)
{
    constexpr int WAY_BITS = 3;
    constexpr int OTHER_KEY = 4;
    const rf_ints ways = {0, 1, 2, 3};
    const rf_floats ones = {1, 1, 1, 1};
    const uint64_t mixed = (hash ^ hash >> 32) * 0x9e3779b97f4a7c15; /* a hash may have 32 bits */
    const int32_t tag = (int32_t)mixed;
    struct rf_counter_set *set = &spreader->sets[(mixed >> 32) * spreader->sets_count >> 32];
    const rf_ints is_own = set->tags == tag;
    const rf_ints is_hot = is_own & (set->loads > spreader->copy_load);

    /* Choose the key's own counter, or else the smallest. Its load counts as 0 in the first case.
     */
    const rf_ints ranks = (~is_own & ((rf_ints)set->loads | OTHER_KEY) & ~WAY_BITS) | ways;
    const int32_t rank = MIN(MIN(ranks[0], ranks[1]), MIN(ranks[2], ranks[3]));

    /* A key without a counter reduces all four, and gets one if a part of its cost remains. */
    const rf_floats costs = {cost, cost, cost, cost};
    const int32_t least = MIN(rank & ~(WAY_BITS | OTHER_KEY), ((rf_ints)costs)[0]);
    const rf_floats reduction = (rf_floats)(rf_ints){least, least, least, least};
    const rf_ints is_taken = (ranks == rank) & (costs > reduction);
    const rf_ints is_new = is_taken & ~is_own;
    set->loads += (rf_floats)(is_taken & (rf_ints)costs) - reduction;
    set->tags = (set->tags & ~is_new) | (tag & is_new);
    set->lookups =
        (rf_floats)((rf_ints)set->lookups & ~is_new) + (rf_floats)(is_taken & (rf_ints)ones);
    spreader->copy_load += cost * spreader->copy_share;
    spreader->lookups_left--;
    *ret_way = rank & WAY_BITS;
    return (unsigned __int128)is_hot != 0 ? set : nullptr;
}

/* The number of members that share the key of a counter. It may be 0. */
static inline size_t rf_spreader_copies(const struct rf_spreader *spreader,
                                        const struct rf_counter_set *set, int32_t way)
{
    const float by_load = set->loads[way] / spreader->copy_load + 1;
    const float by_lookups = set->lookups[way] / RF_LOOKUPS_PER_COPY;
    const size_t copies = (uint32_t)MIN(by_load, by_lookups);
    return MIN(copies, MIN(spreader->members_count, (size_t)RF_COPIES_MAX));
}

/* Makes room in the cache for up to RF_COPIES_MAX owners, and sets *cached_at. */
struct rf_hot_owners *rf_spreader_add_owners(struct rf_spreader *spreader, uint64_t hash,
                                             size_t count, uint32_t *cached_at);
