/* SPDX-License-Identifier: MIT */
#include "core/base/countof.h"
#include "core/base/duration.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/clock.h"

static void invalid_durations_are_refused_with_the_remedy(void **)
{
    static const char *const texts[] = {"",       "s",     ".5s",  "-1s", "+1s",  " 1s",
                                        "1s ",    "1 s",   "1d",   "1S",  "1m30", "1..s",
                                        "1.2.3s", "1e3ms", "0x1s", "1mss"};
    struct rf_error err;
    uint64_t ns = 7;
    for (size_t i = 0; i < RF_COUNTOF(texts); i++) {
        assert_int_equal(rf_duration_parse(texts[i], &ns, &err), -EINVAL);
        assert_string_equal(err.text, "expected a duration such as 500ms, 30s, 5m or 1h");
    }
    assert_int_equal(rf_duration_parse("30", &ns, &err), -EINVAL);
    assert_string_equal(err.text, "a duration needs a unit, as in 30ms or 30s");
    assert_int_equal(ns, 7);
}

static void durations_are_parsed_and_formatted(void **)
{
    static const struct {
        const char *text;
        uint64_t ns;
        const char *formatted;
    } cases[] = {
        {"0", 0, "0"},
        {"0s", 0, "0"},
        {"50us", 50000, "50us"},
        {"1.5s", 1500 * RF_MS, "1500ms"},
        {"0.05s", 50 * RF_MS, "50ms"},
        {"1m30s", 90 * RF_S, "90s"},
        {"60000ms", 60 * RF_S, "1m"},
        {"24h", 86400 * RF_S, "24h"},
        {"5124096h", UINT64_MAX, "18446744073709551us"},
        {"18446744073709551617us", UINT64_MAX, "18446744073709551us"},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        uint64_t ns;
        assert_int_equal(rf_duration_parse(cases[i].text, &ns, nullptr), 0);
        assert_true(ns == cases[i].ns);
        assert_string_equal(RF_DURATION_TEXT(ns), cases[i].formatted);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(invalid_durations_are_refused_with_the_remedy),
        cmocka_unit_test(durations_are_parsed_and_formatted),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
