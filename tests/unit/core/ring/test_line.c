/* SPDX-License-Identifier: MIT
 *
 * A ring keeps only a part of each point's hash. Here rings of every placement are compared with a
 * search over the full hashes, at the keys where the missing bits decide.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/random.h"
#include "core/ring/arcs.h"
#include "core/ring/line.h"
#include "tests/support/ring_change.h"

constexpr int MEMBERS_MAX = 33000;
constexpr int POINTS_MAX = 2 * MEMBERS_MAX;
constexpr int POOL = 48;

static struct rf_random random_state = {.state = 20261225};
static char ids[MEMBERS_MAX][8];
static struct rf_ring_member members[MEMBERS_MAX];
static uint64_t hashes[POINTS_MAX];
static const char *owners[POINTS_MAX];

static size_t list_points(const struct rf_ring *ring)
{
    size_t count = 0;
    for (size_t slot = 0; slot < rf_ring_slots_count(ring); slot++) {
        const struct rf_ring_member *member = rf_ring_member(ring, (uint16_t)slot);
        if (member != nullptr) {
            rf_placement_points(rf_ring_placement(ring), rf_ring_member_hash_key(member), 0,
                                member->replicas, &hashes[count]);
            for (uint32_t i = 0; i < member->replicas; i++) {
                owners[count++] = member->id;
            }
        }
    }
    return count;
}

/* The first point at or after `key`, and the last one before it. Equal points are in id order. */
static void find_neighbours(size_t count, uint64_t key, size_t *ret_before, size_t *ret_after)
{
    size_t before = 0;
    size_t after = 0;
    for (size_t i = 1; i < count; i++) {
        if (hashes[i] == hashes[after] ? strcmp(owners[i], owners[after]) < 0
                                       : hashes[i] - key < hashes[after] - key) {
            after = i;
        }
        if (hashes[i] == hashes[before] ? strcmp(owners[i], owners[before]) > 0
                                        : hashes[i] - key > hashes[before] - key) {
            before = i;
        }
    }
    *ret_before = before;
    *ret_after = after;
}

static void check_key(const struct rf_ring *ring, size_t count, uint64_t key)
{
    size_t before, after;
    find_neighbours(count, key, &before, &after);
    const bool is_before = rf_placement_is_haproxy(rf_ring_placement(ring)) &&
                           key - hashes[before] - 1 < hashes[after] - key;
    const size_t expected = is_before ? before : after;
    struct rf_ring_location location;
    rf_ring_locate(ring, key, &location);
    assert_string_equal(rf_ring_member(ring, rf_ring_owner(ring, key))->id, owners[expected]);
    assert_int_equal(location.point, hashes[expected]);
}

/* On, before and after some points, and the same half way to the point before. */
static void check_ring(const struct rf_ring *ring, size_t samples_count)
{
    const uint64_t unit = (uint64_t)1 << (64 - rf_placement_bits(rf_ring_placement(ring)));
    const size_t count = list_points(ring);
    rf_ring_check(ring);
    check_key(ring, count, 0);
    check_key(ring, count, -unit);
    for (size_t i = 0; i < samples_count; i++) {
        const uint64_t point = hashes[rf_random_below(&random_state, count)];
        size_t before, after;
        find_neighbours(count, point, &before, &after);
        const uint64_t middle = point - (point - hashes[before]) / 2 / unit * unit;
        for (uint64_t step = 0; step < 3; step++) {
            check_key(ring, count, point - unit + step * unit);
            check_key(ring, count, middle - unit + step * unit);
        }
    }
}

/* Removes the member if it is in the ring, otherwise adds it. */
static void toggle(struct rf_ring **ring, const struct rf_ring_member *member)
{
    const uint16_t slot = ring_slot_of(*ring, member->id);
    ring_change(ring, &slot, slot != RF_RING_NO_SLOT, member, slot == RF_RING_NO_SLOT);
}

/* With few texts, many members share their points: lines spill, and most others are empty. */
static void check_history(enum rf_placement placement, size_t texts_count)
{
    for (size_t i = 0; i < POOL; i++) {
        const uint32_t replicas = 1 + (uint32_t)rf_random_below(&random_state, 24);
        members[i] = (struct rf_ring_member){ids[i], i == 0 ? 1 : replicas, ids[i % texts_count],
                                             nullptr, nullptr};
    }
    struct rf_ring *ring = nullptr;
    assert_int_equal(rf_ring_build(placement, members, 1, &ring, nullptr), 0);
    for (int step = 0; step < 120; step++) {
        check_ring(ring, 8);
        const size_t i = 1 + rf_random_below(&random_state, POOL - 1);
        toggle(&ring, &members[i]);
        if (step % 2 == 0) {
            check_ring(ring, 8);
            ring_change(&ring, nullptr, 0, nullptr, 0); /* without the overlay */
        }
    }
    rf_ring_free(ring);
}

static void every_placement_answers_as_its_full_hashes_after_each_change(void **)
{
    for (int placement = 0; placement < RF_PLACEMENTS_COUNT; placement++) {
        check_history((enum rf_placement)placement, POOL);
        check_history((enum rf_placement)placement, 2);
    }
    assert_true(ring_patches_count > 500);
}

/* The line lies early, so the points cannot wait in the lines while the ring is built. */
static void a_line_may_have_more_points_than_16_bits_count(void **)
{
    char text[16];
    uint64_t pair[2] = {0, UINT64_MAX};
    for (unsigned number = 0; (pair[0] ^ pair[1]) >> 47 != 0 || pair[0] >> 62 != 0; number++) {
        snprintf(text, sizeof(text), "%u", number);
        rf_placement_points(RF_PLACEMENT_RING_HASH, text, 0, 2, pair);
    }
    for (size_t i = 0; i < MEMBERS_MAX; i++) {
        members[i] = (struct rf_ring_member){ids[i], 2, text, nullptr, nullptr};
    }
    struct rf_ring *ring = nullptr;
    assert_int_equal(rf_ring_build(RF_PLACEMENT_RING_HASH, members, MEMBERS_MAX, &ring, nullptr),
                     0);
    toggle(&ring, &members[0]);
    struct rf_ring_location location;
    rf_ring_locate(ring, pair[0], &location);
    uint16_t residue;
    assert_int_equal(rf_ring_line_count(ring, rf_ring_line_of(ring, pair[0], &residue)),
                     POINTS_MAX - 2);
    assert_true(rf_ring_share(ring, location.slot) == RF_RING_POSITIONS);
    check_ring(ring, 3);
    rf_ring_free(ring);
}

static void a_point_takes_12_bytes_as_built_and_13_after_changes(void **)
{
    constexpr int COUNT = 250;
    for (size_t i = 0; i < COUNT; i++) {
        members[i] = (struct rf_ring_member){.id = ids[i], .replicas = 1000};
    }
    struct rf_ring *ring = nullptr;
    assert_int_equal(rf_ring_build(RF_PLACEMENT_V2, members, COUNT, &ring, nullptr), 0);
    assert_true(rf_ring_size(ring) < 12.2 * (double)rf_ring_points_count(ring));
    for (size_t gone = 0; gone < COUNT / 4; gone++) {
        toggle(&ring, &members[gone]);
        ring_change(&ring, nullptr, 0, nullptr, 0);
        assert_true(rf_ring_size(ring) <= 13 * rf_ring_points_count(ring));
    }
    rf_ring_free(ring);
}

static void a_ring_larger_than_the_caches_changes_like_any_other(void **)
{
    constexpr int COUNT = 33;
    for (size_t i = 0; i < COUNT; i++) {
        members[i] = (struct rf_ring_member){.id = ids[i], .replicas = 65535};
    }
    struct rf_ring *ring = nullptr;
    assert_int_equal(rf_ring_build(RF_PLACEMENT_CRC32, members, COUNT, &ring, nullptr), 0);
    toggle(&ring, &members[7]);
    rf_ring_check(ring);
    rf_ring_free(ring);
}

int main(void)
{
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        snprintf(ids[i], sizeof(ids[i]), "%u", i + 1);
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_placement_answers_as_its_full_hashes_after_each_change),
        cmocka_unit_test(a_line_may_have_more_points_than_16_bits_count),
        cmocka_unit_test(a_point_takes_12_bytes_as_built_and_13_after_changes),
        cmocka_unit_test(a_ring_larger_than_the_caches_changes_like_any_other),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
