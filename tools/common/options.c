/* SPDX-License-Identifier: MIT */
#include "tools/common/options.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/value/address.h"
#include "core/value/entries.h"
#include "tools/common/suggest.h"
#include "tools/common/table.h"

enum {
    PRINT_WIDTH = 80,
    PRINT_INDENT = 8,         /* of the help text, which begins on a line of its own */
    HOST_PORT_SIZE_MAX = 300, /* the longest host, brackets, colon, port and some zeros */
    DISPLAY_NAME_SIZE = 64,
};

int rf_options_parse_number(const char *name, const char *text, uint64_t min, uint64_t max,
                            uint64_t *ret_number, struct rf_error *err)
{
    uint64_t number = 0;
    bool is_too_large = false;
    size_t digits = strspn(text, "0123456789");
    if (digits == 0 || text[digits] != '\0') {
        return rf_error_set(err, -EINVAL, "%s %s: not a number, allowed %" PRIu64 "..%" PRIu64,
                            name, RF_QUOTED(text), min, max);
    }
    for (const char *at = text; *at != '\0'; at++) {
        unsigned digit = (unsigned)(*at - '0');
        is_too_large = is_too_large || number > (UINT64_MAX - digit) / 10;
        number = number * 10 + digit;
    }
    if (is_too_large || number < min || number > max) {
        return rf_error_set(err, -EINVAL, "%s %s: allowed %" PRIu64 "..%" PRIu64, name,
                            RF_QUOTED(text), min, max);
    }
    *ret_number = number;
    return 0;
}

/* What stands where a port would: after the last colon, unless that is within brackets. */
static const char *port_of(const char *text)
{
    const char *bracket = strrchr(text, ']');
    const char *colon = strrchr(bracket != NULL ? bracket : text, ':');
    return colon != NULL ? colon + 1 : NULL;
}

/* `code` and `err` are what the parser said; a bad port is said with its range. */
static int refuse_address(const char *name, const char *text, uint16_t port_min, int code,
                          struct rf_error *err)
{
    const char *port = port_of(text);
    uint64_t number = 0;
    if (port != NULL &&
        rf_options_parse_number(name, port, port_min, UINT16_MAX, &number, NULL) < 0) {
        return rf_error_set(err, code, "port %s in %s: allowed %d..%d", RF_QUOTED(port), name,
                            port_min, UINT16_MAX);
    }
    return rf_error_prefix(err, code, "%s", name);
}

/* Whether the host has only digits and dots, and still is no IPv4 address. */
static bool is_mistyped_ipv4(const char *text)
{
    const size_t size = strcspn(text, ":");
    char host[HOST_PORT_SIZE_MAX];
    struct in_addr ip;
    (void)snprintf(host, sizeof(host), "%.*s", (int)size, text); /* it is cut */
    return strchr(host, '.') != NULL && strspn(text, "0123456789.") == size &&
           inet_aton(host, &ip) == 0;
}

/* Refuses usual mistakes. Most of them would pass as a host name, and fail only much later. */
static int check_form(const char *name, const char *text, struct rf_error *err)
{
    if (text[0] != '\0' && text[strspn(text, "0123456789")] == '\0') {
        return rf_error_set(err, -EINVAL, "%s %s: a port needs a colon before it, :%.8s", name,
                            RF_QUOTED(text), text);
    }
    if (strstr(text, "://") != NULL) {
        return rf_error_set(err, -EINVAL, "%s %s: expected HOST:PORT, not a URL", name,
                            RF_QUOTED(text));
    }
    if (text[0] == '-' || strcmp(text, "true") == 0 || strcmp(text, "false") == 0) {
        return rf_error_set(err, -EINVAL, "%s %s: this option is no flag, it needs HOST:PORT", name,
                            RF_QUOTED(text));
    }
    if (is_mistyped_ipv4(text)) {
        return rf_error_set(err, -EINVAL, "%s %s: expected an IPv4 address as in 10.0.0.1:80", name,
                            RF_QUOTED(text));
    }
    return 0;
}

/* Port 0 is allowed in an address to bind: any free one. */
static int check_address(const char *name, const char *text, uint16_t port_default, bool is_bind,
                         struct rf_error *err)
{
    struct rf_host_port host_port;
    int code = check_form(name, text, err);
    if (code < 0) {
        return code;
    }
    code = is_bind ? rf_host_port_parse_bind(text, port_default, &host_port, err)
                   : rf_host_port_parse(text, port_default, &host_port, err);
    return code == 0 ? 0 : refuse_address(name, text, is_bind ? 0 : 1, code, err);
}

static int check_host_ports(const char *name, const char *text, uint16_t port_default,
                            struct rf_error *err)
{
    struct rf_entries entries = rf_entries(text);
    const char *entry;
    size_t size;
    int code;
    while ((code = rf_entries_next(&entries, &entry, &size, err)) == 1) {
        char one[HOST_PORT_SIZE_MAX];
        if (size >= sizeof(one)) {
            return rf_error_set(err, -EINVAL, "%s: address of %zu bytes, allowed 1..%zu", name,
                                size, sizeof(one) - 1);
        }
        memcpy(one, entry, size);
        one[size] = '\0';
        code = check_address(name, one, port_default, false, err);
        if (code < 0) {
            return code;
        }
    }
    return code < 0 ? rf_error_prefix(err, code, "%s", name) : 0;
}

static int set_flag(const struct rf_option *option, const char *value, struct rf_error *err)
{
    if (strcmp(value, "true") == 0) {
        *option->flag = true;
    } else if (strcmp(value, "false") == 0) {
        *option->flag = false;
    } else {
        return rf_error_set(err, -EINVAL, "-%s=%s: allowed are true and false", option->name,
                            RF_QUOTED(value));
    }
    return 0;
}

static int set_number(const struct rf_option *option, const char *name, const char *value,
                      struct rf_error *err)
{
    uint64_t number = 0;
    int code = rf_options_parse_number(name, value, option->min, option->max, &number, err);
    if (code == 0 && option->number32 != NULL) {
        RF_ASSERT(option->max <= UINT32_MAX);
        *option->number32 = (uint32_t)number;
    } else if (code == 0) {
        *option->number = number;
    }
    return code;
}

static int set_choice(const struct rf_option *option, const char *value, struct rf_error *err)
{
    char allowed[RF_ERROR_TEXT_SIZE];
    size_t used = 0;
    for (size_t i = 0; option->choices[i] != NULL; i++) {
        if (strcmp(option->choices[i], value) == 0) {
            if (option->number32 != NULL) {
                *option->number32 = (uint32_t)i;
            } else {
                *option->text = value;
            }
            return 0;
        }
        used += (size_t)snprintf(allowed + used, sizeof(allowed) - used, "%s%s", i == 0 ? "" : ", ",
                                 option->choices[i]);
        RF_ASSERT(used < sizeof(allowed));
    }
    return rf_error_set(err, -EINVAL, "-%s %s: allowed are %s", option->name, RF_QUOTED(value),
                        allowed);
}

static int check_text(const struct rf_option *option, const char *value, struct rf_error *err)
{
    if (value[0] == '\0') {
        return rf_error_set(err, -EINVAL, "-%s '': empty, expected %s", option->name,
                            option->value_name);
    }
    if (!rf_text_is_clean(value)) {
        return rf_error_set(err, -EINVAL, "-%s %s: has control characters", option->name,
                            option->is_secret ? option->value_name : RF_QUOTED(value));
    }
    return 0;
}

static int add_to_list(const struct rf_option *option, const char *value, struct rf_error *err)
{
    int code = check_text(option, value, err);
    if (code == 0 && option->list->count == RF_OPTION_LIST_MAX) {
        code = rf_error_set(err, -EINVAL, "option -%s is given more than %d times", option->name,
                            RF_OPTION_LIST_MAX);
    }
    if (code == 0) {
        option->list->texts[option->list->count++] = value;
    }
    return code;
}

static bool means_default(const struct rf_option *option, const char *value)
{
    return option->may_be_empty &&
           value[option->type == RF_OPTION_HOST_PORTS ? strspn(value, ", ") : 0] == '\0';
}

static int set(const struct rf_option *option, const char *value, struct rf_error *err)
{
    char name[DISPLAY_NAME_SIZE];
    int code = 0;
    (void)snprintf(name, sizeof(name), "-%s", option->name); /* our own names are short */
    switch (option->type) {
    case RF_OPTION_FLAG:
        return set_flag(option, value, err);
    case RF_OPTION_NUMBER:
        return set_number(option, name, value, err);
    case RF_OPTION_CHOICE:
        return set_choice(option, value, err);
    case RF_OPTION_TEXT_LIST:
        return add_to_list(option, value, err);
    case RF_OPTION_TEXT:
        code = check_text(option, value, err);
        break;
    case RF_OPTION_HOST_PORT:
    case RF_OPTION_BIND:
        code =
            check_address(name, value, option->port_default, option->type == RF_OPTION_BIND, err);
        break;
    case RF_OPTION_HOST_PORTS:
        code = check_host_ports(name, value, option->port_default, err);
        break;
    }
    if (code == 0) {
        *option->text = value;
    }
    return code;
}

const struct rf_option *rf_options_find(const struct rf_options *options, const char *argument,
                                        const char **ret_value)
{
    const char *name = argument + (argument[1] == '-' ? 2 : 1);
    size_t size = strcspn(name, "=");
    *ret_value = name[size] == '=' ? name + size + 1 : NULL;
    for (size_t i = 0; i < options->count; i++) {
        const struct rf_option *option = &options->table[i];
        if (strlen(option->name) == size && memcmp(option->name, name, size) == 0) {
            return option;
        }
    }
    return NULL;
}

static void set_defaults(const struct rf_options *options)
{
    RF_ASSERT(options->count <= RF_OPTIONS_MAX);
    for (size_t i = 0; i < options->count; i++) {
        const struct rf_option *option = &options->table[i];
        if (option->default_value != NULL) {
            int code = set(option, option->default_value, NULL);
            RF_ASSERT(code == 0);
        }
    }
}

static int refuse_unknown(const struct rf_options *options, const char *argument,
                          struct rf_error *err)
{
    char wanted[DISPLAY_NAME_SIZE];
    const char *name = argument + (argument[1] == '-' ? 2 : 1);
    (void)snprintf(wanted, sizeof(wanted), "%.*s", (int)strcspn(name, "="), name); /* it is cut */
    const char *meant =
        rf_suggest(wanted, options->table, options->count, sizeof(options->table[0]));
    const char *quoted = RF_QUOTED(argument);
    return meant == NULL
               ? rf_error_set(err, -EINVAL, "unknown option %s", quoted)
               : rf_error_set(err, -EINVAL, "unknown option %s, perhaps -%s", quoted, meant);
}

int rf_options_set(const struct rf_option *option, const char *value, struct rf_error *err)
{
    if (means_default(option, value)) {
        *option->text = option->default_value;
        return 0;
    }
    int code = set(option, value, err);
    if (code == 0 && option->is_given != NULL) {
        *option->is_given = true;
    }
    return code;
}

int rf_options_parse_texts(const struct rf_options *options, int argc, char **argv,
                           const char *texts[RF_OPTIONS_MAX], struct rf_error *err)
{
    int kept = 0;
    bool has_ended = false;
    set_defaults(options);
    for (int i = 1; i < argc; i++) {
        if (has_ended || argv[i][0] != '-' || argv[i][1] == '\0') {
            argv[kept++] = argv[i];
            continue;
        }
        if (strcmp(argv[i], "--") == 0) {
            has_ended = true;
            continue;
        }
        const char *value;
        const struct rf_option *option = rf_options_find(options, argv[i], &value);
        if (option == NULL) {
            return refuse_unknown(options, argv[i], err);
        }
        if (value == NULL && option->type != RF_OPTION_FLAG) {
            if (++i == argc) {
                return rf_error_set(err, -EINVAL, "option -%s needs a value: %s", option->name,
                                    option->value_name);
            }
            value = argv[i];
        }
        value = value != NULL ? value : "true";
        int code = rf_options_set(option, value, err);
        if (code < 0) {
            return code;
        }
        texts[option - options->table] = value;
    }
    return kept;
}

int rf_options_parse(const struct rf_options *options, int argc, char **argv, uint64_t *ret_given,
                     struct rf_error *err)
{
    const char *texts[RF_OPTIONS_MAX] = {0};
    int kept = rf_options_parse_texts(options, argc, argv, texts, err);
    if (kept < 0) {
        return kept;
    }
    *ret_given = 0;
    for (size_t i = 0; i < options->count; i++) {
        if (texts[i] != NULL && !means_default(&options->table[i], texts[i])) {
            *ret_given |= UINT64_C(1) << i;
        }
    }
    return kept;
}

static bool is_in_scope(const struct rf_options *options, const char *name, uint32_t scope)
{
    for (size_t i = 0; i < options->count; i++) {
        const struct rf_option *option = &options->table[i];
        if (strcmp(option->name, name) == 0 &&
            (option->scope == 0 || (option->scope & scope) != 0)) {
            return true;
        }
    }
    return false;
}

const struct rf_option *rf_options_out_of_scope(const struct rf_options *options, uint64_t given,
                                                uint32_t scope)
{
    for (size_t i = 0; i < options->count; i++) {
        const struct rf_option *option = &options->table[i];
        if ((given >> i & 1) != 0 && !is_in_scope(options, option->name, scope)) {
            return option;
        }
    }
    return NULL;
}

void rf_options_print_text(const char *text, int indent, FILE *stream)
{
    (void)fprintf(stream, "%*s", indent, ""); /* the stream's error flag tells */
    rf_table_print_prose(text, PRINT_WIDTH - (size_t)indent, (size_t)indent, stream);
    (void)fputc('\n', stream);
}

static void print_option(const struct rf_option *option, FILE *stream)
{
    char text[1024];
    (void)fprintf(stream, "  -%s%s%s\n", option->name, option->value_name != NULL ? " " : "",
                  option->value_name != NULL ? option->value_name : "");
    if (option->default_value != NULL) {
        (void)snprintf(text, sizeof(text), "%s (default %s)", option->help, option->default_value);
    } else {
        (void)snprintf(text, sizeof(text), "%s", option->help);
    }
    rf_options_print_text(text, PRINT_INDENT, stream);
}

void rf_options_print(const struct rf_options *options, uint32_t scope, FILE *stream)
{
    for (size_t i = 0; i < options->count; i++) {
        const struct rf_option *option = &options->table[i];
        if (option->scope == 0 || (option->scope & scope) != 0) {
            print_option(option, stream);
        }
    }
}
