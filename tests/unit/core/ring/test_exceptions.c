/* SPDX-License-Identifier: MIT
 *
 * Rings with disabled points and pins, against the plain reference: by scan, with a table, and
 * after a patch.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "core/base/random.h"
#include "core/ring/arcs.h"
#include "core/ring/inline.h"
#include "core/value/disabled.h"
#include "core/value/pins.h"
#include "tests/support/ring_reference.h"

constexpr int MEMBERS_MAX = 24;
constexpr int PINS = 4;
constexpr int TURNS = 12;
constexpr int PROBES_MAX = 4096;
constexpr int RANDOM_PROBES = 200;

static struct rf_random random_state = {62};

static const char ids[MEMBERS_MAX][2] = {"a", "b", "c", "d", "e", "f", "g", "h",
                                         "i", "j", "k", "l", "m", "n", "o", "p",
                                         "q", "r", "s", "t", "u", "v", "w", "x"};

struct set {
    size_t count;
    struct rf_ring_member members[MEMBERS_MAX]; /* member i has slot i */
    char disabled[MEMBERS_MAX][RF_DISABLED_SIZE_MAX + 1];
    char pins[MEMBERS_MAX][PINS * RF_PIN_DIGITS + 1];
    struct reference reference;
};

static uint32_t below(uint32_t bound)
{
    return (uint32_t)rf_random_below(&random_state, bound);
}

static int compare_positions(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) -
           (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* Pins fall on points, beside them, on the ends of the circle, and on each other. */
static uint64_t draw_position(void)
{
    const uint64_t near = below(4) == 0 ? 0 : reference_v2_point(ids[below(2)], below(3));
    return below(3) == 0 ? rf_random_next(&random_state) : near + below(3) - 1;
}

static void draw_exceptions(struct set *set, size_t i)
{
    static const uint32_t percents[] = {0, 5, 50, 100};
    const uint32_t percent = percents[below(4)];
    set->disabled[i][0] = '\0';
    for (uint32_t number = 1; number < RF_DISABLED_POINTS_MAX; number++) {
        if (number < set->members[i].replicas + 9 && below(100) < percent) {
            rf_disabled_toggle(set->disabled[i], number);
        }
    }
    set->members[i].disabled_points = set->disabled[i][0] != '\0' ? set->disabled[i] : nullptr;
    assert_true(rf_disabled_is_valid(set->members[i].disabled_points));
    uint64_t positions[PINS];
    const size_t count = below(PINS + 1);
    for (size_t at = 0; at < count; at++) {
        positions[at] = draw_position();
    }
    qsort(positions, count, sizeof(positions[0]), compare_positions);
    set->members[i].pins = nullptr;
    for (size_t at = 0, kept = 0; at < count; at++) {
        if (at == 0 || positions[at] != positions[at - 1]) {
            set->members[i].pins = rf_pins_set_last(set->pins[i], kept++, positions[at]);
        }
    }
}

static void make_reference(struct set *set)
{
    struct reference *reference = &set->reference;
    *reference = reference_new(RF_PLACEMENT_V2, set->members, set->count);
    reference->points_count = 0;
    for (size_t i = 0; i < set->count; i++) {
        const char *digits = set->members[i].disabled_points;
        const size_t size = digits != nullptr ? strlen(digits) : 0;
        for (uint32_t number = 0; number < set->members[i].replicas; number++) {
            const char digit[] = {number / 4 < size ? digits[number / 4] : '0', '\0'};
            if ((strtoul(digit, nullptr, 16) >> number % 4 & 1) == 0) {
                reference->points[reference->points_count++] =
                    (struct reference_point){reference_v2_point(ids[i], number), ids[i]};
            }
        }
    }
    qsort(reference->points, reference->points_count, sizeof(reference->points[0]),
          reference_compare);
}

/* The slots of all members, in the order of the definition. */
static void expect_owners(const struct set *set, uint64_t hash, size_t count, uint16_t *ret_slots)
{
    size_t found = 0;
    for (size_t i = 0; found == 0 && i < set->count; i++) {
        for (size_t at = 0; at < rf_pins_count(set->members[i].pins); at++) {
            if (rf_pins_at(set->members[i].pins, at) == hash) {
                ret_slots[found++] = (uint16_t)i;
            }
        }
    }
    const bool is_pinned = found > 0;
    const char *plain[MEMBERS_MAX];
    const size_t plain_count = reference_owners(&set->reference, hash, count, plain);
    for (size_t i = 0; i < plain_count && found < count; i++) {
        const uint16_t slot = (uint16_t)(plain[i][0] - 'a');
        if (!is_pinned || slot != ret_slots[0]) {
            ret_slots[found++] = slot;
        }
    }
}

static uint16_t expect_owner(const struct set *set, uint64_t hash)
{
    uint16_t slot = 0;
    expect_owners(set, hash, 1, &slot);
    return slot;
}

/* The positions at which the owner may change: around pins and some points. */
static size_t list_probes(const struct set *set, uint64_t *probes, size_t count)
{
    for (size_t i = 0; i < set->count; i++) {
        for (size_t at = 0; at < rf_pins_count(set->members[i].pins); at++) {
            for (uint64_t step = 0; step < 3; step++) {
                probes[count++] = rf_pins_at(set->members[i].pins, at) + step - 1;
            }
        }
    }
    for (size_t i = 0; i < RANDOM_PROBES; i++) {
        const struct rf_ring_member *member = &set->members[i % set->count];
        probes[count++] = reference_v2_point(member->id, below(member->replicas)) + below(2);
    }
    return count;
}

static bool is_odd(struct rf_ring_filter *, uint16_t slot)
{
    return slot % 2 == 1;
}

static void check_lookups(const struct set *set, const struct rf_ring *ring)
{
    uint64_t probes[PROBES_MAX];
    uint16_t batch[PROBES_MAX];
    const size_t count = list_probes(set, probes, 0);
    rf_ring_check(ring);
    assert_int_equal(rf_ring_points_count(ring), set->reference.points_count);
    rf_ring_owner_batch(ring, probes, count, batch);
    for (size_t i = 0; i < count; i++) {
        const uint16_t owner = expect_owner(set, probes[i]);
        assert_int_equal(rf_ring_owner(ring, probes[i]), owner);
        assert_int_equal(rf_ring_owner_inline(ring, probes[i]), owner);
        assert_int_equal(batch[i], owner);
        if (i % 16 != 0) {
            continue;
        }
        uint16_t expected[MEMBERS_MAX] = {}, found[MEMBERS_MAX];
        expect_owners(set, probes[i], set->count, expected);
        assert_int_equal(rf_ring_owners(ring, probes[i], set->count, found), set->count);
        assert_memory_equal(found, expected, set->count * sizeof(found[0]));
        (void)rf_ring_owners_where(ring, probes[i], &(struct rf_ring_filter){.accepts = is_odd}, 1,
                                   found);
        size_t first = 0;
        while (expected[first] % 2 == 0) {
            first++;
        }
        assert_int_equal(found[0], expected[first]);
    }
}

struct lost {
    const struct set *before, *after;
    uint16_t slot;
    unsigned __int128 next; /* arcs ascend */
    unsigned __int128 positions[MEMBERS_MAX];
    const uint64_t *probes;
    size_t probes_count;
    size_t covered_count;
};

static bool note_arc(void *user, uint64_t first, uint64_t last, uint16_t to)
{
    struct lost *lost = user;
    assert_true(first >= lost->next && first <= last);
    lost->next = (unsigned __int128)last + 1;
    lost->positions[to] += lost->next - first;
    assert_int_equal(expect_owner(lost->before, first), lost->slot);
    assert_int_equal(expect_owner(lost->before, last), lost->slot);
    assert_int_equal(expect_owner(lost->after, first), to);
    assert_int_equal(expect_owner(lost->after, last), to);
    for (size_t i = 0; i < lost->probes_count; i++) {
        lost->covered_count += lost->probes[i] >= first && lost->probes[i] <= last;
    }
    return true;
}

/* The arcs are those of the reference, and add up to the difference of the rings. */
static void check_moves(const struct set *before, const struct rf_ring *old_ring,
                        const struct set *after, const struct rf_ring *new_ring)
{
    uint64_t probes[PROBES_MAX];
    const size_t count = list_probes(after, probes, list_probes(before, probes, 0));
    size_t moved_count = 0;
    for (size_t i = 0; i < count; i++) {
        moved_count += expect_owner(before, probes[i]) != expect_owner(after, probes[i]);
    }
    struct rf_ring_move *moves = nullptr;
    size_t moves_count = 0;
    assert_int_equal(rf_ring_diff(old_ring, new_ring, &moves, &moves_count, nullptr), 0);
    for (size_t slot = 0; slot < before->count; slot++) {
        struct lost lost = {before, after, (uint16_t)slot, .probes = probes, .probes_count = count};
        assert_true(rf_ring_each_lost(old_ring, (uint16_t)slot, new_ring, note_arc, &lost));
        moved_count -= lost.covered_count;
        for (size_t i = 0; i < moves_count; i++) {
            lost.positions[moves[i].to] -= moves[i].from == slot ? moves[i].positions : 0;
        }
        for (size_t to = 0; to < MEMBERS_MAX; to++) {
            assert_true(lost.positions[to] == 0);
        }
    }
    assert_int_equal(moved_count, 0);
    free(moves);
}

static void every_form_of_a_ring_has_the_owners_and_moves_of_the_definition(void **)
{
    static struct set before, after;
    static const uint32_t sizes[] = {1, 20, 700, 1024, 2100, 4500};
    size_t patches_count = 0;
    for (size_t turn = 0; turn < TURNS; turn++) {
        before.count = turn % 3 == 0 ? MEMBERS_MAX : 2 + below(4);
        for (size_t i = 0; i < before.count; i++) {
            const uint32_t replicas = turn % 3 == 0 ? 200 : sizes[below(6)];
            before.members[i] = (struct rf_ring_member){.id = ids[i], .replicas = replicas};
            draw_exceptions(&before, i);
        }
        after = before;
        uint16_t slot = (uint16_t)below((uint32_t)before.count);
        draw_exceptions(&after, slot);
        make_reference(&before);
        make_reference(&after);
        const struct rf_ring_change all = {.added = before.members, .added_count = before.count};
        const struct rf_ring_change one = {&slot, 1, &after.members[slot], 1, nullptr};
        struct rf_ring *scans[2], *tables[2];
        assert_int_equal(rf_ring_derive(nullptr, &all, &scans[0], nullptr), 0);
        assert_int_equal(rf_ring_derive(scans[0], &one, &scans[1], nullptr), 0);
        assert_int_equal(rf_ring_build(RF_PLACEMENT_V2, all.added, before.count, tables, nullptr),
                         0);
        int code =
            rf_ring_patch(tables[0], &slot, 1, one.added, 1, &(uint16_t){}, &tables[1], nullptr);
        patches_count += code == 0;
        if (code == -EAGAIN) {
            code = rf_ring_build(RF_PLACEMENT_V2, after.members, after.count, &tables[1], nullptr);
        }
        assert_int_equal(code, 0);
        check_lookups(&before, scans[0]);
        check_lookups(&before, tables[0]);
        check_lookups(&after, scans[1]);
        check_lookups(&after, tables[1]);
        check_moves(&before, scans[0], &after, tables[1]);
        check_moves(&after, tables[1], &before, scans[0]);
        assert_int_equal(rf_ring_add_shares(scans[1], nullptr), 0);
        for (size_t i = 0; i < after.count; i++) {
            assert_true(rf_ring_share(scans[1], (uint16_t)i) ==
                        rf_ring_share(tables[1], (uint16_t)i));
        }
        for (size_t i = 0; i < 2; i++) {
            rf_ring_free(scans[i]);
            rf_ring_free(tables[i]);
        }
        reference_free(&before.reference);
        reference_free(&after.reference);
    }
    assert_true(patches_count > 0);
}

/* The pinned member is alone in the last page, so no other page changes with its pin. */
static void a_batch_carries_no_owner_over_a_change_of_pins(void **)
{
    constexpr int COUNT = 40 * 64 + 1;
    static char names[COUNT][8];
    static struct rf_ring_member members[COUNT];
    for (size_t i = 0; i < COUNT; i++) {
        snprintf(names[i], sizeof(names[i]), "%zu", i);
        members[i] = (struct rf_ring_member){.id = names[i], .replicas = 1024};
    }
    const uint64_t hash = 77;
    char pins[RF_PIN_DIGITS + 1];
    struct rf_ring *rings[2];
    const struct rf_ring_change all = {.added = members, .added_count = COUNT};
    assert_int_equal(rf_ring_derive(nullptr, &all, &rings[0], nullptr), 0);
    members[COUNT - 1].pins = rf_pins_set_last(pins, 0, hash);
    assert_int_equal(rf_ring_derive(nullptr, &all, &rings[1], nullptr), 0);
    assert_int_not_equal(rf_ring_owner(rings[0], hash), rf_ring_owner(rings[1], hash));
    for (size_t turn = 0; turn < 4; turn++) {
        uint64_t digests[RF_RING_PAGES_MAX] = {};
        const uint16_t slot = rf_ring_owner(rings[turn / 2], hash);
        bool is_known = true;
        rf_ring_confirm_owners(rings[turn / 2], digests, nullptr, nullptr, nullptr, 0);
        rf_ring_confirm_owners(rings[turn % 2], digests, &hash, &slot, &is_known, 1);
        assert_int_equal(is_known, turn / 2 == turn % 2);
    }
    rf_ring_free(rings[0]);
    rf_ring_free(rings[1]);
}

static void a_set_has_one_spelling_and_never_the_first_point(void **)
{
    char set[RF_DISABLED_SIZE_MAX + 2] = "";
    rf_disabled_toggle(set, 6);
    rf_disabled_toggle(set, 8);
    rf_disabled_toggle(set, 7);
    assert_string_equal(set, "0c1");
    assert_int_equal(rf_disabled_count(set, 8), 2);
    rf_disabled_toggle(set, 8);
    assert_string_equal(set, "0c");
    rf_disabled_toggle(set, RF_DISABLED_POINTS_MAX - 1);
    assert_true(rf_disabled_is_valid(set));
    strcat(set, "1");
    const char *const invalid[] = {set, "", "0", "20", "1", "f2", "2C", "2g", "2 "};
    for (size_t i = 0; i < RF_COUNTOF(invalid); i++) {
        assert_false(rf_disabled_is_valid(invalid[i]));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_form_of_a_ring_has_the_owners_and_moves_of_the_definition),
        cmocka_unit_test(a_batch_carries_no_owner_over_a_change_of_pins),
        cmocka_unit_test(a_set_has_one_spelling_and_never_the_first_point),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
