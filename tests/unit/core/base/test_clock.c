/* SPDX-License-Identifier: MIT */
#include "core/base/clock.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void clocks_never_go_back(void **)
{
    uint64_t (*const clocks[])(void) = {rf_clock_ns, rf_clock_boot_ns};
    for (size_t i = 0; i < 2; i++) {
        uint64_t last_ns = clocks[i]();
        assert_true(last_ns > 0);
        for (int n = 0; n < 1000; n++) {
            uint64_t now_ns = clocks[i]();
            assert_true(now_ns >= last_ns);
            last_ns = now_ns;
        }
    }
}

static void the_time_of_day_is_that_of_the_system(void **)
{
    time_t before_s = time(nullptr);
    uint64_t now_ns = rf_clock_wall_ns();
    assert_uint_in_range(now_ns / RF_S, (uint64_t)before_s, (uint64_t)before_s + 60);
}

static void times_become_seconds_and_nanoseconds(void **)
{
    struct timespec time = rf_clock_timespec(3 * RF_S + 250 * RF_MS + 7);
    assert_int_equal(time.tv_sec, 3);
    assert_int_equal(time.tv_nsec, 250000007);
    time = rf_clock_timespec(RF_S - 1);
    assert_int_equal(time.tv_sec, 0);
    assert_int_equal(time.tv_nsec, 999999999);
}

static void times_are_formatted_as_by_gmtime(void **)
{
    char text[RF_TIME_TEXT_SIZE];
    for (time_t s = 0; s < INT32_MAX - 86399; s += 86399) {
        char expected[RF_TIME_TEXT_SIZE];
        struct tm parts;
        (void)strftime(expected, sizeof(expected), "%Y-%m-%dT%H:%M:%S.042Z", gmtime_r(&s, &parts));
        assert_string_equal(rf_clock_format((uint64_t)s * 1000 + 42, text), expected);
    }
    assert_string_equal(rf_clock_format(4107542400000, text), "2100-03-01T00:00:00.000Z");
    assert_string_equal(rf_clock_format(UINT64_MAX, text), "9999-12-31T23:59:59.999Z");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(times_are_formatted_as_by_gmtime),
        cmocka_unit_test(clocks_never_go_back),
        cmocka_unit_test(the_time_of_day_is_that_of_the_system),
        cmocka_unit_test(times_become_seconds_and_nanoseconds),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
