/* SPDX-License-Identifier: MIT
 *
 * test_set.c - compares all pairs of sets over six pieces of the positions with bit masks.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "client/c/member/exclusive/values/labels.h"

constexpr int PIECES = 6;

static const struct rf_range pieces[PIECES] = {
    {0, 0},
    {1, 1},
    {2, 9},
    {10, UINT64_MAX - 2},
    {UINT64_MAX - 1, UINT64_MAX - 1},
    {UINT64_MAX, UINT64_MAX},
};

static struct rf_heap heap;

static const struct rf_set *set_of(unsigned mask)
{
    struct rf_set_builder builder = {};
    for (size_t i = 0; i < PIECES; i++) {
        if ((mask >> i & 1) != 0) {
            rf_set_add(&builder, pieces[i]);
        }
    }
    return rf_set_finish(&builder, &heap);
}

static void assert_set(const struct rf_set *set, unsigned mask)
{
    assert_true(rf_set_equal(set, set_of(mask)));
    for (size_t i = 0; i < PIECES; i++) {
        assert_int_equal(rf_set_contains(set, pieces[i].first), mask >> i & 1);
        assert_int_equal(rf_set_contains(set, pieces[i].last), mask >> i & 1);
    }
}

static void check_pair(unsigned a, unsigned b)
{
    assert_set(rf_set_union(set_of(a), set_of(b)), a | b);
    assert_set(rf_set_intersect(set_of(a), set_of(b)), a & b);
    assert_set(rf_set_minus(set_of(a), set_of(b)), a & ~b);
    assert_int_equal(rf_set_overlaps(set_of(a), set_of(b)), (a & b) != 0);
    assert_int_equal(rf_set_covers(set_of(a), set_of(b)), (a & b) == b);
    assert_int_equal(rf_set_equal(set_of(a), set_of(b)), a == b);

    const struct rf_labels *authoritative =
        rf_label_all(set_of(a), (struct rf_label){.is_authoritative = true});
    const struct rf_labels *both =
        rf_labels_with(authoritative, rf_label_all(set_of(b), (struct rf_label){}));
    assert_set(rf_labels_keys(both), a | b);
    assert_set(rf_labels_where(both, rf_label_is_authoritative), a & ~b);
    assert_set(rf_labels_keys(rf_labels_within(authoritative, set_of(b))), a & b);
}

static void operations_agree_with_masks(void **)
{
    for (unsigned a = 0; a < 1 << PIECES; a++) {
        for (unsigned b = 0; b < 1 << PIECES; b++) {
            check_pair(a, b);
        }
        rf_heap_sweep(&heap);
    }
}

static void a_prefix_has_its_share_and_at_least_one_position(void **)
{
    assert_true(rf_set_share(rf_set_prefix(rf_set_all(&heap), 0.25)) == 0.25);
    assert_set(rf_set_prefix(set_of(6), 0), 2);
    assert_set(rf_set_prefix(set_of(37), 0.5), 37);
    rf_heap_sweep(&heap);
}

static void a_merger_unites_any_number_of_sets(void **)
{
    for (unsigned mask = 0; mask < 1 << PIECES; mask++) {
        struct rf_set_merger merger = {};
        for (unsigned piece = 0; piece < PIECES; piece++) {
            rf_set_merge(&merger, set_of(mask & 1u << piece));
        }
        assert_set(rf_set_merged(&merger), mask);
    }
    rf_heap_sweep(&heap);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(operations_agree_with_masks),
        cmocka_unit_test(a_merger_unites_any_number_of_sets),
        cmocka_unit_test(a_prefix_has_its_share_and_at_least_one_position),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
