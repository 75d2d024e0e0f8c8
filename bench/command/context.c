/* SPDX-License-Identifier: MIT */
#include "bench/command/context.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "bench/report/report.h"
#include "core/base/alloc.h"
#include "tools/common/install_path.h"

int rf_bench_find_registry(struct rf_bench_options *options, struct rf_error *err)
{
    static char beside[PATH_MAX];
    const char **program = &options->registry;
    if (*program == nullptr) {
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
    fprintf(stderr, "regfast bench: %s\n", err->text);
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

int rf_bench_end_printing(void)
{
    if (fflush(stdout) == 0 && ferror(stdout) == 0) {
        return RF_BENCH_OK;
    }
    fprintf(stderr, "regfast bench: standard output: cannot write\n");
    return RF_BENCH_FAILED;
}

static bool run_script(const struct rf_bench_options *options, const char *kind,
                       const json_t *report)
{
    if (options->json && options->plot == nullptr) {
        return true; /* so that -json works without Python */
    }
    char script[PATH_MAX];
    rf_install_path("report.py", script, sizeof(script));
    const char *format = options->json ? "none" : options->csv ? "csv" : "table";
    return rf_bench_report_run(script, kind, format, options->plot, report);
}

bool rf_bench_can_print(const struct rf_bench_options *options)
{
    return run_script(options, "check", nullptr);
}

int rf_bench_print(struct rf_bench_context *context, const char *kind, json_t *fields)
{
    (void)json_object_update_new(context->report, RF_MUST(fields));
    if (context->options.json) {
        /* Ten digits give two decimals for 40 million requests per second. */
        (void)json_dumpf(context->report, stdout, JSON_INDENT(2) | JSON_REAL_PRECISION(10));
        putchar('\n');
    }
    return rf_bench_end_printing() == RF_BENCH_OK &&
                   run_script(&context->options, kind, context->report)
               ? RF_BENCH_OK
               : RF_BENCH_FAILED;
}
