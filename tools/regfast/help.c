/* SPDX-License-Identifier: MIT
 *
 * help.c - regfast help.
 */
#include <errno.h>
#include <string.h>

#include "core/base/countof.h"
#include "core/base/text.h"
#include "tools/common/suggest.h"
#include "tools/common/table.h"
#include "tools/regfast/commands.h"

static const struct rf_column columns[] = {{nullptr, RF_VERBATIM}, {nullptr, RF_PROSE}};

static void print_options(const struct cli_program *program, uint32_t scope)
{
    struct rf_table table = {RF_TABLE(columns)};
    for (size_t i = 0; i < program->options->count; i++) {
        const struct rf_option *option = &program->options->table[i];
        const bool is_shared = option->scope == 0 || (option->scope & CLI_SCOPE_COMMON) != 0;
        if (((is_shared ? CLI_SCOPE_COMMON : option->scope) & scope) == 0) {
            continue;
        }
        bool has_value = option->value_name != nullptr;
        bool has_short = option->short_name != nullptr;
        rf_table_add(&table, "  -%s%s%s%s%s", option->name, has_short ? ", -" : "",
                     has_short ? option->short_name : "", has_value ? " " : "",
                     has_value ? option->value_name : "");
        if (option->default_value != nullptr) {
            rf_table_add(&table, "%s Default: %s.", option->help, option->default_value);
        } else {
            rf_table_add(&table, "%s", option->help);
        }
    }
    if (table.count > 0) {
        printf("\nOptions:\n");
    }
    rf_table_print(&table, stdout);
}

static void print_section(const struct cli_program *program, enum cli_section section,
                          const char *title)
{
    struct rf_table table = {RF_TABLE(columns)};
    for (size_t i = 0; i < program->commands_count; i++) {
        if (program->commands[i].section == section) {
            rf_table_add(&table, "  %-11s", program->commands[i].name);
            rf_table_add(&table, "%s", program->commands[i].summary);
        }
    }
    printf("\n%s:\n", title);
    rf_table_print(&table, stdout);
}

static void print_commands(const struct cli_program *program)
{
    printf("usage: regfast [OPTION]... COMMAND [ARGUMENT]...\n");
    print_section(program, CLI_SECTION_QUERY, "Query a registry");
    print_section(program, CLI_SECTION_REGISTER, "Register a service");
    print_section(program, CLI_SECTION_DIAGNOSE, "Diagnose");
    print_section(program, CLI_SECTION_OPERATE, "Operate the cluster");
    print_section(program, CLI_SECTION_MEASURE, "Measure");
    print_options(program, CLI_SCOPE_COMMON);
    printf("\nregfast COMMAND -help shows a command's options and an example.\n"
           "regfast without a command shows the registry's groups and members.\n");
}

void rf_cli_print_help(const struct cli_program *program, const struct cli_command *command)
{
    if (command == nullptr) {
        print_commands(program);
        return;
    }
    printf("usage: regfast %s%s%s\n\n%s\n\n%s\n", command->name,
           command->arguments[0] != '\0' ? " " : "", command->arguments, command->help,
           command->example);
    if (!command->is_pass_through) {
        print_options(program, command->scope);
        printf("\nregfast -h lists the options that the commands share.\n");
    }
}

const struct cli_command *rf_cli_find_command(const struct cli_program *program, const char *name)
{
    for (size_t i = 0; i < program->commands_count; i++) {
        if (strcmp(program->commands[i].name, name) == 0) {
            return &program->commands[i];
        }
    }
    return nullptr;
}

int rf_cli_fail_command(const struct cli_program *program, const char *name)
{
    /* The names that other programs use. */
    static const struct {
        const char *name, *advice;
    } synonyms[] = {
        {"status", "regfast doctor checks the cluster, and regfast groups lists its groups"},
        {"version", "regfast -version prints the release"},
        {"lookup", "regfast match GROUP KEY prints the owner of a key"},
        {"list", "regfast groups lists the groups, and regfast members GROUP their members"},
        {"deregister",
         "stop the member's process, or take its keys away with regfast drain GROUP ID"},
    };
    for (size_t i = 0; i < RF_COUNTOF(synonyms); i++) {
        if (strcmp(synonyms[i].name, name) == 0) {
            return rf_cli_fail(-EINVAL, "unknown command '%s'; %s", name, synonyms[i].advice);
        }
    }
    const char *meant =
        rf_suggest(name, program->commands, program->commands_count, sizeof(program->commands[0]));
    if (meant != nullptr) {
        return rf_cli_fail(-EINVAL, "unknown command %s; did you mean '%s'?", RF_QUOTED(name),
                           meant);
    }
    return rf_cli_fail(-EINVAL, "unknown command %s; regfast help lists them", RF_QUOTED(name));
}

int rf_cli_help(const struct cli_options *options)
{
    const struct cli_command *command = nullptr;
    if (options->arguments_count > 0) {
        command = rf_cli_find_command(options->program, options->arguments[0]);
        if (command == nullptr) {
            return rf_cli_fail_command(options->program, options->arguments[0]);
        }
    }
    rf_cli_print_help(options->program, command);
    return CLI_OK;
}
