/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tools/registry/certificate.h"

constexpr int HOUR_S = 3600;
constexpr int DAY_S = 24 * HOUR_S;
constexpr int BEGIN_S = 1800000000;

struct lines {
    int64_t now_s;
    unsigned early_count, soon_count, expired_count;
    int64_t first_soon_s, first_expired_s;
};

static void count(void *context, enum rf_log_level level, const char *line)
{
    struct lines *lines = context;
    const bool is_soon = strstr(line, "certificate_expires ") != nullptr;
    assert_int_equal(level, is_soon ? RF_LOG_WARN : RF_LOG_ERROR);
    lines->early_count +=
        strstr(line, "certificate_not_yet_valid not_before=2027-01-15T08") != nullptr;
    if (is_soon && lines->soon_count++ == 0) {
        lines->first_soon_s = lines->now_s;
    }
    if (strstr(line, "certificate_expired ") != nullptr && lines->expired_count++ == 0) {
        lines->first_expired_s = lines->now_s;
    }
}

/* From two hours before the validity until two hours after it, minute by minute. */
static struct lines live_through(int64_t validity_s)
{
    struct lines lines = {};
    const struct rf_log log = {.level_max = RF_LOG_DEBUG, .write = count, .context = &lines};
    const struct rf_tls_validity validity = rf_tls_validity_of(BEGIN_S, BEGIN_S + validity_s);
    struct rf_certificate_warnings warnings = {};
    for (lines.now_s = BEGIN_S - 2 * HOUR_S; lines.now_s < validity.end_s + 2 * HOUR_S;
         lines.now_s += 60) {
        rf_certificate_warn(&warnings, validity, lines.now_s, &log);
    }
    assert_int_equal(lines.early_count, 2);
    assert_int_equal(lines.expired_count, 2);
    assert_int_equal(lines.first_expired_s, validity.end_s + 60);
    return lines;
}

static void a_long_validity_is_announced_daily_for_30_days(void **)
{
    const struct lines lines = live_through(365 * DAY_S);
    assert_int_equal(lines.first_soon_s, BEGIN_S + 335 * DAY_S);
    assert_int_equal(lines.soon_count, 31);
}

static void a_short_one_only_in_its_last_fifth(void **)
{
    const struct lines lines = live_through(10 * HOUR_S);
    assert_int_equal(lines.first_soon_s, BEGIN_S + 8 * HOUR_S);
    assert_int_equal(lines.soon_count, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_long_validity_is_announced_daily_for_30_days),
        cmocka_unit_test(a_short_one_only_in_its_last_fifth),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
