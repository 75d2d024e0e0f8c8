/* SPDX-License-Identifier: MIT
 *
 * test_minimum.c - the vector minimum agrees with the portable scan, in rings and in their subsets.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "core/base/random.h"
#include "core/ring/minimum.h"

constexpr int MEMBERS_MAX = 700;
constexpr int KEYS_COUNT = 100;

/* A ring has any combination of these traits. */
constexpr int TIES = 1;
constexpr int HEAVY = 2;
constexpr int PARTIAL = 4;
constexpr int SPARSE = 8;
constexpr int DISABLED = 16;
constexpr int COMBINATIONS = 32;

static struct rf_random generator = {1};

static uint32_t below(size_t bound)
{
    return (uint32_t)rf_random_below(&generator, bound);
}

static uint32_t random_points(unsigned traits)
{
    if (traits & SPARSE) {
        return 1 + below(12);
    }
    const uint32_t layers_count = traits & HEAVY ? 1 + below(3) : 1;
    return layers_count * RF_V2_SECTORS - (traits & PARTIAL ? below(RF_V2_SECTORS) : 0);
}

static struct rf_ring *random_ring(size_t count, unsigned traits)
{
    static char texts[MEMBERS_MAX][2][12];
    static struct rf_ring_member members[MEMBERS_MAX];
    char disabled[300] = {};
    memset(disabled, 'e', sizeof(disabled) - 1); /* three of four points */
    for (size_t i = 0; i < count; i++) {
        /* The order of the ids, which breaks ties, differs from that of the slots. */
        snprintf(texts[i][0], sizeof(texts[i][0]), "%zu", i * 337 % 701);
        snprintf(texts[i][1], sizeof(texts[i][1]), "%u", below(traits & TIES ? count : UINT32_MAX));
        members[i] = (struct rf_ring_member){texts[i][0], random_points(traits), texts[i][1],
                                             nullptr, nullptr};
        if ((traits & DISABLED) && i % 3 == 0) {
            members[i].disabled_points = disabled + below(sizeof(disabled) - 1);
        }
    }
    struct rf_ring *ring = nullptr;
    const struct rf_ring_change all = {.added = members, .added_count = count};
    assert_int_equal(rf_ring_derive(nullptr, &all, &ring, nullptr), 0);
    return ring;
}

/* Positions lie anywhere, or next to a point, the border of a sector or the end of the circle. */
static uint64_t random_position(const struct rf_ring *ring)
{
    const uint64_t any = rf_random_next(&generator);
    uint64_t anchors[] = {any, any, any & ~RF_V2_SECTOR_SPAN, 0};
    const struct rf_ring_member *member = rf_ring_member(ring, (uint16_t)below(ring->slots_count));
    if (member != nullptr) {
        rf_placement_points(RF_PLACEMENT_V2, member->hash_key, below(member->replicas), 1, anchors);
    }
    const uint64_t anchor = anchors[below(4)];
    return anchor + below(3) - 1;
}

static bool is_even(struct rf_ring_filter *, uint16_t slot)
{
    return slot % 2 == 0;
}

static void compare_forms(struct rf_ring *ring)
{
    struct rf_ring_filter even = {.accepts = is_even};
    size_t unused = 0;
    struct rf_ring_subset *subset = rf_ring_subset_new(ring, &even, &unused);
    assert_non_null(subset);
    for (int i = 0; i < KEYS_COUNT; i++) {
        const uint64_t hash = random_position(ring);
        uint16_t owner;
        uint16_t even_owner;
        assert_true(rf_ring_force_form(ring, RF_RING_SCALAR));
        (void)rf_ring_owners(ring, hash, 1, &owner);
        (void)rf_ring_owners_where(ring, hash, &even, 1, &even_owner);
        for (enum rf_ring_form form = RF_RING_SCALAR; form <= RF_RING_AVX2; form++) {
            if (rf_ring_force_form(ring, form)) {
                assert_int_equal(rf_ring_owner(ring, hash), owner);
                assert_int_equal(rf_ring_subset_owner(ring, subset, hash, &unused), even_owner);
            }
        }
    }
    free(subset);
}

static void all_forms_agree_with_ties_weights_disabled_points_and_free_slots(void **)
{
    static const size_t counts[] = {2, 3, 8, 9, 64, 100, 256, 257, 513, MEMBERS_MAX};
    for (unsigned traits = 0; traits < COMBINATIONS; traits++) {
        for (size_t i = 0; i < RF_COUNTOF(counts); i++) {
            struct rf_ring *ring = random_ring(counts[i], traits);
            struct rf_ring *smaller = nullptr;
            const uint16_t slot = (uint16_t)(1 + below(counts[i] - 1));
            const struct rf_ring_change leave = {.removed_slots = &slot, .removed_count = 1};
            assert_int_equal(rf_ring_derive(ring, &leave, &smaller, nullptr), 0);
            compare_forms(ring);
            rf_ring_free(ring);
            compare_forms(smaller);
            rf_ring_free(smaller);
        }
    }
}

/* Otherwise the comparison above could pass by the fallback alone. */
static void the_minimum_decides_nearly_all_lookups_without_ties_or_disabled_points(void **)
{
    static const unsigned traits[] = {0, HEAVY, PARTIAL, SPARSE};
    for (size_t i = 0; i < RF_COUNTOF(traits); i++) {
        struct rf_ring *ring = random_ring(201, traits[i]);
        int undecided_count = 0;
        for (int key = 0; key < KEYS_COUNT; key++) {
            undecided_count += rf_ring_minimum_128(ring, &ring->layers, random_position(ring)) < 0;
        }
        assert_true(undecided_count <= KEYS_COUNT / 100);
        rf_ring_free(ring);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_forms_agree_with_ties_weights_disabled_points_and_free_slots),
        cmocka_unit_test(the_minimum_decides_nearly_all_lookups_without_ties_or_disabled_points),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
