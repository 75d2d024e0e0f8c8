/* SPDX-License-Identifier: MIT */
#include "core/base/log.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/base/clock.h"

static void keep_line(void *context, enum rf_log_level, const char *line)
{
    snprintf(context, 64, "%s", line);
}

static void log_lines_stay_one_line_whatever_is_in_them(void **)
{
    char kept[64] = "";
    const struct rf_log log = {.level_max = RF_LOG_INFO, .write = keep_line, .context = kept};
    rf_log(&log, RF_LOG_INFO, "joined seed=%s", "x\n2026 error \x1b[2J\x7f forged");
    assert_string_equal(kept, "joined seed=x?2026 error ?[2J? forged");
}

static void log_lines_above_the_level_are_not_written(void **)
{
    char kept[64] = "nothing";
    const struct rf_log log = {.level_max = RF_LOG_WARN, .write = keep_line, .context = kept};
    rf_log(&log, RF_LOG_INFO, "joined");
    assert_string_equal(kept, "nothing");
    rf_log(&log, RF_LOG_WARN, "alone");
    assert_string_equal(kept, "alone");
}

static void a_limit_admits_some_lines_per_period_and_counts_the_others(void **)
{
    struct rf_log_limit limit = {};
    for (int i = 0; i < 5; i++) {
        assert_int_equal(rf_log_admit(&limit, 5 * RF_S, 2, 10), i < 2);
    }
    assert_false(rf_log_admit(&limit, 15 * RF_S - 1, 2, 10));
    assert_true(rf_log_admit(&limit, 15 * RF_S, 2, 10));
    assert_string_equal(limit.suffix, " suppressed=4");
    assert_true(rf_log_admit(&limit, 15 * RF_S, 2, 10));
    assert_string_equal(limit.suffix, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(log_lines_stay_one_line_whatever_is_in_them),
        cmocka_unit_test(log_lines_above_the_level_are_not_written),
        cmocka_unit_test(a_limit_admits_some_lines_per_period_and_counts_the_others),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
