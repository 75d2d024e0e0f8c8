/* SPDX-License-Identifier: MIT
 *
 * main.c - parses the command line of regfast and runs the command.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/c/connection/credentials.h"
#include "client/c/member/slow_start.h"
#include "core/os/text_file.h"
#include "core/security/tokens.h"
#include "core/value/member.h"
#include "core/value/meta.h"
#include "tools/common/options.h"
#include "tools/common/standard_fds.h"
#include "tools/regfast/commands.h"

constexpr int QUERY_TIMEOUT_MS = 3000;
constexpr int OVERVIEW_TIMEOUT_MS = 600; /* a missing registry should be reported within a second */
constexpr int ADMIN_TIMEOUT_MS = 60000;  /* the registry may query all other nodes */

static struct rf_options_given given; /* owns the values of the options */

/* ---- command line ---- */

/* Checks the options and the number of arguments. Returns an exit code. */
static int check_usage(const struct cli_command *command, int arguments_count)
{
    const struct rf_option *stray =
        rf_options_out_of_scope(rf_cli_program.options, &given, command->scope);
    if (stray != nullptr && command->name == nullptr) {
        return rf_cli_fail(-EINVAL, "option -%s needs a command; see regfast help", stray->name);
    }
    if (stray != nullptr) {
        return rf_cli_fail(-EINVAL, "option -%s does not apply to '%s'; see regfast %s --help",
                           stray->name, command->name, command->name);
    }
    if (arguments_count < command->arguments_min || arguments_count > command->arguments_max) {
        return rf_cli_fail(-EINVAL, "%s: %d argument%s, expected %s; see regfast %s --help",
                           command->name, arguments_count, arguments_count == 1 ? "" : "s",
                           command->arguments_max > 0 ? command->arguments : "none", command->name);
    }
    return CLI_OK;
}

static uint64_t default_timeout_ms(const struct cli_command *command)
{
    if (command->run == rf_cli_overview) {
        return OVERVIEW_TIMEOUT_MS;
    }
    return (command->scope & CLI_SCOPE_QUERY) != 0 ? QUERY_TIMEOUT_MS : ADMIN_TIMEOUT_MS;
}

/* -weight is a list of changes for what-if, but a single number for register and run. */
static int read_own_weight(void)
{
    const struct rf_option_list *list = &rf_cli_values.weight;
    struct rf_error err;
    uint64_t weight = 0;
    if (list->count > 1) {
        return rf_cli_fail(-EINVAL, "option -weight is given twice; remove one of the two");
    }
    if (list->count == 1 &&
        rf_options_parse_number("-weight", list->texts[0], 1, RF_REPLICAS_MAX, &weight, &err) < 0) {
        return rf_cli_fail(-EINVAL, "%s", err.text);
    }
    rf_cli_values.registration.weight = (uint32_t)weight;
    return CLI_OK;
}

/* Finds an error in the files before run starts its program. */
static int check_credentials(void)
{
    const struct rf_credentials_options options = RF_CREDENTIALS_OPTIONS(&rf_cli_values.connection);
    struct rf_credentials credentials = {};
    struct rf_error err;
    const int code = rf_credentials_init(&credentials, &options, &err);
    rf_credentials_fini(&credentials);
    return code < 0 ? rf_cli_fail(-EINVAL, "%s", err.text) : CLI_OK;
}

/* A token without a gossip key selects a lease too. */
static int read_lease(void)
{
    struct cli_options *values = &rf_cli_values;
    const struct rf_credentials_options credentials = RF_CREDENTIALS_OPTIONS(&values->connection);
    values->lease |=
        rf_credentials_have_token(&credentials) && values->gossip.keyring_file == nullptr;
    if (!values->lease && (values->ttl_ms > 0 || values->close_grace_ms > 0)) {
        return rf_cli_fail(-EINVAL, "-ttl and -close-grace need -lease");
    }
    if (!values->lease && values->no_discovery) {
        return rf_cli_fail(-EINVAL,
                           "-no-discovery needs -lease: gossip always finds the whole cluster");
    }
    if (values->ttl_ms % 1000 != 0 || values->close_grace_ms % 1000 != 0) {
        const bool is_ttl = values->ttl_ms % 1000 != 0;
        return rf_cli_fail(-EINVAL, "-%s %ums: expected whole seconds",
                           is_ttl ? "ttl" : "close-grace",
                           is_ttl ? values->ttl_ms : values->close_grace_ms);
    }
    static struct regfast_lease_options lease;
    lease = (struct regfast_lease_options){.size = sizeof(lease),
                                           .ttl_s = values->ttl_ms / 1000,
                                           .close_grace_s = values->close_grace_ms / 1000,
                                           .ca_file = credentials.ca_file,
                                           .server_name = credentials.server_name,
                                           .token_file = credentials.token_file,
                                           .no_discovery = values->no_discovery};
    values->registration.lease = values->lease ? &lease : nullptr;
    values->registration.gossip = values->lease ? nullptr : &values->gossip;
    return values->lease ? check_credentials() : CLI_OK;
}

/* The library reads a token file again for each connection, which a pipe does not allow. */
static int read_piped_token(void)
{
    static char token[RF_TOKEN_SIZE_MAX + 1];
    struct regfast_options *connection = &rf_cli_values.connection;
    const char *path =
        connection->token_file != nullptr ? connection->token_file : getenv("REGFAST_TOKEN_FILE");
    struct stat status;
    if (path == nullptr || stat(path, &status) < 0 || S_ISREG(status.st_mode) ||
        S_ISDIR(status.st_mode)) {
        return CLI_OK;
    }
    /* Standard input may be a socket, or another user's pipe. Neither can be opened again. */
    const bool is_stdin = strcmp(path, "/dev/stdin") == 0;
    FILE *pipe = is_stdin ? stdin : fopen(path, "re");
    if (pipe == nullptr) {
        return CLI_OK; /* the library reports that */
    }
    char line[RF_TOKEN_FILE_SIZE_MAX + RF_LINE_EXTRA_SIZE];
    struct rf_lines lines = {.file = pipe, .text = line, .size_max = RF_TOKEN_FILE_SIZE_MAX};
    struct rf_error err;
    int code;
    do {
        code = rf_lines_next(&lines, &err);
    } while (code == 1 && lines.size == 0);
    if (!is_stdin) {
        (void)fclose(pipe);
    }
    if (code == 0) {
        return rf_cli_fail(-EINVAL, "token file '%s' is empty; kubectl exec needs -i", path);
    }
    if (code == RF_ELIMIT) {
        return rf_cli_fail(-EINVAL, "token file '%s': %s, allowed 1..%d", path, err.text,
                           RF_TOKEN_SIZE_MAX);
    }
    if (code < 0 || rf_token_parse(line, token, &err) < 0) {
        return rf_cli_fail(-EINVAL, "token file '%s': %s", path, err.text);
    }
    connection->token_file = nullptr;
    connection->token = token;
    return CLI_OK;
}

static int read_registries_variable(void)
{
    const char *value = getenv(CLI_REGISTRIES_VARIABLE);
    const char *unused;
    struct rf_error err;
    if (!rf_cli_values.has_server && value != nullptr && value[0] != '\0' &&
        rf_options_set(rf_options_find(rf_cli_program.options, "-registries", &unused), value,
                       &err) < 0) {
        return rf_cli_fail(-EINVAL, CLI_REGISTRIES_VARIABLE ": %s", err.text);
    }
    return CLI_OK;
}

/* Converts the options -meta and -zone to one static string. Returns an exit code. */
static int join_meta(const char **ret_text)
{
    static struct rf_meta_pair pairs[RF_OPTION_LIST_MAX + 1];
    static char buffer[RF_META_TEXT_SIZE];
    const struct rf_option_list *list = &rf_cli_values.meta;
    struct rf_error err;
    int code = 0;
    for (size_t i = 0; code == 0 && i < list->count; i++) {
        code = rf_meta_pair_parse(list->texts[i], &pairs[i], &err);
    }
    size_t count = list->count;
    if (rf_cli_values.match.zone != nullptr) {
        pairs[count++] =
            (struct rf_meta_pair){rf_slice_text("zone"), rf_slice_text(rf_cli_values.match.zone)};
    }
    if (code == 0) {
        code = rf_meta_build(pairs, count, buffer, ret_text, &err);
    }
    return code < 0 ? rf_cli_fail(-EINVAL, "-%s", err.text) : CLI_OK;
}

static int read_filter(void)
{
    const struct rf_option_list *list = &rf_cli_values.states;
    struct rf_member_filter *filter = &rf_cli_values.filter;
    struct rf_error err;
    for (size_t i = 0; i < list->count; i++) {
        if (rf_member_filter_add_states(filter, rf_slice_text(list->texts[i]), &err) < 0) {
            return rf_cli_fail(-EINVAL, "-%s", err.text);
        }
    }
    return join_meta(&filter->meta);
}

static int read_meta(void)
{
    static struct rf_meta_strings strings;
    static struct regfast_meta meta[RF_META_PAIRS_MAX];
    const char *text = nullptr;
    if (join_meta(&text) != CLI_OK) {
        return CLI_USAGE;
    }
    rf_meta_split(text, &strings);
    for (size_t i = 0; i < strings.count; i++) {
        meta[i] = (struct regfast_meta){strings.keys[i], strings.values[i]};
    }
    rf_cli_values.registration.meta = meta;
    rf_cli_values.registration.meta_count = strings.count;
    return CLI_OK;
}

/* Checked here, so that `run` does not start its program first. */
static int check_slow_start(void)
{
    struct rf_error err;
    return rf_slow_start_check(&rf_cli_values.registration, &err) < 0
               ? rf_cli_fail(-EINVAL, "%s", err.text)
               : CLI_OK;
}

static int refuse_key_variable(void)
{
    struct rf_error err;
    if (getenv(RF_KEY_VARIABLE) == nullptr) {
        return CLI_OK;
    }
    return rf_cli_fail(rf_options_refuse_key(RF_KEY_VARIABLE, &err), "%s", err.text);
}

static void warn_unless_current(int status)
{
    const enum regfast_cluster_state state = regfast_last_cluster_state(rf_cli_values.client);
    if ((status != CLI_OK && status != CLI_NOT_FOUND) ||
        (state != REGFAST_CLUSTER_ALONE && state != REGFAST_CLUSTER_STALE)) {
        return;
    }
    (void)rf_cli_fail(
        0, "warning: %s",
        state == REGFAST_CLUSTER_ALONE
            ? "the registry is alone: it cannot reach a majority of the registries, and may miss "
              "members"
            : "the answer is stale: if the cluster is new or has just restarted, this passes "
              "within a minute; otherwise regfast doctor tells why");
}

static int run_command(const struct cli_command *command, int arguments_count, char **arguments)
{
    if (rf_cli_values.admin == nullptr && !rf_cli_values.has_server) {
        rf_cli_values.admin = getenv("REGFAST_ADMIN");
    }
    if ((command->scope & (CLI_SCOPE_QUERY | CLI_SCOPE_REGISTER)) != 0 &&
        read_registries_variable() != CLI_OK) {
        return CLI_USAGE;
    }
    if ((command->scope & CLI_SCOPE_REGISTER) != 0 &&
        (refuse_key_variable() != CLI_OK || read_lease() != CLI_OK || read_own_weight() != CLI_OK ||
         check_slow_start() != CLI_OK || read_meta() != CLI_OK)) {
        return CLI_USAGE;
    }
    if ((command->scope & CLI_SCOPE_QUERY) != 0 && read_piped_token() != CLI_OK) {
        return CLI_USAGE;
    }
    if ((command->scope & CLI_SCOPE_FILTER) != 0 && read_filter() != CLI_OK) {
        return CLI_USAGE;
    }
    rf_cli_values.registration.registries = rf_cli_values.server;
    rf_cli_values.arguments = arguments;
    rf_cli_values.arguments_count = arguments_count;
    if (rf_cli_values.timeout_ms == 0) {
        rf_cli_values.timeout_ms = default_timeout_ms(command);
    }
    if ((command->scope & CLI_SCOPE_QUERY) != 0) {
        char error[REGFAST_ERROR_SIZE];
        struct regfast_options client_options = rf_cli_values.connection;
        client_options.call_timeout_ms = (uint32_t)rf_cli_values.timeout_ms;
        client_options.in_order = 1; /* so that the user knows which registry answers */
        client_options.no_discovery = command->run != rf_cli_watch || rf_cli_values.no_discovery;
        int code = regfast_open(rf_cli_values.server, &client_options, &rf_cli_values.client, error,
                                sizeof(error));
        if (code < 0) {
            return rf_cli_fail(code == -ENOENT || code == -EACCES ? -EINVAL : code, "%s", error);
        }
    }
    int status = command->run(&rf_cli_values);
    warn_unless_current(status);
    regfast_close(rf_cli_values.client);
    return status;
}

static bool is_help(const char *word)
{
    return strcmp(word, "-h") == 0 || strcmp(word, "-help") == 0 || strcmp(word, "--help") == 0;
}

/* Runs a pass-through command. Returns its exit code, or -1 for any other command line. */
static int run_pass_through(int argc, char **argv)
{
    const struct cli_command *command =
        argc > 1 ? rf_cli_find_command(&rf_cli_program, argv[1]) : nullptr;
    if (command == nullptr || !command->is_pass_through) {
        return -1;
    }
    if (argc > 2 && is_help(argv[2])) {
        rf_cli_print_help(&rf_cli_program, command);
        return CLI_OK;
    }
    int status = check_usage(command, argc - 2);
    if (status != CLI_OK) {
        return status;
    }
    return run_command(command, argc - 2, argv + 2);
}

static int count_literals(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--") == 0) {
            return argc - i - 1;
        }
    }
    return 0;
}

static int run(int argc, char **argv)
{
    /* The default command. */
    static const struct cli_command overview = {.run = rf_cli_overview,
                                                .scope = CLI_SCOPE_QUERY | CLI_SCOPE_FILTER};
    struct rf_error err = {};
    int status = run_pass_through(argc, argv);
    if (status >= 0) {
        return status;
    }
    rf_cli_values.literals_count = count_literals(argc, argv);
    /* Without "--", the program's options would be parsed as ours. */
    const bool lacks_dashes =
        argc > 1 && strcmp(argv[1], "run") == 0 && rf_cli_values.literals_count == 0;
    int count = rf_options_parse(rf_cli_program.options, argc, argv, &given, &err);
    if (count < 0) {
        return rf_cli_fail(-EINVAL, "%s%s", err.text,
                           lacks_dashes ? "; write -- before the program" : "");
    }
    if (rf_cli_values.version) {
        printf("regfast %s\n", RF_VERSION);
        return CLI_OK;
    }
    const struct cli_command *command =
        count > 0 ? rf_cli_find_command(&rf_cli_program, argv[0]) : &overview;
    if (command == nullptr) {
        return rf_cli_fail_command(&rf_cli_program, argv[0]);
    }
    if (rf_cli_values.help) {
        rf_cli_print_help(&rf_cli_program, count > 0 ? command : nullptr);
        return CLI_OK;
    }
    int arguments_count = count > 0 ? count - 1 : 0;
    status = check_usage(command, arguments_count);
    if (status != CLI_OK) {
        return status;
    }
    return run_command(command, arguments_count, argv + 1);
}

int main(int argc, char **argv)
{
    rf_standard_fds_hold();
    json_set_alloc_funcs(rf_alloc, free);
    rf_cli_values.program = &rf_cli_program;
    int status = run(argc, argv);
    if (fflush(stdout) != 0 || ferror(stdout)) {
        int code = rf_cli_fail(-EIO, "cannot write to standard output: %s", strerror(errno));
        return status == CLI_OK ? code : status;
    }
    return status;
}
