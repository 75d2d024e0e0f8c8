/* SPDX-License-Identifier: MIT
 *
 * fuzz_scan.c - a v2 ring gives the same results with a table, and by every form of the scan.
 *
 * Input: three bytes for each member. The first selects the hashed text, so that members can have
 * equal points. The others give its points, with an exponent. The last member then leaves.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "core/base/assert.h"
#include "core/ring/arcs.h"

constexpr int MEMBERS_MAX = 200;
constexpr int POINTS_MAX = 80000;
constexpr int MEMBER_POINTS_MAX = 67108;
constexpr int KEYS_COUNT = 96;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint64_t mix(uint64_t sum, uint64_t value)
{
    return XXH3_64bits_withSeed(&value, sizeof(value), sum);
}

static bool mix_arc(void *user, uint64_t first, uint64_t last, uint16_t to)
{
    uint64_t *sum = user;
    *sum = mix(mix(mix(*sum, first), last), to);
    return true;
}

/* A member with more than four layers would take the fuzzer seconds. */
static bool mix_lost(const struct rf_ring *with, uint16_t slot, const struct rf_ring *without,
                     uint64_t *sum)
{
    return rf_ring_member(with, slot)->replicas > 4 * RF_V2_LAYER_POINTS ||
           rf_ring_each_lost(with, slot, without, mix_arc, sum);
}

/* A checksum of the arcs that move between two rings. */
static uint64_t moves_of(const struct rf_ring *before, const struct rf_ring *after)
{
    uint64_t sum = 0;
    struct rf_ring_move *moves = nullptr;
    size_t count = 0;
    const uint16_t leaver = (uint16_t)(rf_ring_slots_count(before) - 1);
    const bool is_ok = rf_ring_diff(before, after, &moves, &count, nullptr) == 0 &&
                       mix_lost(before, leaver, after, &sum) &&
                       (after == nullptr || mix_lost(after, 0, before, &sum));
    RF_ASSERT(is_ok);
    for (size_t i = 0; i < count; i++) {
        RF_ASSERT(moves[i].from == leaver);
        sum = mix(mix(sum, (uint64_t)moves[i].positions), moves[i].to);
    }
    free(moves);
    return sum;
}

static bool is_odd(struct rf_ring_filter *, uint16_t slot)
{
    return slot % 2 == 1;
}

static void compare_at(const struct rf_ring *table, const struct rf_ring *scanned, uint64_t hash,
                       size_t wanted)
{
    uint16_t expected[MEMBERS_MAX];
    uint16_t found[MEMBERS_MAX];
    const size_t count = rf_ring_owners(table, hash, wanted, expected);
    RF_ASSERT(rf_ring_owner(table, hash) == expected[0]);
    RF_ASSERT(rf_ring_owner(scanned, hash) == expected[0]);
    RF_ASSERT(rf_ring_owners(scanned, hash, wanted, found) == count);
    RF_ASSERT(memcmp(found, expected, count * sizeof(found[0])) == 0);
    size_t odd_count = 0;
    for (size_t i = 0; i < count; i++) {
        expected[odd_count] = expected[i];
        odd_count += expected[i] % 2;
    }
    for (int i = 0; i < 2; i++) {
        (void)rf_ring_owners_where(i == 0 ? table : scanned, hash,
                                   &(struct rf_ring_filter){.accepts = is_odd}, odd_count, found);
        RF_ASSERT(memcmp(found, expected, odd_count * sizeof(found[0])) == 0);
    }
}

/* Keys lie anywhere, around points, around the borders of sectors, and around position 0. */
static void compare_lookups(const struct rf_ring *table, const struct rf_ring *scanned,
                            uint64_t seed)
{
    for (uint64_t i = 0; i < KEYS_COUNT; i++) {
        const uint64_t random = mix(seed, i);
        const struct rf_ring_member *member =
            rf_ring_member(table, (uint16_t)(random % rf_ring_slots_count(table)));
        uint64_t hashes[] = {0, random, random >> 54 << 54, 0};
        rf_placement_points(RF_PLACEMENT_V2, member->hash_key,
                            (uint32_t)(random >> 32) % member->replicas, 1, hashes);
        compare_at(table, scanned, hashes[i % 4] + i % 3 - 1,
                   1 + (random >> 8) % (i % 5 == 0 ? MEMBERS_MAX : 4));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char texts[MEMBERS_MAX][2][8];
    struct rf_ring_member members[MEMBERS_MAX];
    size_t count = 0;
    for (size_t total = 0; count < size / 3 && count < MEMBERS_MAX && total < POINTS_MAX; count++) {
        const uint8_t *bytes = &data[3 * count];
        const uint32_t points = (bytes[1] + 1U) << bytes[2] % 10;
        snprintf(texts[count][0], sizeof(texts[0][0]), "%zu", count * 37 % 211);
        snprintf(texts[count][1], sizeof(texts[0][1]), "%u", bytes[0]);
        members[count] = (struct rf_ring_member){texts[count][0], MIN(points, MEMBER_POINTS_MAX),
                                                 texts[count][1], nullptr, nullptr};
        total += points;
    }
    if (count == 0) {
        return 0;
    }
    struct rf_ring *tables[2] = {};
    struct rf_ring *scanned[2] = {};
    const struct rf_ring_change join = {.added = members, .added_count = count};
    const struct rf_ring_change leave = {.removed_slots = &(uint16_t){(uint16_t)(count - 1)},
                                         .removed_count = 1};
    const bool is_ok =
        rf_ring_build(RF_PLACEMENT_V2, members, count, &tables[0], nullptr) == 0 &&
        rf_ring_derive(nullptr, &join, &scanned[0], nullptr) == 0 &&
        rf_ring_add_shares(scanned[0], nullptr) == 0 &&
        (count == 1 ||
         (rf_ring_build(RF_PLACEMENT_V2, members, count - 1, &tables[1], nullptr) == 0 &&
          rf_ring_derive(tables[0], &leave, &scanned[1], nullptr) == 0));
    RF_ASSERT(is_ok && !rf_ring_has_table(scanned[0]) && !rf_ring_has_table(scanned[1]));
    RF_ASSERT(moves_of(tables[0], tables[1]) == moves_of(scanned[0], scanned[1]));
    for (size_t i = 0; i < count; i++) {
        RF_ASSERT(rf_ring_share(tables[0], (uint16_t)i) == rf_ring_share(scanned[0], (uint16_t)i));
    }
    for (enum rf_ring_form form = RF_RING_SCALAR; form <= RF_RING_AVX2; form++) {
        if (rf_ring_force_form(scanned[0], form)) {
            compare_lookups(tables[0], scanned[0], XXH3_64bits(data, size));
        }
    }
    for (size_t i = 0; i < 2; i++) {
        rf_ring_free(tables[i]);
        rf_ring_free(scanned[i]);
    }
    return 0;
}
