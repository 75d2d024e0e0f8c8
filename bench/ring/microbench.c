/* SPDX-License-Identifier: MIT */
#include "bench/ring/microbench.h"

#include <errno.h>
#include <malloc.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "core/ring/ring.h"

enum { MMAP_THRESHOLD = 1024 * 1024 };

json_t *rf_bench_micro_number(double value)
{
    return isnan(value) ? json_null() : json_real(value);
}

int rf_bench_micro_append(json_t *array, json_t *object, struct rf_error *err)
{
    return json_array_append_new(array, object) == 0
               ? 0
               : rf_error_set(err, -ENOMEM, "results: out of memory");
}

static int compare_doubles(const void *a, const void *b)
{
    double x = *(const double *)a;
    double y = *(const double *)b;
    return (x > y) - (x < y);
}

double rf_bench_micro_median(double *values, size_t count)
{
    qsort(values, count, sizeof(values[0]), compare_doubles);
    return values[count / 2];
}

void rf_bench_micro_progress(const char *set, const char *step, size_t done, size_t all)
{
    if (isatty(STDERR_FILENO) == 1) {
        (void)fprintf(stderr, "\r\033[K%s: %s %zu/%zu", set, step, done, all);
    }
}

void rf_bench_micro_progress_end(void)
{
    if (isatty(STDERR_FILENO) == 1) {
        (void)fputs("\r\033[K", stderr);
    }
}

static int print_json(json_t *results, const struct rf_bench_environment *env, struct rf_error *err)
{
    json_t *root = json_pack("{s:s, s:o, s:s, s:O}", "version", RF_VERSION, "environment",
                             rf_bench_environment_json(env), "form",
                             rf_ring_form_name(rf_ring_form_best()), "results", results);
    if (root == NULL) {
        return rf_error_set(err, -ENOMEM, "results: out of memory");
    }
    (void)json_dumpf(root, stdout, JSON_INDENT(2) | JSON_REAL_PRECISION(6));
    (void)putchar('\n');
    json_decref(root);
    return 0;
}

int rf_bench_micro_run(const struct rf_bench_micro *bench, const struct rf_bench_environment *env,
                       bool is_quick, bool is_json, struct rf_error *err)
{
#ifdef M_MMAP_THRESHOLD
    (void)mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD);
    (void)mallopt(M_TRIM_THRESHOLD, MMAP_THRESHOLD);
#endif
    json_t *array = is_json ? json_array() : NULL;
    if (is_json && array == NULL) {
        return rf_error_set(err, -ENOMEM, "results: out of memory");
    }
    if (!is_json) {
        rf_bench_environment_print(env, stdout);
        (void)printf("search   of lines by %s\n\n", rf_ring_form_name(rf_ring_form_best()));
        bench->print_heading();
    }
    const size_t sets_count = is_quick ? bench->quick_sets_count : bench->sets_count;
    int code = 0;
    for (size_t set = 0; code == 0 && set < sets_count; set++) {
        code = bench->measure(is_quick, set, array, err);
        (void)fflush(stdout); /* sets are slow, so show each when it is done */
    }
    if (code == 0 && is_json) {
        code = print_json(array, env, err);
    }
    json_decref(array);
    return code;
}
