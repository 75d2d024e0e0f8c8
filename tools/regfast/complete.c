/* SPDX-License-Identifier: MIT
 *
 * complete.c - regfast complete prints the completions of the last word. The shell scripts in
 * completion/ call it, so that they need no list of commands and options.
 *
 * Each line is a candidate, optionally followed by a tab and a description. A line with a tab and
 * "files" requests file names. Errors are suppressed, because they would corrupt the prompt.
 */
#include <stdlib.h>
#include <string.h>

#include "core/placement/placement.h"
#include "tools/regfast/commands.h"

constexpr int QUERY_TIMEOUT_MS = 300; /* the user is waiting at a prompt */
constexpr int WORD_SIZE = 64;         /* of a word in a command's synopsis */

/* The parsed words before the cursor. */
struct input {
    const struct cli_program *program;
    const struct cli_command *command;   /* NULL: none yet */
    const struct rf_option *open_option; /* an option that awaits its value, or NULL */
    const char *server;
    struct regfast_options connection;
    const char *group;   /* the first argument after the command */
    int arguments_count; /* after the command */
    bool has_command;    /* even an unknown one */
    bool has_options_ended;
};

static bool is_prefix(const char *prefix, const char *text)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* ---- reading ---- */

static void read_value(struct input *input, const struct rf_option *option, const char *value)
{
    if (strcmp(option->name, "registries") == 0) {
        input->server = value;
    } else if (strcmp(option->name, "ca") == 0) {
        input->connection.ca_file = value;
    } else if (strcmp(option->name, "server-name") == 0) {
        input->connection.server_name = value;
    } else if (strcmp(option->name, "token-file") == 0) {
        input->connection.token_file = value;
    }
}

static void read_word(struct input *input, const char *word)
{
    if (input->open_option != nullptr && rf_option_is_implied(input->open_option, word)) {
        input->open_option = nullptr;
    }
    if (input->open_option != nullptr) {
        read_value(input, input->open_option, word);
        input->open_option = nullptr;
    } else if (!input->has_options_ended && strcmp(word, "--") == 0) {
        input->has_options_ended = true;
    } else if (!input->has_options_ended && word[0] == '-' && word[1] != '\0') {
        const char *value;
        const struct rf_option *option = rf_options_find(input->program->options, word, &value);
        if (option != nullptr && value != nullptr) {
            read_value(input, option, value);
        } else if (option != nullptr && option->type != RF_OPTION_FLAG) {
            input->open_option = option;
        }
    } else if (!input->has_command) {
        input->has_command = true;
        input->command = rf_cli_find_command(input->program, word);
    } else if (input->arguments_count++ == 0) {
        input->group = word;
    }
}

/* ---- candidates ---- */

static void print_word(const char *head, const char *prefix, const char *word)
{
    if (is_prefix(prefix, word)) {
        rf_cli_print("%s%s\n", head, word);
    }
}

/* The description is the first clause of `help`. */
static void print_described(const char *dashes, const char *name, const char *help)
{
    printf("%s%s\t%.*s\n", dashes, name, (int)strcspn(help, ".:;"), help);
}

static void print_commands(const struct cli_program *program, const char *prefix)
{
    for (size_t i = 0; i < program->commands_count; i++) {
        if (program->commands[i].section != CLI_SECTION_NONE &&
            is_prefix(prefix, program->commands[i].name)) {
            print_described("", program->commands[i].name, program->commands[i].summary);
        }
    }
}

/*
 * Uses one dash if the user typed one before a name, otherwise two. The options of a pass-through
 * command are not in the table.
 */
static void print_options(const struct input *input, const char *word)
{
    const char *dashes = word[0] == '-' && word[1] != '\0' && word[1] != '-' ? "-" : "--";
    const char *prefix = word + strspn(word, "-");
    uint32_t scope = input->command != nullptr ? input->command->scope : UINT32_MAX;
    if (input->command != nullptr && input->command->is_pass_through) {
        return;
    }
    for (size_t i = 0; i < input->program->options->count; i++) {
        const struct rf_option *option = &input->program->options->table[i];
        if (option->scope != 0 && (option->scope & scope) == 0) {
            continue;
        }
        if (is_prefix(prefix, option->name)) {
            print_described(dashes, option->name, option->help);
        }
        if (option->short_name != nullptr && is_prefix(prefix, option->short_name)) {
            print_described(dashes, option->short_name, option->help);
        }
    }
}

static struct regfast_client *open_client(const struct input *input)
{
    struct regfast_options options = input->connection;
    options.connect_timeout_ms = options.call_timeout_ms = QUERY_TIMEOUT_MS;
    options.in_order = 1;
    struct regfast_client *client;
    return regfast_open(input->server, &options, &client, nullptr, 0) == 0 ? client : nullptr;
}

static void print_groups(const struct input *input, const char *head, const char *prefix)
{
    struct regfast_client *client = open_client(input);
    struct regfast_group_list *list;
    if (client != nullptr && regfast_groups(client, &list, nullptr, 0) == 0) {
        for (size_t i = 0; i < list->count; i++) {
            print_word(head, prefix, list->groups[i]->name);
        }
        regfast_group_list_free(list);
    }
    regfast_close(client);
}

static void print_members(const struct input *input, const char *head, const char *prefix)
{
    struct regfast_client *client = input->group != nullptr ? open_client(input) : nullptr;
    struct regfast_member_list *list;
    if (client != nullptr && regfast_members(client, input->group, &list, nullptr, 0) == 0) {
        for (size_t i = 0; i < list->count; i++) {
            print_word(head, prefix, list->members[i]->id);
        }
        regfast_member_list_free(list);
    }
    regfast_close(client);
}

static void print_words(const char *const *words, const char *head, const char *prefix)
{
    for (size_t i = 0; words != nullptr && words[i] != nullptr; i++) {
        print_word(head, prefix, words[i]);
    }
}

/* Completes a placeholder such as "GROUP" or "FILE". `head` is printed before each candidate. */
static void print_kind(const struct input *input, const char *kind, const char *head,
                       const char *prefix)
{
    static const char *const checks[] = {"tcp", "none", nullptr};
    if (is_prefix("GROUP", kind)) {
        print_groups(input, head, prefix);
    } else if (is_prefix("ID", kind) && input->command != nullptr &&
               (input->command->scope & CLI_SCOPE_QUERY) != 0) {
        print_members(input, head, prefix);
    } else if (strcmp(kind, "FILE") == 0 || strcmp(kind, "PATH") == 0) {
        printf("\tfiles\n");
    } else if (strcmp(kind, "PLACEMENT") == 0) {
        for (int i = 0; i < RF_PLACEMENTS_COUNT; i++) {
            print_word(head, prefix, rf_placement_name((enum rf_placement)i));
        }
    } else if (strcmp(kind, "CHECK") == 0) {
        print_words(checks, head, prefix);
    } else if (strcmp(kind, "on|off") == 0) {
        print_words((const char *const[]){"on", "off", nullptr}, head, prefix);
    } else if (strcmp(kind, "COMMAND") == 0) {
        print_commands(input->program, prefix);
    } else if (strcmp(kind, "BENCHMARK") == 0) {
        print_words(rf_cli_benchmarks, head, prefix);
    }
}

static void print_values(const struct input *input, const struct rf_option *option,
                         const char *head, const char *prefix)
{
    print_words(option->choices, head, prefix);
    if (option->value_name != nullptr) {
        print_kind(input, option->value_name, head, prefix);
    }
}

/* The first words of "list | install KEY | use KEY". */
static void print_alternatives(const char *usage, const char *prefix)
{
    while (usage != nullptr) {
        int size = (int)strcspn(usage, " ");
        char word[WORD_SIZE];
        snprintf(word, sizeof(word), "%.*s", size, usage);
        print_word("", prefix, word);
        const char *bar = strstr(usage, " | ");
        usage = bar != nullptr ? bar + 3 : nullptr;
    }
}

/* Derives the kind of argument from the command's synopsis, such as "GROUP KEY...". */
static void print_arguments(const struct input *input, const char *prefix)
{
    const char *usage = input->command->arguments;
    if (strstr(usage, " -- PROGRAM") != nullptr) {
        print_kind(input, input->has_options_ended ? "FILE" : "", "", prefix);
        return;
    }
    if (strstr(usage, " | ") != nullptr) {
        if (input->arguments_count == 0) {
            print_alternatives(usage, prefix);
        }
        return;
    }
    for (int i = 0; i < input->arguments_count && *usage != '\0'; i++) {
        usage += strcspn(usage, " ");
        usage += strspn(usage, " ");
    }
    usage += strspn(usage, "[");
    char word[WORD_SIZE];
    snprintf(word, sizeof(word), "%.*s", (int)strcspn(usage, " ]"), usage);
    print_kind(input, word, "", prefix);
}

static void print_candidates(const struct input *input, const char *word)
{
    const char *value = nullptr;
    if (input->open_option != nullptr) {
        print_values(input, input->open_option, "", word);
    } else if (!input->has_options_ended && word[0] == '-' && strchr(word, '=') != nullptr) {
        const struct rf_option *option = rf_options_find(input->program->options, word, &value);
        char *head = RF_MUST(strndup(word, (size_t)(value - word)));
        if (option != nullptr) {
            print_values(input, option, head, value);
        }
        free(head);
    } else if (!input->has_options_ended && word[0] == '-') {
        print_options(input, word);
    } else if (!input->has_command) {
        print_commands(input->program, word);
    } else if (input->command != nullptr) {
        print_arguments(input, word);
    }
}

int rf_cli_complete(const struct cli_options *options)
{
    const char *variable = getenv(CLI_REGISTRIES_VARIABLE);
    struct input input = {
        .program = options->program,
        .connection = options->connection,
        .server = variable != nullptr && variable[0] != '\0' ? variable : CLI_SERVER_DEFAULT};
    for (int i = 1; i + 1 < options->arguments_count; i++) { /* the first argument is "--" */
        read_word(&input, options->arguments[i]);
    }
    print_candidates(&input, options->arguments[options->arguments_count - 1]);
    return CLI_OK;
}
