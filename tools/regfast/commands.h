/* SPDX-License-Identifier: MIT
 *
 * commands.h - the commands of regfast.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "tools/common/options.h"
#include "tools/regfast/options.h"
#include "tools/regfast/program.h"

/* Sections of the command list. */
enum cli_section {
    CLI_SECTION_NONE, /* hidden */
    CLI_SECTION_QUERY,
    CLI_SECTION_REGISTER,
    CLI_SECTION_DIAGNOSE,
    CLI_SECTION_OPERATE,
    CLI_SECTION_MEASURE,
};

struct cli_command {
    const char *name;
    const char *arguments; /* synopsis; "" if there are no arguments */
    const char *summary;   /* a few words */
    const char *help;      /* sentences, in lines of at most 80 columns */
    const char *example;   /* an invocation with its terminal output */
    cli_run *run;
    int arguments_min;
    int arguments_max;
    enum cli_section section;
    uint32_t scope; /* 0: only the common options */
    /*
     * The command parses its own arguments: everything after its name, which must be the first
     * word, is passed on. Only "NAME -help" is handled here.
     */
    bool is_pass_through;
};

/* Passed to the commands that need the tables, which avoids a dependency cycle. */
struct cli_program {
    const struct cli_command *commands;
    size_t commands_count;
    const struct rf_options *options; /* the values are stored in rf_cli_values */
};

extern const struct cli_program rf_cli_program;
extern const char *const rf_cli_benchmarks[]; /* their names; NULL-terminated */

/* Returns NULL for an unknown command. */
const struct cli_command *rf_cli_find_command(const struct cli_program *program, const char *name);

/* Reports an unknown command and suggests a similar one. Returns CLI_USAGE. */
int rf_cli_fail_command(const struct cli_program *program, const char *name);

/* Prints the help of `command`, or the list of commands if it is NULL. */
void rf_cli_print_help(const struct cli_program *program, const struct cli_command *command);
