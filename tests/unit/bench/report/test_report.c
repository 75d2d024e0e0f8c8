/* SPDX-License-Identifier: MIT */
#include "bench/report/report.h"

#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "bench/load/series.h"
#include "core/base/clock.h"
#include "core/base/countof.h"

static struct rf_histogram latencies;

/* The latencies are 1, 2 and so on, up to `count` microseconds. */
static struct bench_result result_with(uint64_t count)
{
    rf_histogram_clear(&latencies);
    for (uint64_t us = 1; us <= count; us++) {
        rf_histogram_record(&latencies, us * 1000);
    }
    return (struct bench_result){
        .name = "redis", .client_engine = "uring", .latencies = &latencies};
}

static void expect_between(const json_t *object, const char *name, double min, double max)
{
    const json_t *value = json_object_get(object, name);
    assert_true(json_is_number(value));
    assert_true(json_number_value(value) >= min && json_number_value(value) <= max);
}

static void json_has_the_fields_that_were_promised(void **)
{
    struct bench_result result = result_with(1000);
    result.tls[0] = 'x';
    result.connections = 8;
    result.depth = 64;
    result.requests_per_second = 13900123.25;
    result.checked = 900;
    result.errors = 3;
    result.idle = (struct bench_idle){1024, 4 << 20, 5 << 20};
    json_t *object = rf_bench_result_json(&result);
    assert_string_equal(json_string_value(json_object_get(object, "name")), "redis-tls");
    expect_between(object, "connections", 8, 8);
    expect_between(object, "depth", 64, 64);
    expect_between(object, "requests_per_second", 13900123.25, 13900123.25);
    expect_between(object, "checked", 900, 900);
    expect_between(object, "errors", 3, 3);
    expect_between(object, "min_us", 1, 1);
    expect_between(object, "p50_us", 500, 504);
    expect_between(object, "p99_us", 990, 998);
    expect_between(object, "p999_us", 999, 1000);
    expect_between(object, "max_us", 1000, 1000);
    expect_between(object, "idle_kib", 5120, 5120);
    expect_between(object, "idle_bytes_each", 1024, 1024);
    json_decref(object);
}

static void what_is_unknown_is_null(void **)
{
    static const char *const names[] = {"engine",      "rate",     "requests_per_second",
                                        "server_cpus", "idle_kib", "tls"};
    struct bench_result result = result_with(0);
    result.requests_per_second = (double)INFINITY;
    json_t *object = rf_bench_result_json(&result);
    for (size_t i = 0; i < RF_COUNTOF(names); i++) {
        assert_true(json_is_null(json_object_get(object, names[i])));
    }
    json_decref(object);
}

static void the_quantiles_end_where_the_samples_do(void **)
{
    static const size_t cases[][2] = {{0, 0}, {999, 36}, {1000, 37}, {200000, 61}};
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        const struct bench_result result = result_with(cases[i][0]);
        json_t *object = rf_bench_result_json(&result);
        assert_int_equal(json_array_size(json_object_get(object, "quantiles_us")), cases[i][1]);
        json_decref(object);
    }
}

static void a_rate_is_sustained_unless_its_replies_fall_behind(void **)
{
    static const struct {
        double rate, achieved;
        uint64_t duration_ms, round_trip_ms;
        json_type expected;
    } cases[] = {
        {1000, 999, 2000, 0, JSON_TRUE},   {1000, 900, 2000, 0, JSON_FALSE},
        {1000, 900, 4000, 400, JSON_TRUE}, /* the last replies are still on their way */
        {1000, 900, 300, 0, JSON_TRUE},    /* a pause of 30 ms */
        {2, 1, 1000, 0, JSON_TRUE},        /* one request */
        {1000, 0, 10, 0, JSON_NULL},       {0, 1000, 2000, 0, JSON_NULL},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        struct bench_result result = result_with(1);
        result.rate = cases[i].rate;
        result.requests_per_second = cases[i].achieved;
        result.duration_ns = cases[i].duration_ms * 1000000;
        result.round_trip_ns = cases[i].round_trip_ms * 1000000;
        json_t *object = rf_bench_result_json(&result);
        assert_int_equal(json_typeof(json_object_get(object, "sustained")), cases[i].expected);
        json_decref(object);

        result.requests = 1000;
        result.depth_limited = result.requests;
        object = rf_bench_result_json(&result);
        assert_false(json_is_true(json_object_get(object, "sustained")));
        json_decref(object);
    }
}

static void each_second_has_the_samples_of_all_threads(void **)
{
    struct rf_bench_series series;
    rf_bench_series_init(&series, 60 * RF_S);
    rf_bench_series_add(&series, 0, 100, result_with(100).latencies);
    rf_bench_series_add(&series, 2, 5, result_with(5).latencies);
    rf_bench_series_add(&series, 0, 900, result_with(900).latencies);
    rf_bench_series_close(&series, 1, 60 * RF_S);
    rf_bench_series_close(&series, UINT32_MAX, 2500 * RF_MS); /* an interruption */
    struct bench_result result = result_with(1);
    result.seconds = series.seconds;
    result.seconds_count = series.closed_count;
    json_t *object = rf_bench_result_json(&result);
    const json_t *seconds = json_object_get(object, "seconds");
    assert_int_equal(json_array_size(seconds), 3);
    expect_between(json_array_get(seconds, 0), "requests_per_second", 1000, 1000);
    expect_between(json_array_get(seconds, 0), "p99_us", 890, 897);
    expect_between(json_array_get(seconds, 0), "max_us", 900, 900);
    assert_true(json_is_null(json_object_get(json_array_get(seconds, 1), "max_us")));
    expect_between(json_array_get(seconds, 2), "end_s", 2.5, 2.5);
    expect_between(json_array_get(seconds, 2), "requests_per_second", 10, 10);
    json_decref(object);
    rf_bench_series_fini(&series);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(json_has_the_fields_that_were_promised),
        cmocka_unit_test(what_is_unknown_is_null),
        cmocka_unit_test(the_quantiles_end_where_the_samples_do),
        cmocka_unit_test(a_rate_is_sustained_unless_its_replies_fall_behind),
        cmocka_unit_test(each_second_has_the_samples_of_all_threads),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
