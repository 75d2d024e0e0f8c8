/* SPDX-License-Identifier: MIT
 *
 * bench.c - regfast bench executes the benchmark program with the rest of the command line.
 *
 * That program (bench/) is separate because it needs additional libraries, and a package may omit
 * it.
 */
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "core/base/countof.h"
#include "core/base/text.h"
#include "tools/common/install_path.h"
#include "tools/common/suggest.h"
#include "tools/regfast/commands.h"

/* Described in the command's help in commands.c. */
const char *const rf_cli_benchmarks[] = {"load",    "client",  "ceiling", "compare", "scale",
                                         "members", "respond", "ring",    "local",   nullptr};

constexpr int BENCHMARKS_COUNT = RF_COUNTOF(rf_cli_benchmarks) - 1;

static void find_program(char ret_path[PATH_MAX])
{
    rf_install_path(RF_BENCH_DIR "/bench", ret_path, PATH_MAX);
}

static int print_list(const struct cli_program *program)
{
    char path[PATH_MAX];
    find_program(path);
    rf_cli_print_help(program, rf_cli_find_command(program, "bench"));
    if (access(path, X_OK) < 0) {
        printf("\nThe benchmarks are not installed.\n");
    }
    return CLI_OK;
}

/* Returns only on failure. arguments[0] is the benchmark's name. */
static int start(char **arguments)
{
    char path[PATH_MAX];
    find_program(path);
    char **argv = arguments - 1; /* the program's path replaces the word "bench" */
    argv[0] = path;
    (void)execv(path, argv);
    if (errno == ENOENT) {
        return rf_cli_fail(-ENOENT,
                           "bench %s is not installed: %s is missing; install the package with the "
                           "regfast benchmarks",
                           arguments[0], path);
    }
    return rf_cli_fail(-errno, "%s: %s", path, rf_strerror(-errno));
}

static int fail_unknown(const char *name)
{
    const char *meant = rf_suggest(name, rf_cli_benchmarks, BENCHMARKS_COUNT, sizeof(char *));
    const char *quoted = RF_QUOTED(name);
    return meant != nullptr
               ? rf_cli_fail(-EINVAL, "unknown benchmark %s; did you mean '%s'?", quoted, meant)
               : rf_cli_fail(-EINVAL, "unknown benchmark %s; regfast bench lists them", quoted);
}

int rf_cli_bench(const struct cli_options *options)
{
    char **arguments = options->arguments;
    static char help_option[] = "--help";
    if (options->json || (options->arguments_count > 0 && arguments[0][0] == '-')) {
        return rf_cli_fail(-EINVAL,
                           "put options after the name of the benchmark: regfast bench ring -json");
    }
    bool asks_for_help = options->arguments_count > 0 && strcmp(arguments[0], "help") == 0;
    if (options->arguments_count == (asks_for_help ? 1 : 0)) {
        return print_list(options->program);
    }
    if (asks_for_help) { /* "help NAME" means "NAME --help" */
        arguments[0] = arguments[1];
        arguments[1] = help_option;
    }
    for (size_t i = 0; i < BENCHMARKS_COUNT; i++) {
        if (strcmp(rf_cli_benchmarks[i], arguments[0]) == 0) {
            return start(arguments);
        }
    }
    return fail_unknown(arguments[0]);
}
