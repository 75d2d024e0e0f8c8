/* SPDX-License-Identifier: MIT */
#include "core/base/countof.h"
#include "core/ring/ring.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

#include "core/ring/inline.h"
#include "core/value/member.h"
#include "tests/support/ring_change.h"
#include "tests/support/ring_reference.h"

static struct rf_ring *build(enum rf_placement placement, const struct rf_ring_member *members,
                             size_t count)
{
    struct rf_ring *ring = nullptr;
    struct rf_error err = {};
    if (rf_ring_build(placement, members, count, &ring, &err) != 0) {
        fail_msg("%s", err.text);
    }
    rf_ring_check(ring);
    return ring;
}

static const char *owner(const struct rf_ring *ring, uint64_t hash)
{
    return rf_ring_member(ring, rf_ring_owner(ring, hash))->id;
}

static void ring_of_one_point_owns_the_entire_circle(void **)
{
    static const struct rf_ring_member member = {"only", 1, nullptr, nullptr, nullptr};
    struct rf_ring *ring = build(RF_PLACEMENT_V2, &member, 1);
    uint64_t point;
    rf_placement_points(RF_PLACEMENT_V2, "only", 0, 1, &point);
    const uint64_t hashes[] = {0, 1, point - 1, point, point + 1, UINT64_MAX};
    for (size_t i = 0; i < RF_COUNTOF(hashes); i++) {
        assert_string_equal(owner(ring, hashes[i]), "only");
    }
    uint16_t slot = 1;
    assert_int_equal(rf_ring_owners(ring, point, 5, &slot), 1);
    assert_int_equal(slot, 0);
    assert_int_equal(rf_ring_members_count(ring), 1);
    assert_int_equal(rf_ring_points_count(ring), 1);
    assert_int_equal(rf_ring_slots_count(ring), 1);
    rf_ring_free(ring);
}

static void ring_owner_wraps_behind_the_last_point(void **)
{
    static const struct rf_ring_member members[] = {{"a", 50, nullptr, nullptr, nullptr},
                                                    {"b", 50, nullptr, nullptr, nullptr},
                                                    {"c", 50, nullptr, nullptr, nullptr}};
    for (int placement = RF_PLACEMENT_V2; placement <= RF_PLACEMENT_CRC32; placement++) {
        struct rf_ring *ring = build((enum rf_placement)placement, members, 3);
        uint64_t first = UINT64_MAX;
        uint64_t last = 0;
        const char *first_id = nullptr;
        for (size_t i = 0; i < 3; i++) {
            uint64_t points[50];
            rf_placement_points((enum rf_placement)placement, members[i].id, 0, 50, points);
            for (size_t at = 0; at < 50; at++) {
                first_id = points[at] < first ? members[i].id : first_id;
                first = MIN(points[at], first);
                last = MAX(points[at], last);
            }
        }
        uint64_t unit = placement == RF_PLACEMENT_V2 ? 1 : (uint64_t)1 << 32;
        assert_string_equal(owner(ring, 0), first_id);
        assert_string_equal(owner(ring, first), first_id);
        assert_string_equal(owner(ring, last + unit), first_id);
        assert_string_equal(owner(ring, UINT64_MAX / unit * unit), first_id);
        rf_ring_free(ring);
    }
}

static void ring_batch_of_any_size_writes_exactly_its_slots(void **)
{
    static const struct rf_ring_member members[] = {{"a", 500, nullptr, nullptr, nullptr},
                                                    {"b", 500, nullptr, nullptr, nullptr},
                                                    {"c", 500, nullptr, nullptr, nullptr}};
    struct rf_ring *ring = build(RF_PLACEMENT_V2, members, 3);
    constexpr int MAX = 300;
    constexpr int UNTOUCHED = 777;
    uint64_t hashes[MAX];
    for (size_t i = 0; i < MAX; i++) {
        hashes[i] = rf_placement_hash(RF_PLACEMENT_V2, &i, sizeof(i));
        rf_ring_prefetch(ring, hashes[i]);
    }
    static const size_t counts[] = {0, 1, 2, 3, 63, 64, 65, 128, 129, 299};
    for (size_t c = 0; c < RF_COUNTOF(counts); c++) {
        uint16_t slots[MAX];
        for (size_t i = 0; i < MAX; i++) {
            slots[i] = UNTOUCHED;
        }
        rf_ring_owner_batch(ring, hashes, counts[c], slots);
        for (size_t i = 0; i < MAX; i++) {
            assert_int_equal(slots[i], i < counts[c] ? rf_ring_owner(ring, hashes[i]) : UNTOUCHED);
        }
    }
    rf_ring_free(ring);
}

static void ring_form_can_be_forced_to_what_the_cpu_has(void **)
{
    static const struct rf_ring_member member = {"a", 10, nullptr, nullptr, nullptr};
    struct rf_ring *ring = build(RF_PLACEMENT_V2, &member, 1);
    assert_int_equal(rf_ring_form(ring), rf_ring_form_best());
    assert_true(rf_ring_force_form(ring, RF_RING_SCALAR));
    assert_string_equal(rf_ring_form_name(rf_ring_form(ring)), "scalar");
    bool has_avx2 = rf_ring_form_best() == RF_RING_AVX2;
    assert_int_equal(rf_ring_force_form(ring, RF_RING_AVX2), has_avx2);
    assert_string_equal(rf_ring_form_name(rf_ring_form(ring)), has_avx2 ? "avx2" : "scalar");
    rf_ring_free(ring);
}

/* ---- many equal points ---- */

/* Writes an id that starts with `number` and whose crc32 point 0 is `crc`: any four last bytes can
 * be worked out backwards. False if one of them would be a NUL. */
static bool forge_id(uint32_t crc, unsigned number, char ret_id[32])
{
    uint32_t table[256];
    for (uint32_t i = 0; i < 256; i++) {
        table[i] = i;
        for (int bit = 0; bit < 8; bit++) {
            table[i] = (table[i] >> 1) ^ ((table[i] & 1) != 0 ? 0xedb88320 : 0);
        }
    }
    uint32_t entries[4];
    uint32_t wanted = ~crc;
    for (int i = 3; i >= 0; i--) {
        uint32_t at = 0;
        while (table[at] >> 24 != wanted >> 24) {
            at++;
        }
        entries[i] = at;
        wanted = (wanted ^ table[at]) << 8;
    }
    char text[40];
    int size = snprintf(text, sizeof(text), "0%05u-", number); /* point 0: "0" before the id */
    uint32_t running = ~reference_crc32(text, (size_t)size);
    for (int i = 0; i < 4; i++) {
        text[size + i] = (char)(unsigned char)(running ^ entries[i]);
        if (text[size + i] == '\0') {
            return false;
        }
        running = table[entries[i]] ^ (running >> 8);
    }
    text[size + 4] = '\0';
    snprintf(ret_id, 32, "%s", text + 1);
    return true;
}

constexpr int TIED = 300;

static void check_ties_at(uint32_t crc)
{
    static char ids[TIED + 1][32];
    struct rf_ring_member members[TIED + 1];
    size_t count = 0;
    for (unsigned number = 0; count < TIED; number++) {
        if (forge_id(crc, number, ids[count])) {
            count++;
        }
    }
    /* Slots against the order of ids; numbers have five digits, so ids ascend as made. */
    for (size_t i = 0; i < TIED; i++) {
        members[i] = (struct rf_ring_member){.id = ids[TIED - 1 - i], .replicas = 1};
    }
    struct rf_ring *ring = build(RF_PLACEMENT_CRC32, members, TIED);
    static const uint32_t distances[] = {0, 1, 0x7fffffff, 0xffffffff};
    for (size_t d = 0; d < RF_COUNTOF(distances); d++) {
        uint64_t hash = (uint64_t)(uint32_t)~(crc + distances[d]) << 32;
        uint16_t slots[TIED];
        assert_string_equal(owner(ring, hash), ids[0]);
        assert_int_equal(rf_ring_owners(ring, hash, TIED, slots), TIED);
        for (size_t i = 0; i < TIED; i++) {
            assert_int_equal(slots[i], TIED - 1 - i);
        }
    }
    /* An update keeps the order among them: the first goes, and comes back in another slot. */
    const uint16_t removed[] = {TIED - 1, 0};
    uint64_t hash = (uint64_t)(uint32_t)~crc << 32;
    ring_change(&ring, removed, 2, nullptr, 0);
    assert_string_equal(owner(ring, hash), ids[1]);
    rf_ring_check(ring);
    ring_change(&ring, nullptr, 0, &members[TIED - 1], 1);
    assert_string_equal(owner(ring, hash), ids[0]);
    rf_ring_check(ring);
    rf_ring_free(ring);
}

static void ring_of_equal_points_gives_them_to_the_smallest_id(void **)
{
    check_ties_at(0);
    check_ties_at(0x12345678);
    check_ties_at(0xffffffff);
}

/* ---- updates ---- */

static void ring_patch_keeps_slots_and_reuses_free_ones(void **)
{
    static const struct rf_ring_member members[] = {{"a", 1000, nullptr, nullptr, nullptr},
                                                    {"b", 50, nullptr, nullptr, nullptr},
                                                    {"c", 1000, nullptr, nullptr, nullptr},
                                                    {"d", 50, nullptr, nullptr, nullptr}};
    static const struct rf_ring_member added[] = {{"e", 60, nullptr, nullptr, nullptr},
                                                  {"b", 20, nullptr, nullptr, nullptr},
                                                  {"f", 10, nullptr, nullptr, nullptr}};
    struct rf_ring *ring = build(RF_PLACEMENT_V2, members, 4);
    static const uint16_t removed[] = {1};
    uint16_t slots[3];
    struct rf_ring *next = nullptr;
    assert_int_equal(rf_ring_patch(ring, removed, 1, added, 3, slots, &next, nullptr), 0);
    rf_ring_check(next);
    assert_int_equal(slots[0], 1);
    assert_int_equal(slots[1], 4);
    assert_int_equal(slots[2], 5);
    assert_string_equal(rf_ring_member(next, 3)->id, "d");
    assert_int_equal(rf_ring_member(next, 4)->replicas, 20);
    assert_int_equal(rf_ring_points_count(next), 2140);
    assert_int_equal(rf_ring_points_count(ring), 2100);
    rf_ring_free(ring);

    static const uint16_t gone[] = {5, 1, 4};
    struct rf_ring *last = nullptr;
    assert_int_equal(rf_ring_patch(next, gone, 3, nullptr, 0, nullptr, &last, nullptr), 0);
    rf_ring_check(last);
    assert_int_equal(rf_ring_slots_count(last), 4);
    assert_int_equal(rf_ring_members_count(last), 3);
    assert_null(rf_ring_member(last, 1));
    assert_null(rf_ring_member(last, 4));
    rf_ring_free(last);
    rf_ring_free(next);
}

static void ring_patch_without_change_is_a_copy(void **)
{
    static const struct rf_ring_member members[] = {{"a", 100, nullptr, nullptr, nullptr},
                                                    {"b", 100, nullptr, nullptr, nullptr}};
    struct rf_ring *ring = build(RF_PLACEMENT_V2, members, 2);
    struct rf_ring *next = nullptr;
    assert_int_equal(rf_ring_patch(ring, nullptr, 0, nullptr, 0, nullptr, &next, nullptr), 0);
    rf_ring_check(next);
    assert_int_equal(rf_ring_size(next), rf_ring_size(ring));
    rf_ring_free(next);
    rf_ring_free(ring);
}

/* The ring grows from 300 to 30 000 points and back, one member at a time. */
static void ring_stays_small_and_right_as_it_grows_and_shrinks(void **)
{
    constexpr int MEMBERS = 300;
    static char ids[MEMBERS][16];
    struct rf_ring_member members[MEMBERS];
    for (size_t i = 0; i < MEMBERS; i++) {
        snprintf(ids[i], sizeof(ids[i]), "node-%zu", i);
        members[i] = (struct rf_ring_member){.id = ids[i], .replicas = 100};
    }
    struct rf_ring *ring = build(RF_PLACEMENT_V2, members, 3);
    for (size_t step = 3; step < 2 * MEMBERS - 3; step++) {
        const bool is_growing = step < MEMBERS;
        const uint16_t slot = is_growing ? 0 : ring_slot_of(ring, ids[2 * MEMBERS - 1 - step]);
        ring_change(&ring, &slot, !is_growing, &members[step % MEMBERS], is_growing);
        ring_change(&ring, nullptr, 0, nullptr, 0);
        rf_ring_check(ring);
        /* 13 bytes a point, and what the members take. */
        assert_true(rf_ring_size(ring) <=
                    13 * rf_ring_points_count(ring) + 64 * rf_ring_members_count(ring) + 384);
    }
    assert_int_equal(rf_ring_members_count(ring), 3);
    rf_ring_free(ring);
}

/* Every key of the old version keeps its owner while later ones are made. */
static void a_patch_shares_the_lines_and_leaves_older_versions_as_they_were(void **)
{
    constexpr int KEYS = 20000;
    static const struct rf_ring_member many[] = {{"a", 30000, nullptr, nullptr, nullptr},
                                                 {"b", 30000, nullptr, nullptr, nullptr},
                                                 {"c", 2000, nullptr, nullptr, nullptr},
                                                 {"d", 2000, nullptr, nullptr, nullptr}};
    static const uint16_t removed[] = {2, 3};
    static uint16_t owners[2][KEYS];
    struct rf_ring *rings[4] = {build(RF_PLACEMENT_V2, many, RF_COUNTOF(many))};
    for (uint64_t i = 0; i < KEYS; i++) {
        owners[0][i] = rf_ring_owner(rings[0], UINT64_MAX / KEYS * i);
    }
    assert_int_equal(rf_ring_patch(rings[0], removed, 1, nullptr, 0, nullptr, &rings[1], nullptr),
                     0);
    assert_true(rf_ring_has_overlay(rings[1]));
    assert_false(rf_ring_can_patch(rings[1]));
    assert_int_equal(rf_ring_patch(rings[1], nullptr, 0, nullptr, 0, nullptr, &rings[2], nullptr),
                     -EAGAIN);
    for (uint64_t i = 0; i < KEYS; i++) {
        owners[1][i] = rf_ring_owner(rings[1], UINT64_MAX / KEYS * i);
        assert_int_equal(rf_ring_owner(rings[0], UINT64_MAX / KEYS * i), owners[0][i]);
        assert_true(owners[0][i] == 2 ? owners[1][i] != 2 : owners[1][i] == owners[0][i]);
    }
    rf_ring_free(rings[0]);
    assert_int_equal(rf_ring_patch(rings[1], nullptr, 0, nullptr, 0, nullptr, &rings[2], nullptr),
                     0);
    assert_false(rf_ring_has_overlay(rings[2]));
    assert_int_equal(
        rf_ring_patch(rings[2], removed + 1, 1, nullptr, 0, nullptr, &rings[3], nullptr), 0);
    for (size_t version = 1; version < 4; version++) {
        rf_ring_check(rings[version]);
        for (uint64_t i = 0; version < 3 && i < KEYS; i++) {
            assert_int_equal(rf_ring_owner(rings[version], UINT64_MAX / KEYS * i), owners[1][i]);
        }
    }
    for (size_t version = 1; version < 4; version++) {
        rf_ring_free(rings[version]);
    }
}

/* ---- refusals ---- */

static void ring_refuses_what_is_out_of_range(void **)
{
    struct rf_ring *ring = nullptr;
    struct rf_error err = {};
    struct rf_ring_member member = {.id = "a", .replicas = 0};
    assert_int_equal(rf_ring_build(RF_PLACEMENT_V2, &member, 1, &ring, &err), -ERANGE);
    assert_string_equal(err.text, "member 'a': 0 replicas, allowed are 1..67108");
    member.replicas = RF_REPLICAS_MAX + 1;
    assert_int_equal(rf_ring_build(RF_PLACEMENT_CRC32, &member, 1, &ring, &err), -ERANGE);
    member.replicas = 67109;
    assert_int_equal(rf_ring_build(RF_PLACEMENT_V2, &member, 1, &ring, &err), -ERANGE);

    struct rf_ring_member *members = calloc(RF_RING_SLOTS_MAX + 1, sizeof(members[0]));
    assert_non_null(members);
    for (size_t i = 0; i <= RF_RING_SLOTS_MAX; i++) {
        members[i] = (struct rf_ring_member){.id = "same", .replicas = RF_REPLICAS_MAX};
    }
    assert_int_equal(rf_ring_build(RF_PLACEMENT_V2, members, RF_RING_SLOTS_MAX + 1, &ring, &err),
                     -ERANGE);
    assert_string_equal(err.text, "ring of 65536 members: allowed are 1..65535");
    assert_int_equal(rf_ring_build(RF_PLACEMENT_V2, members, 1025, &ring, &err), -ERANGE);
    assert_string_equal(err.text, "ring of 67173375 points: allowed are 1..67108864");
    const struct rf_ring_change too_many = {.added = members, .added_count = 1563};
    assert_int_equal(rf_ring_derive(nullptr, &too_many, &ring, &err), -ERANGE);
    assert_string_equal(err.text, "ring of 100032 layers: allowed are 1..100000");
    assert_null(ring);

    static const struct rf_ring_member first = {"first", 1, nullptr, nullptr, nullptr};
    struct rf_ring *one = build(RF_PLACEMENT_V2, &first, 1);
    uint16_t *slots = calloc(RF_RING_SLOTS_MAX, sizeof(slots[0]));
    assert_non_null(slots);
    assert_int_equal(rf_ring_patch(one, nullptr, 0, members, RF_RING_SLOTS_MAX, slots, &ring, &err),
                     -ERANGE);
    assert_int_equal(rf_ring_patch(one, nullptr, 0, members, 1025, slots, &ring, &err), -ERANGE);
    assert_int_equal(rf_ring_patch(one, nullptr, 0, &member, 1, slots, &ring, &err), -ERANGE);
    assert_null(ring);
    rf_ring_free(one);
    free(slots);
    free(members);
}

/* Both changes are less than an eighth of the ring. */
static void a_patch_changes_a_bounded_number_of_points(void **)
{
    constexpr int MEMBERS = 48;
    static const uint16_t removed[] = {0, 1, 2, 3, 4};
    static char ids[MEMBERS][16];
    struct rf_ring_member members[MEMBERS];
    for (size_t i = 0; i < MEMBERS; i++) {
        snprintf(ids[i], sizeof(ids[i]), "m%zu", i);
        members[i] = (struct rf_ring_member){.id = ids[i], .replicas = RF_REPLICAS_MAX};
    }
    struct rf_ring *ring = nullptr;
    struct rf_ring *next = nullptr;
    assert_int_equal(rf_ring_build(RF_PLACEMENT_CRC32, members, MEMBERS, &ring, nullptr), 0);
    assert_int_equal(rf_ring_patch(ring, removed, 5, nullptr, 0, nullptr, &next, nullptr), -EAGAIN);
    assert_int_equal(rf_ring_patch(ring, removed, 4, nullptr, 0, nullptr, &next, nullptr), 0);
    rf_ring_free(ring);
    rf_ring_free(next);
}

static void ring_refuses_one_id_twice(void **)
{
    static const struct rf_ring_member members[] = {{"a", 1000, nullptr, nullptr, nullptr},
                                                    {"b", 1000, nullptr, nullptr, nullptr},
                                                    {"a", 3, nullptr, nullptr, nullptr}};
    struct rf_ring *ring = nullptr;
    struct rf_error err = {};
    assert_int_equal(rf_ring_build(RF_PLACEMENT_V2, members, 3, &ring, &err), -EEXIST);
    assert_string_equal(err.text, "duplicate member 'a': ids must be unique in a ring");
    assert_int_equal(rf_ring_build(RF_PLACEMENT_CRC32, members, 3, &ring, &err), -EEXIST);
    assert_null(ring);

    struct rf_ring *two = build(RF_PLACEMENT_V2, members, 2);
    static const struct rf_ring_member twins[] = {{"c", 3, nullptr, nullptr, nullptr},
                                                  {"c", 5, nullptr, nullptr, nullptr}};
    static const struct rf_ring_member heavy = {"a", 5000, nullptr, nullptr, nullptr};
    uint16_t slots[2];
    /* One is there already; both come at once; one that needs a rebuild. */
    assert_int_equal(rf_ring_patch(two, nullptr, 0, &members[2], 1, slots, &ring, &err), -EEXIST);
    assert_int_equal(rf_ring_patch(two, nullptr, 0, twins, 2, slots, &ring, &err), -EEXIST);
    assert_string_equal(err.text, "duplicate member 'c': ids must be unique in a ring");
    assert_int_equal(rf_ring_patch(two, nullptr, 0, &heavy, 1, slots, &ring, &err), -EAGAIN);
    assert_null(ring);
    rf_ring_check(two);
    rf_ring_free(two);
    rf_ring_free(nullptr);
}

static void owners_cost_far_less_than_the_ring_whatever_the_weights(void **)
{
    constexpr int HEAVY = 8;
    constexpr int COUNT = 200;
    static char ids[COUNT][16];
    struct rf_ring_member members[COUNT];
    for (int i = 0; i < COUNT; i++) {
        snprintf(ids[i], sizeof(ids[i]), "m%d", i);
        members[i] = (struct rf_ring_member){.id = ids[i], .replicas = i < HEAVY ? 65535 : 1};
    }
    struct rf_ring *ring;
    assert_int_equal(rf_ring_build(RF_PLACEMENT_V2, members, COUNT, &ring, nullptr), 0);
    for (size_t count = 1; count <= COUNT; count++) {
        uint16_t slots[COUNT];
        size_t work = 0;
        assert_int_equal(rf_ring_owners_counted(ring, count << 56, count, slots, &work), count);
        assert_uint_in_range(work, count, rf_ring_points_count(ring) / 20);
    }
    rf_ring_free(ring);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ring_of_one_point_owns_the_entire_circle),
        cmocka_unit_test(ring_owner_wraps_behind_the_last_point),
        cmocka_unit_test(ring_batch_of_any_size_writes_exactly_its_slots),
        cmocka_unit_test(ring_form_can_be_forced_to_what_the_cpu_has),
        cmocka_unit_test(ring_of_equal_points_gives_them_to_the_smallest_id),
        cmocka_unit_test(ring_patch_keeps_slots_and_reuses_free_ones),
        cmocka_unit_test(ring_patch_without_change_is_a_copy),
        cmocka_unit_test(ring_stays_small_and_right_as_it_grows_and_shrinks),
        cmocka_unit_test(a_patch_shares_the_lines_and_leaves_older_versions_as_they_were),
        cmocka_unit_test(ring_refuses_what_is_out_of_range),
        cmocka_unit_test(a_patch_changes_a_bounded_number_of_points),
        cmocka_unit_test(ring_refuses_one_id_twice),
        cmocka_unit_test(owners_cost_far_less_than_the_ring_whatever_the_weights),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
