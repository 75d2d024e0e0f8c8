/* SPDX-License-Identifier: MIT */
#include "bench/command/context.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "bench/fixture/gnuplot.h"
#include "bench/report/plot.h"
#include "bench/report/report.h"
#include "tools/common/install_path.h"

int rf_bench_find_registry(struct rf_bench_options *options, struct rf_error *err)
{
    static char beside[PATH_MAX];
    const char **program = &options->registry.program;
    if (*program == NULL) {
        rf_install_path(BENCH_REGISTRY, beside, sizeof(beside));
        *program = beside;
    }
    if (access(*program, X_OK) < 0) {
        return rf_error_set(err, -errno, "%.180s: %s; set the registry program with -registry PATH",
                            *program, rf_strerror(-errno));
    }
    return 0;
}

int rf_bench_fail(const struct rf_error *err)
{
    (void)fflush(stdout); /* keep the order of the two streams */
    (void)fprintf(stderr, "regfast bench: %s\n", err->text);
    switch (err->code) {
    case -ECONNREFUSED:
    case -EHOSTUNREACH:
    case -ENETUNREACH:
    case -ETIMEDOUT:
    case RF_EUNAVAILABLE:
        return RF_BENCH_UNAVAILABLE;
    default:
        return RF_BENCH_FAILED;
    }
}

static int print_plot(const struct rf_bench_context *context, const struct rf_bench_report *report,
                      struct rf_error *err)
{
    char *script = NULL;
    int code = rf_bench_plot_script(report, &script, err);
    if (code == 0) {
        code = rf_bench_gnuplot_draw(script, context->options.plot, err);
    }
    free(script);
    return code;
}

int rf_bench_print(struct rf_bench_context *context, const struct bench_result *results,
                   size_t count, const struct rf_error *first_error)
{
    struct rf_error err = {0};
    const struct rf_bench_report report = {context->command, &context->environment, results, count};
    int code = context->options.json  ? rf_bench_report_json(&report, stdout, &err)
               : context->options.csv ? rf_bench_report_csv(&report, stdout, &err)
                                      : rf_bench_report_table(&report, stdout, &err);
    if (code < 0) {
        return rf_bench_fail(&err);
    }
    uint64_t errors = 0;
    uint64_t requests = 0;
    for (size_t i = 0; i < count; i++) {
        errors += results[i].errors;
        requests += results[i].requests;
    }
    if (errors == 0 && requests == 0) {
        (void)rf_error_set(&err, -EIO,
                           "no request was answered during the measurement; use a longer -duration "
                           "or a less busy host");
        return rf_bench_fail(&err);
    }
    if (requests > 0 && context->options.plot != NULL && print_plot(context, &report, &err) < 0) {
        return rf_bench_fail(&err);
    }
    if (errors > 0) {
        (void)rf_error_set(&err, -EIO, "%llu requests, %llu errors%s%s",
                           (unsigned long long)requests, (unsigned long long)errors,
                           first_error->code != 0 ? ", the first: " : "", first_error->text);
        return rf_bench_fail(&err);
    }
    return RF_BENCH_OK;
}
