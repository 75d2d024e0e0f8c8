/* SPDX-License-Identifier: MIT */
#include "gossip/node/node.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

static void count_line(void *context, enum rf_log_level level, const char *)
{
    unsigned *counts = context;
    counts[level]++;
}

static void a_burst_of_joins_hides_no_warning(void **)
{
    unsigned counts[RF_LOG_DEBUG + 1] = {};
    struct rf_gossip *gossip = calloc(1, sizeof(*gossip));
    assert_non_null(gossip);
    gossip->log = (struct rf_log){.level_max = RF_LOG_INFO, .write = count_line, .context = counts};
    struct rf_output output = {
        .name = "a", .address = {.ip_size = 4}, .change = RF_MEMBER_CHANGE_JOIN};
    for (int i = 0; i < 2000; i++) {
        rf_driver_log_member(gossip, &output);
    }
    output.notice = RF_NOTICE_WILDCARD;
    rf_driver_log_notice(gossip, &output);
    free(gossip);
    assert_uint_in_range(counts[RF_LOG_INFO], 200, 400);
    assert_int_equal(counts[RF_LOG_WARN], 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_burst_of_joins_hides_no_warning)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
