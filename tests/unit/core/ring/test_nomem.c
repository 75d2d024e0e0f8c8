/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "core/ring/arcs.h"
#include "tests/support/failing_alloc.h"

static const struct rf_ring_member members[] = {{"a", 400, nullptr, nullptr, nullptr},
                                                {"b", 300, nullptr, "0c1", "4da10dd61a0116b0"},
                                                {"c", 20, nullptr, nullptr, nullptr},
                                                {"d", 20, nullptr, nullptr, nullptr},
                                                {"e", 20, nullptr, nullptr, nullptr}};

static struct rf_ring *build(size_t count)
{
    struct rf_ring *ring = nullptr;
    assert_int_equal(rf_ring_build(RF_PLACEMENT_V2, members, count, &ring, nullptr), 0);
    return ring;
}

static void ring_build_without_memory_says_so_and_leaves_nothing(void **)
{
    int code = -ENOMEM;
    size_t failures = 0;
    for (; code != 0; failures++) {
        struct rf_ring *ring = nullptr;
        struct rf_error err = {};
        failing_alloc_in = failures + 1;
        code = rf_ring_build(RF_PLACEMENT_V2, members, 5, &ring, &err);
        if (code == 0) {
            failing_alloc_in = 0;
            rf_ring_check(ring);
            rf_ring_free(ring);
            break;
        }
        assert_int_equal(code, -ENOMEM);
        assert_null(ring);
        assert_string_equal(err.text, "ring of 757 points: out of memory");
    }
    assert_int_equal(failures, 8); /* three to work in, the ring, its page, shares, block, pins */
}

/* Fails each allocation of one update in turn; returns how many there were. */
static size_t fail_update(const uint16_t *removed, size_t removed_count,
                          const struct rf_ring_member *added, size_t added_count)
{
    struct rf_ring *ring = build(4);
    size_t failures = 0;
    for (;; failures++) {
        struct rf_ring *next = nullptr;
        uint16_t slot;
        struct rf_error err = {};
        failing_alloc_in = failures + 1;
        int code =
            rf_ring_patch(ring, removed, removed_count, added, added_count, &slot, &next, &err);
        if (code == 0) {
            failing_alloc_in = 0;
            rf_ring_check(next);
            rf_ring_free(next);
            break;
        }
        assert_int_equal(code, -ENOMEM);
        assert_int_equal(err.code, -ENOMEM);
        assert_null(next);
    }
    rf_ring_check(ring);
    rf_ring_free(ring);
    return failures;
}

static void ring_patch_without_memory_says_so_and_leaves_nothing(void **)
{
    static const uint16_t small = 2;
    /* The ring, its page, overlay and pins, two each for the points that go and come, two to work
     * in. */
    assert_uint_in_range(fail_update(&small, 1, &members[4], 1), 10, 11);
}

static void ring_diff_without_memory_says_so_and_leaves_nothing(void **)
{
    struct rf_ring *before = build(3);
    struct rf_ring *after = build(5);
    size_t failures = 0;
    for (;; failures++) {
        struct rf_ring_move *moves = nullptr;
        size_t count = 12345;
        struct rf_error err = {};
        failing_alloc_in = failures + 1;
        if (rf_ring_diff(before, after, &moves, &count, &err) == 0) {
            failing_alloc_in = 0;
            assert_true(count > 0);
            free(moves);
            break;
        }
        assert_string_equal(err.text, "difference of two rings: out of memory");
        assert_null(moves);
        assert_int_equal(count, 12345);
    }
    assert_int_equal(failures, 4); /* who is who, each ring's members by id, the moves */
    rf_ring_free(before);
    rf_ring_free(after);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ring_build_without_memory_says_so_and_leaves_nothing),
        cmocka_unit_test(ring_patch_without_memory_says_so_and_leaves_nothing),
        cmocka_unit_test(ring_diff_without_memory_says_so_and_leaves_nothing),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
