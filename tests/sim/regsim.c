/* SPDX-License-Identifier: MIT
 *
 * regsim.c - runs simulator scenarios and checks their results against targets.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "bench/report/environment.h"
#include "bench/report/report.h"
#include "core/base/countof.h"
#include "tests/sim/scenario/scenario.h"
#include "tools/common/options.h"
#include "tools/common/standard_fds.h"

constexpr int EXIT_FAILED = 1; /* a target was missed, or the report could not be written */
constexpr int EXIT_USAGE = 2;
constexpr int COMMAND_SIZE = 1024;

constexpr int SEEDS_MAX = 1000000;
constexpr int DURATION_MAX_S = 366 * 86400;

struct arguments {
    const char *scenario;
    const char *plot;
    uint64_t members, seeds, seed, duration_ms;
    bool is_list, is_json, is_quiet, is_help, is_version;
};

static struct arguments arguments;

static const struct rf_option table[] = {
    {.name = "scenario",
     .value_name = "NAME",
     .help = "The scenario to run; see --list.",
     .type = RF_OPTION_TEXT,
     .text = &arguments.scenario},
    {.name = "members",
     .value_name = "N",
     .help = "Cluster size; see --list for the defaults.",
     .type = RF_OPTION_NUMBER,
     .min = 2,
     .max = RF_SIM_NODES_MAX,
     .number = &arguments.members},
    {.name = "seeds",
     .value_name = "N",
     .help = "Number of runs, each with its own seed.",
     .type = RF_OPTION_NUMBER,
     .min = 1,
     .max = SEEDS_MAX,
     .number = &arguments.seeds},
    {.name = "seed",
     .value_name = "S",
     .help = "The first seed; the others follow. Equal seeds give equal runs.",
     .type = RF_OPTION_NUMBER,
     .min = 0,
     .max = INT64_MAX,
     .default_value = "1",
     .number = &arguments.seed},
    {.name = "duration",
     .value_name = "DURATION",
     .help = "Virtual time of each run, where the scenario has a choice.",
     .type = RF_OPTION_DURATION,
     .min = 1000,
     .max = DURATION_MAX_S * UINT64_C(1000),
     .number = &arguments.duration_ms},
    {.name = "json",
     .help = "One JSON object instead of a table.",
     .type = RF_OPTION_FLAG,
     .flag = &arguments.is_json},
    {.name = "plot",
     .value_name = "FILE.svg",
     .help = "Draws the figures into this file too. Needs gnuplot.",
     .type = RF_OPTION_TEXT,
     .text = &arguments.plot},
    {.name = "quiet",
     .help = "No progress line, also on a terminal.",
     .type = RF_OPTION_FLAG,
     .flag = &arguments.is_quiet},
    {.name = "list",
     .help = "List the scenarios and their defaults.",
     .type = RF_OPTION_FLAG,
     .flag = &arguments.is_list},
    {.name = "help", .help = "This text.", .type = RF_OPTION_FLAG, .flag = &arguments.is_help},
    {.name = "version",
     .help = "The version.",
     .type = RF_OPTION_FLAG,
     .flag = &arguments.is_version},
};

static const struct rf_options options = {table, RF_COUNTOF(table)};

static int usage(const char *text)
{
    fprintf(stderr, "regsim: %s\n", text);
    return EXIT_USAGE;
}

/* Flushes standard output and returns the exit status. */
static int end_printing(void)
{
    if (fflush(stdout) == 0 && ferror(stdout) == 0) {
        return 0;
    }
    fputs("regsim: standard output: cannot write\n", stderr);
    return EXIT_FAILED;
}

static int help(void)
{
    puts("usage: regsim --scenario NAME [OPTION]...\n"
         "       regsim --list\n\n"
         "Simulates a cluster that runs the real gossip code on a virtual clock, "
         "and\ncompares the results with the scenario's aims.\n");
    rf_options_print(&options, UINT32_MAX, stdout);
    puts("\nExit status: 0 every aim is met, 1 one is missed or the report cannot be written,\n"
         "2 wrong usage. A violated invariant aborts the program.");
    return end_printing();
}

static int list(void)
{
    for (size_t i = 0; i < rf_scenarios_count; i++) {
        const struct rf_scenario *scenario = &rf_scenarios[i];
        printf("%s\n", scenario->name);
        rf_options_print_text(scenario->what, 4, stdout);
        printf("    ");
        if (scenario->members > 0) {
            printf("--members %zu ", scenario->members);
        }
        if (scenario->seeds > 0) {
            printf("--seeds %zu ", scenario->seeds);
        }
        if (scenario->duration_s > 0) {
            printf("--duration %" PRIu64 "s", scenario->duration_s);
        }
        puts("");
    }
    return end_printing();
}

/* Sanitized for use in JSON and SVG. */
static void join_arguments(int argc, char **argv, char command[COMMAND_SIZE])
{
    char text[COMMAND_SIZE] = "regsim";
    size_t size = strlen(text);
    for (int i = 1; i < argc && size < COMMAND_SIZE; i++) {
        int added = snprintf(text + size, COMMAND_SIZE - size, " %s", argv[i]);
        size += added > 0 ? (size_t)added : 0;
    }
    (void)rf_bench_plain_text(text, command, COMMAND_SIZE);
}

/* An option that the scenario does not use is an error. */
static int check_meaning(const struct rf_scenario *scenario, struct rf_error *err)
{
    const struct {
        const char *name;
        uint64_t value;
        uint64_t standard;
    } given[] = {{"members", arguments.members, scenario->members},
                 {"seeds", arguments.seeds, scenario->seeds},
                 {"duration", arguments.duration_ms, scenario->duration_s}};
    for (size_t i = 0; i < RF_COUNTOF(given); i++) {
        if (given[i].value > 0 && given[i].standard == 0) {
            return rf_error_set(err, -EINVAL, "--%s does not apply to scenario '%s'", given[i].name,
                                scenario->name);
        }
    }
    return 0;
}

/* CPU time, so that other load on the host does not matter. */
static double processor_s(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now); /* cannot fail */
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static int run_scenario(const struct rf_scenario *scenario, const char *command)
{
    struct rf_error err = {};
    if (arguments.plot != nullptr &&
        !rf_bench_report_run(RF_REPORT_SCRIPT, "check", "none", arguments.plot, nullptr)) {
        return EXIT_FAILED;
    }
    struct rf_run run = {
        .scenario = scenario,
        .members = arguments.members > 0 ? arguments.members : scenario->members,
        .has_members = arguments.members > 0,
        .seeds = arguments.seeds > 0 ? arguments.seeds : scenario->seeds,
        .seed = arguments.seed,
        .duration_ns =
            RF_SIM_S / 1000 *
            (arguments.duration_ms > 0 ? arguments.duration_ms : scenario->duration_s * 1000),
        .has_progress = !arguments.is_quiet && isatty(STDERR_FILENO) == 1,
    };
    double start_s = processor_s();
    scenario->run(&run);
    if (run.has_progress) {
        fputs("\r\033[K", stderr);
    }
    struct rf_report_head head = {.scenario = scenario->name,
                                  .what = scenario->what,
                                  .command = command,
                                  .seed = run.seed,
                                  .seeds = run.seeds > 0 ? run.seeds : 1,
                                  .virtual_s = run.virtual_s,
                                  .node_hours = run.node_hours,
                                  .processor_s = processor_s() - start_s,
                                  .events = run.events,
                                  .trace = run.trace};
    int code = arguments.is_json ? rf_report_json(&run.report, &head, stdout, &err)
                                 : rf_report_print(&run.report, &head, stdout, &err);
    if (code == 0 && arguments.plot != nullptr) {
        code = rf_report_plot(&run.report, &head, arguments.plot, &err);
    }
    if (code < 0) {
        fprintf(stderr, "regsim: %s\n", err.text);
    }
    bool is_good = code == 0 && rf_report_passes(&run.report);
    rf_report_fini(&run.report);
    return is_good ? 0 : EXIT_FAILED;
}

int main(int argc, char **argv)
{
    char command[COMMAND_SIZE];
    rf_standard_fds_hold();
    join_arguments(argc, argv, command);
    static struct rf_options_given given;
    struct rf_error err = {};
    int rest = rf_options_parse(&options, argc, argv, &given, &err);
    if (rest < 0) {
        fprintf(stderr, "regsim: %s; see regsim --help\n", err.text);
        return EXIT_USAGE;
    }
    if (arguments.is_help) {
        return help();
    }
    if (arguments.is_version) {
        printf("regsim %s\n", RF_VERSION);
        return end_printing();
    }
    if (rest > 0) {
        fprintf(stderr, "regsim: '%s': no arguments are taken; see regsim --help\n", argv[0]);
        return EXIT_USAGE;
    }
    if (arguments.is_list) {
        return list();
    }
    if (arguments.scenario == nullptr) {
        return usage("no --scenario; see regsim --list");
    }
    const struct rf_scenario *scenario = rf_scenario_find(arguments.scenario);
    if (scenario == nullptr) {
        fprintf(stderr, "regsim: --scenario '%s': unknown; see regsim --list\n",
                arguments.scenario);
        return EXIT_USAGE;
    }
    if (check_meaning(scenario, &err) < 0) {
        return usage(err.text);
    }
    return run_scenario(scenario, command);
}
