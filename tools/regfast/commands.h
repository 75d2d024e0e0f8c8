/* SPDX-License-Identifier: MIT
 *
 * commands.h - which commands and options there are.
 */
#ifndef RF_TOOLS_REGFAST_COMMANDS_H
#define RF_TOOLS_REGFAST_COMMANDS_H

#include <stddef.h>
#include <stdint.h>

#include "tools/common/options.h"
#include "tools/regfast/program.h"

/* Scopes of options. */
enum {
    CLI_SCOPE_ASK = 1, /* commands of this scope are given a client */
    CLI_SCOPE_REGISTER = 2,
    CLI_SCOPE_ADMIN = 4,
    CLI_SCOPE_FORGET = 8,
    CLI_SCOPE_KEYS = 16,
    CLI_SCOPE_WHAT_IF = 32,
    CLI_SCOPE_VERIFY = 64,
    CLI_SCOPE_GROUPS = 256,
    CLI_SCOPE_EXPLAIN = 512,
    CLI_SCOPE_COMMON = 1024, /* no command's: options that the list of commands shows */
    CLI_SCOPE_RUN = 2048,
    CLI_SCOPE_MATCH = 8192,
    CLI_SCOPE_IMPORT = 16384,
};

/* Where a command stands in the list of commands. */
enum cli_section {
    CLI_SECTION_NONE, /* it is not in the list */
    CLI_SECTION_ASK,
    CLI_SECTION_REGISTER,
    CLI_SECTION_LOOK_INTO,
    CLI_SECTION_OPERATE,
    CLI_SECTION_MEASURE,
};

struct cli_command {
    const char *name;
    const char *arguments; /* as its help says them, "" if there are none */
    const char *summary;   /* a few words */
    const char *help;      /* sentences, in lines of at most 80 columns */
    const char *example;   /* a command with what it prints on a terminal */
    cli_run *run;
    int arguments_min;
    int arguments_max;
    enum cli_section section;
    uint32_t scope; /* 0: it has no options of its own */
    /* The command has a command line of its own: all words after its name are passed on unread,
     * options too. The name must be the first word. Only "NAME -help" prints the help of this
     * table. */
    bool takes_all;
};

/* All that there is. Commands that print it are given it in their options: they do not call back to
 * the table that names them. */
struct cli_program {
    const struct cli_command *commands;
    size_t commands_count;
    const struct rf_options *options; /* what is given goes to rf_cli_values */
};

extern const struct cli_program rf_cli_program;
extern struct cli_options rf_cli_values;

/* NULL: there is no such command. */
const struct cli_command *rf_cli_find_command(const struct cli_program *program, const char *name);

/* Says that there is no such command, and which one may be meant. Returns CLI_USAGE. */
int rf_cli_fail_command(const struct cli_program *program, const char *name);

/* Prints the names of benchmarks that begin so, one a line. */
void rf_cli_print_benchmarks(const char *prefix);

/* Prints the list of commands, or, unless it is NULL, the help of a command. */
void rf_cli_print_help(const struct cli_program *program, const struct cli_command *command);

#endif
