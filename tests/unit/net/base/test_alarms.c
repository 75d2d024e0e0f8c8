/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "net/base/alarms.h"

constexpr int COUNT = 100;

static void the_earliest_alarm_comes_first_whatever_is_set_moved_or_cleared(void **)
{
    struct rf_alarms alarms = {};
    struct rf_alarm all[COUNT] = {};
    uint64_t deadlines_ns[COUNT] = {};
    unsigned seed = 1;
    for (size_t i = 0; i < COUNT; i++) {
        assert_true(rf_alarms_reserve(&alarms, i));
    }
    for (int step = 0; step < 20000 || rf_alarms_deadline_ns(&alarms) != UINT64_MAX; step++) {
        if (step < 20000) {
            const int at = rand_r(&seed) % COUNT;
            deadlines_ns[at] = step % 4 == 3 ? 0 : 1 + rand_r(&seed) % 500;
            rf_alarm_set(&alarms, &all[at], deadlines_ns[at]);
        }
        uint64_t first_ns = UINT64_MAX;
        for (size_t i = 0; i < COUNT; i++) {
            assert_int_equal(rf_alarm_is_set(&all[i]), deadlines_ns[i] != 0);
            first_ns = deadlines_ns[i] == 0 ? first_ns : rf_earlier(first_ns, deadlines_ns[i]);
        }
        assert_int_equal(rf_alarms_deadline_ns(&alarms), first_ns);
        if (step % 8 == 0) {
            const ptrdiff_t at = rf_alarms_take(&alarms) - all;
            assert_int_equal(deadlines_ns[at], first_ns);
            deadlines_ns[at] = 0;
        }
    }
    rf_alarms_fini(&alarms);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_earliest_alarm_comes_first_whatever_is_set_moved_or_cleared),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
