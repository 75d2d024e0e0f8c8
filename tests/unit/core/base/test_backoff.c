/* SPDX-License-Identifier: MIT */
#include "core/base/backoff.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void the_limit_doubles_up_to_the_maximum_after_any_number_of_failures(void **)
{
    uint64_t expected = 50;
    for (unsigned failures = 0; failures < 200; failures++) {
        assert_int_equal(rf_backoff_ns(failures, 50, 2000, nullptr), expected);
        expected = expected < 1000 ? 2 * expected : 2000;
    }
}

static void jitter_covers_the_upper_half_of_the_limit(void **)
{
    struct rf_random random = {1};
    uint64_t seen = 0;
    for (int i = 0; i < 1000; i++) {
        seen |= UINT64_C(1) << rf_backoff_ns(2, 4, 32, &random);
    }
    assert_int_equal(seen, 0xff00);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_limit_doubles_up_to_the_maximum_after_any_number_of_failures),
        cmocka_unit_test(jitter_covers_the_upper_half_of_the_limit),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
