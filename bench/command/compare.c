/* SPDX-License-Identifier: MIT
 *
 * compare.c - regfast bench compare hands its options over to scripts/compare.py.
 */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "bench/command/command.h"
#include "core/base/alloc.h"
#include "tools/common/install_path.h"

constexpr int ARGUMENTS_MAX = 64;

struct arguments {
    const char *texts[ARGUMENTS_MAX + 1];
    size_t count;
};

/* The script uses the last value of a repeated name. The texts are not freed, as execvp follows. */
static void add_option(struct arguments *arguments, const char *name, const char *value)
{
    if (value != nullptr) {
        RF_ASSERT(arguments->count < ARGUMENTS_MAX);
        arguments->texts[arguments->count++] = rf_asprintf("%s=%s", name, value);
    }
}

static void add_cpus(struct arguments *arguments, const struct rf_bench_options *options)
{
    char text[RF_BENCH_CPUS_MAX * sizeof("1023,")] = "none";
    size_t size = 0;
    for (uint32_t i = 0; i < options->load.cpus_count; i++) {
        size += (size_t)snprintf(text + size, sizeof(text) - size, "%s%u", i > 0 ? "," : "",
                                 options->load.cpus[i]);
    }
    add_option(arguments, "cpu", text);
    snprintf(text, sizeof(text), "%d", options->server_cpu_number);
    add_option(arguments, "server-cpu",
               options->server_cpu_number == RF_BENCH_NO_CPU ? "none" : text);
}

int rf_bench_command_compare(struct rf_bench_context *context)
{
    static struct arguments arguments;
    static char script[PATH_MAX];
    char regfast[PATH_MAX];
    struct rf_error err = {};
    if (rf_bench_find_registry(&context->options, &err) < 0) {
        return rf_bench_fail(&err);
    }
    rf_install_path("compare.py", script, sizeof(script));
    rf_install_path(BENCH_REGFAST, regfast, sizeof(regfast));
    arguments = (struct arguments){{"python3", "-B", script, json_dumps(context->report, 0)}, 4};
    for (size_t i = 0; i < context->table->count; i++) {
        const struct rf_option *option = &context->table->table[i];
        const char *given = rf_options_given_text(context->given, i);
        add_option(&arguments, option->name, given != nullptr ? given : option->default_value);
    }
    add_option(&arguments, "registry", context->options.registry);
    add_option(&arguments, "regfast", regfast);
    add_cpus(&arguments, &context->options);
    (void)execvp(arguments.texts[0], (char *const *)arguments.texts);
    (void)rf_error_set(&err, -errno,
                       "python3: %s; compare needs it in the PATH (apt install python3)",
                       rf_strerror(-errno));
    return rf_bench_fail(&err);
}
