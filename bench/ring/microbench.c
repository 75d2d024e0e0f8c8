/* SPDX-License-Identifier: MIT */
#include "bench/ring/microbench.h"

#include <malloc.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "core/ring/ring.h"

constexpr int MMAP_THRESHOLD = 1024 * 1024;

json_t *rf_bench_micro_number(double value)
{
    return isnan(value) ? json_null() : json_real(value);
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
        fprintf(stderr, "\r\033[K%s: %s %zu/%zu", set, step, done, all);
    }
}

void rf_bench_micro_progress_end(void)
{
    if (isatty(STDERR_FILENO) == 1) {
        fputs("\r\033[K", stderr);
    }
}

int rf_bench_micro_run(const struct rf_bench_micro *bench, bool is_quick, json_t **ret_fields,
                       struct rf_error *err)
{
#ifdef M_MMAP_THRESHOLD
    (void)mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD);
    (void)mallopt(M_TRIM_THRESHOLD, MMAP_THRESHOLD);
#endif
    json_auto_t *array = json_array();
    const size_t sets_count = is_quick ? bench->quick_sets_count : bench->sets_count;
    int code = 0;
    for (size_t set = 0; code == 0 && set < sets_count; set++) {
        code = bench->measure(is_quick, set, array, err);
    }
    if (code == 0) {
        *ret_fields = json_pack("{s:s, s:O}", "form", rf_ring_form_name(rf_ring_form_best()),
                                "results", array);
    }
    return code;
}
