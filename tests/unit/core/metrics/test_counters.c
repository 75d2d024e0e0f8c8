/* SPDX-License-Identifier: MIT */
#include "core/metrics/counters.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "net/service/counters.h"

#define FRUIT_COUNTERS(X)                            \
    X(eaten, regfast_client_bytes_total, "received") \
    X(held, regfast_watches_open, "")                \
    X(peeled, regfast_client_bytes_total, "sent")

RF_COUNTERS_STRUCT(fruit_counters, FRUIT_COUNTERS);
constexpr int FRUIT_COUNT = RF_COUNTERS_COUNT(FRUIT_COUNTERS);
static RF_COUNTERS_INFO(fruit_info, FRUIT_COUNTERS);

static void sums_run_over_the_threads_in_the_order_of_the_table(void **)
{
    struct fruit_counters threads[2];
    uint64_t sums[FRUIT_COUNT] = {};
    memset(threads, 0, sizeof(threads));
    rf_counter_add(&threads[0].eaten, 3);
    rf_counter_add(&threads[0].eaten, 2);
    rf_counter_add(&threads[1].eaten, 10);
    rf_counter_set(&threads[1].peeled, 7);
    /* Gained on one thread, given away by the other: only the sum means something. */
    rf_counter_add(&threads[0].held, 4);
    rf_counter_subtract(&threads[1].held, 1);
    for (int i = 0; i < 2; i++) {
        rf_counters_add_to(&threads[i], FRUIT_COUNT, sums);
    }
    assert_int_equal(sums[0], 15);
    assert_int_equal(sums[1], 3);
    assert_int_equal(sums[2], 7);
    assert_int_equal(rf_counter_get(&threads[0].eaten), 5);
}

static void the_table_makes_rows_in_the_order_of_the_fields(void **)
{
    assert_int_equal(FRUIT_COUNT, 3);
    assert_string_equal(fruit_info[1].name, "held");
    assert_string_equal(rf_metric_families[fruit_info[1].family].name, "regfast_watches_open");
    assert_string_equal(rf_metric_families[fruit_info[1].family].type, "gauge");
    assert_string_equal(rf_metric_families[fruit_info[2].family].type, "counter");
    assert_string_equal(fruit_info[2].labels, "sent");
    assert_int_equal(offsetof(struct fruit_counters, peeled), 2 * sizeof(struct rf_counter));
}

static void structs_of_two_threads_share_no_cache_line(void **)
{
    assert_int_equal(sizeof(struct fruit_counters) % 64, 0);
    assert_int_equal(alignof(struct fruit_counters), 64);
    assert_int_equal(alignof(struct rf_server_counters), 64);
}

static void every_server_counter_says_what_it_counts(void **)
{
    for (int i = 0; i < RF_SERVER_COUNTERS_COUNT; i++) {
        const struct rf_counter_info *info = &rf_server_counters_info[i];
        assert_true(strlen(info->name) > 0 && strlen(rf_metric_families[info->family].help) > 0);
        for (int j = 0; j < i; j++) {
            assert_string_not_equal(info->name, rf_server_counters_info[j].name);
        }
    }
}

static void only_counters_end_in_total(void **)
{
    for (int i = 0; i < RF_METRIC_FAMILIES_COUNT; i++) {
        const struct rf_metric_family *family = &rf_metric_families[i];
        assert_int_equal(strcmp(strrchr(family->name, '_'), "_total") == 0,
                         strcmp(family->type, "counter") == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_counters_end_in_total),
        cmocka_unit_test(sums_run_over_the_threads_in_the_order_of_the_table),
        cmocka_unit_test(the_table_makes_rows_in_the_order_of_the_fields),
        cmocka_unit_test(structs_of_two_threads_share_no_cache_line),
        cmocka_unit_test(every_server_counter_says_what_it_counts),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
