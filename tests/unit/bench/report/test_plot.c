/* SPDX-License-Identifier: MIT */
#include "bench/report/plot.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/support/bench_results.h"

static struct bench_samples samples;

static int begin(void **state)
{
    (void)state;
    return bench_samples_init(&samples) ? 0 : -1;
}

static int end(void **state)
{
    (void)state;
    bench_samples_fini(&samples);
    return 0;
}

/* The script for gnuplot, which these tests do not run. The caller frees it. */
static char *draw(void)
{
    char *script = NULL;
    assert_int_equal(rf_bench_plot_script(&samples.report, &script, NULL), 0);
    return script;
}

static size_t count_of(const char *text, const char *part)
{
    size_t count = 0;
    for (const char *at = text; (at = strstr(at, part)) != NULL; at += strlen(part)) {
        count++;
    }
    return count;
}

static void a_comparison_has_a_panel_for_each_load(void **state)
{
    (void)state;
    bench_samples_fill(&samples);
    char *script = draw();
    /* Three numbers of connections, five closed loads, an open one. */
    assert_int_equal(count_of(script, "set title 'Throughput: "), 3);
    assert_int_equal(count_of(script, "set title 'Latency: "), 6);
    assert_non_null(strstr(script, "layout 9,1"));
    /* Five series in each of three panels, five in five, and two. */
    assert_int_equal(count_of(script, "with linespoints"), 15 + 25 + 2);
    assert_non_null(strstr(script, "'Latency: 8 x 64 at 200000/s'"));
    /* Each of the five has its own style, the same in all panels. */
    assert_int_equal(count_of(script, "linetype 2 "), 9);
    assert_int_equal(count_of(script, "linetype 5 "), 8);
    assert_int_equal(count_of(script, "linetype 6 "), 0);
    free(script);
}

static void throughput_is_sorted_by_depth(void **state)
{
    (void)state;
    (void)bench_samples_add(&samples, "registry", "uring", 8, 64, 900);
    (void)bench_samples_add(&samples, "registry", "uring", 8, 4, 100);
    (void)bench_samples_add(&samples, "registry", "uring", 8, 16, 500);
    char *script = draw();
    assert_non_null(strstr(script, "$curve0 << END\n4 100\n16 500\n64 900\nEND\nset "));
    free(script);
}

static void a_curve_ends_where_its_samples_do(void **state)
{
    (void)state;
    bench_samples_record(bench_samples_add(&samples, "registry", "uring", 1, 1, 1e5), 1000, 999);
    char *script = draw();
    assert_non_null(strstr(script, "\n100 ")); /* the 99th percentile, but not the 99.9th */
    assert_null(strstr(script, "\n1000 "));
    free(script);
    bench_samples_record(&samples.results[0], 1000, 1);
    script = draw();
    assert_non_null(strstr(script, "\n1000 "));
    free(script);
}

static void extreme_latencies_fit_a_logarithmic_axis(void **state)
{
    (void)state;
    struct bench_result *result =
        bench_samples_add(&samples, "registry", "uring", UINT32_MAX, UINT32_MAX, 1);
    rf_histogram_record(result->latencies, 0);
    rf_histogram_record(result->latencies, UINT64_MAX);
    result->rate = 1e300;
    char *script = draw();
    assert_non_null(strstr(script, "END\n1 0.001\n"));
    assert_int_equal(count_of(script, "nan") + count_of(script, "inf"), 0);
    free(script);
}

static void texts_are_quoted(void **state)
{
    (void)state;
    (void)bench_samples_add(&samples, "registry", "uring", 8, 64, 900);
    samples.report.command = "a 'b' `c`\n\xff";
    char *script = draw();
    assert_non_null(strstr(script, " title 'a ''b'' ?c?\?\?' "));
    free(script);
}

static void a_report_without_answers_is_refused(void **state)
{
    (void)state;
    char *script = NULL;
    assert_int_equal(rf_bench_plot_script(&samples.report, &script, NULL), -EINVAL);
    (void)bench_samples_add(&samples, "registry", "epoll", 8, 64, 0);
    assert_int_equal(rf_bench_plot_script(&samples.report, &script, NULL), -EINVAL);
}

int main(void)
{
#define DRAWING_TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        DRAWING_TEST(a_comparison_has_a_panel_for_each_load),
        DRAWING_TEST(throughput_is_sorted_by_depth),
        DRAWING_TEST(a_curve_ends_where_its_samples_do),
        DRAWING_TEST(extreme_latencies_fit_a_logarithmic_axis),
        DRAWING_TEST(texts_are_quoted),
        DRAWING_TEST(a_report_without_answers_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
