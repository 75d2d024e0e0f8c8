/* SPDX-License-Identifier: MIT
 *
 * scale.c - regfast bench scale: the rounds, and cleaning up after a signal.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "bench/command/command.h"
#include "bench/scale/results.h"
#include "core/base/countof.h"

static volatile sig_atomic_t caught_signal;

static void note_signal(int number)
{
    caught_signal = number;
}

/* Signals that were ignored at the start, as under nohup, stay ignored. */
static void handle_signals(void (*handler)(int))
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE};
    const struct sigaction action = {.sa_handler = handler};
    for (size_t i = 0; i < RF_COUNTOF(numbers); i++) {
        struct sigaction old;
        if (sigaction(numbers[i], nullptr, &old) == 0 && old.sa_handler != SIG_IGN) {
            (void)sigaction(numbers[i], &action, nullptr); /* cannot fail */
        }
    }
}

static int parse_rows(const char *text, uint32_t *ret_rows, struct rf_error *err)
{
    *ret_rows = text == nullptr ? (1U << RF_BENCH_ROWS) - 1 : 0;
    for (const char *at = text; at != nullptr;) {
        const size_t size = strcspn(at, ",");
        size_t row = 0;
        while (row < RF_BENCH_ROWS && (strlen(rf_bench_row_names[row]) != size ||
                                       strncmp(rf_bench_row_names[row], at, size) != 0)) {
            row++;
        }
        if (row == RF_BENCH_ROWS) {
            return rf_error_set(err, -EINVAL,
                                "option -rows: unknown row '%.*s'; see regfast bench scale --help",
                                (int)MIN(size, 40), at);
        }
        *ret_rows |= 1U << row;
        at = at[size] == ',' ? at + size + 1 : nullptr;
    }
    return 0;
}

/* The subjects take turns at being first. */
static int measure(struct rf_bench_scale_results *results, struct rf_error *err)
{
    size_t subjects[RF_BENCH_SUBJECTS] = {RF_BENCH_OWN};
    uint32_t count = 1;
    for (size_t subject = RF_BENCH_BASELINE; subject < RF_BENCH_SUBJECTS; subject++) {
        if (results->models[subject].program != nullptr) {
            subjects[count++] = subject;
        }
    }
    int code = 0;
    handle_signals(note_signal);
    for (uint32_t i = 0; code == 0 && i < results->rounds * count; i++) {
        const uint32_t round = i / count;
        const size_t subject = subjects[(round + i) % count];
        char title[RF_BENCH_NAME_SIZE];
        snprintf(title, sizeof(title), "round %u/%u, %s", round + 1, results->rounds,
                 results->models[subject].name);
        code = rf_bench_scale_round(results->config, &results->models[subject], title,
                                    results->figures[subject][round], err);
    }
    handle_signals(SIG_DFL);
    if (caught_signal != 0) {
        (void)raise(caught_signal);
    }
    return code;
}

int rf_bench_command_scale(struct rf_bench_context *context)
{
    static struct rf_bench_scale_results results;
    struct rf_bench_options *options = &context->options;
    struct rf_error err = {};
    if (parse_rows(options->rows, &options->scale.rows, &err) < 0) {
        (void)rf_bench_fail(&err);
        return RF_BENCH_USAGE;
    }
    if ((options->peers || options->scale.has_store) && !rf_bench_is_in_path("etcd")) {
        (void)rf_error_set(&err, -ENOENT,
                           "etcd is not in PATH; install it (Debian: etcd-server), or measure only "
                           "the registries with -peers=false and without -etcd-store");
        return rf_bench_fail(&err);
    }
    if (rf_bench_find_registry(options, &err) < 0) {
        return rf_bench_fail(&err);
    }
    if (options->baseline != nullptr && access(options->baseline, X_OK) < 0) {
        (void)rf_error_set(&err, -errno, "option -baseline: %.180s: %s; name a registry program",
                           options->baseline, rf_strerror(-errno));
        return rf_bench_fail(&err);
    }
    struct rf_bench_cluster *models = results.models;
    models[RF_BENCH_OWN] =
        (struct rf_bench_cluster){"regfast", &rf_bench_registries, options->registry,
                                  options->registry_arguments, .signal = &caught_signal};
    models[RF_BENCH_BASELINE] =
        (struct rf_bench_cluster){"baseline", &rf_bench_registries, options->baseline,
                                  options->registry_arguments, .signal = &caught_signal};
    models[RF_BENCH_ETCD] = (struct rf_bench_cluster){
        "etcd", &rf_bench_etcd, options->peers ? "etcd" : nullptr, .signal = &caught_signal};
    results.config = &options->scale;
    results.rounds = options->rounds;
    if (measure(&results, &err) < 0) {
        return rf_bench_fail(&err);
    }
    return rf_bench_print(context, "scale", rf_bench_scale_json(&results));
}
