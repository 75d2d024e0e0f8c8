/* SPDX-License-Identifier: MIT */
#include "tools/common/options.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/duration.h"
#include "core/base/entries.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "tools/common/suggest.h"
#include "tools/common/table.h"

constexpr int PRINT_WIDTH = 80;
constexpr int PRINT_INDENT = 8;         /* of the help text below an option */
constexpr int HOST_PORT_SIZE_MAX = 300; /* longest host, brackets, colon and a zero-padded port */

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

/* The text after the last colon outside brackets, or NULL. */
static const char *port_of(const char *text)
{
    const char *bracket = strrchr(text, ']');
    const char *colon = strrchr(bracket != nullptr ? bracket : text, ':');
    return colon != nullptr ? colon + 1 : nullptr;
}

/* Adds the option's name to the address parser's error, or the allowed range for a bad port. */
static int refuse_address(const char *name, const char *text, uint16_t port_min, int code,
                          struct rf_error *err)
{
    const char *port = port_of(text);
    uint64_t number = 0;
    if (port != nullptr &&
        rf_options_parse_number(name, port, port_min, UINT16_MAX, &number, nullptr) < 0) {
        return rf_error_set(err, code, "port %s in %s: allowed %d..%d", RF_QUOTED(port), name,
                            port_min, UINT16_MAX);
    }
    return rf_error_prefix(err, code, "%s", name);
}

/* Whether the host consists of digits and dots but is not a valid IPv4 address. */
static bool is_mistyped_ipv4(const char *text)
{
    const size_t size = strcspn(text, ":");
    char host[HOST_PORT_SIZE_MAX];
    struct in_addr ip;
    snprintf(host, sizeof(host), "%.*s", (int)size, text);
    return strchr(host, '.') != nullptr && strspn(text, "0123456789.") == size &&
           inet_aton(host, &ip) == 0;
}

/* Rejects common mistakes that would otherwise pass as a host name and fail much later. */
static int check_form(const char *name, const char *text, struct rf_error *err)
{
    if (text[0] != '\0' && text[strspn(text, "0123456789")] == '\0') {
        return rf_error_set(err, -EINVAL, "%s %s: a port needs a colon before it, :%.8s", name,
                            RF_QUOTED(text), text);
    }
    if (strstr(text, "://") != nullptr) {
        return rf_error_set(err, -EINVAL, "%s %s: expected HOST:PORT, not a URL", name,
                            RF_QUOTED(text));
    }
    if (text[0] == '-' || strcmp(text, "true") == 0 || strcmp(text, "false") == 0) {
        return rf_error_set(err, -EINVAL, "%s %s: this option is not a flag, expected HOST:PORT",
                            name, RF_QUOTED(text));
    }
    if (is_mistyped_ipv4(text)) {
        return rf_error_set(err, -EINVAL, "%s %s: expected an IPv4 address as in 10.0.0.1:80", name,
                            RF_QUOTED(text));
    }
    return 0;
}

static int check_address(const char *name, const char *text, uint16_t port_default,
                         enum rf_option_type type, struct rf_error *err)
{
    struct rf_host_port host_port;
    int code = check_form(name, text, err);
    if (code < 0) {
        return code;
    }
    /* A single address may be a gossiping member's, which this program need not resolve. */
    const bool is_bind = type == RF_OPTION_BIND;
    code = is_bind ? rf_host_port_parse_bind(text, port_default, &host_port, err)
           : type == RF_OPTION_HOST_PORTS
               ? rf_host_port_parse_entry(text, port_default, &host_port, err)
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
        code = check_address(name, one, port_default, RF_OPTION_HOST_PORTS, err);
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
        return rf_error_set(err, -EINVAL, "-%s=%s: expected true or false", option->name,
                            RF_QUOTED(value));
    }
    return 0;
}

/* The exponent of 2 for a unit: none, B, or K, M, G or T followed by nothing, i, B or iB. Or -1. */
static int shift_of_unit(const char *unit)
{
    static const char prefixes[] = "KMGT";
    const char *prefix =
        unit[0] != '\0' ? strchr(prefixes, toupper((unsigned char)unit[0])) : nullptr;
    if (prefix != nullptr) {
        unit += unit[1] == 'i' ? 2 : 1;
    }
    if (unit[0] != '\0' && strcasecmp(unit, "B") != 0) {
        return -1;
    }
    return prefix == nullptr ? 0 : 10 * (int)(prefix - prefixes + 1);
}

static int parse_size(const struct rf_option *option, const char *name, const char *text,
                      uint64_t *ret_size, struct rf_error *err)
{
    const size_t digits = strspn(text, "0123456789");
    const int shift = shift_of_unit(text + digits);
    const uint64_t count = strtoull(text, nullptr, 10); /* saturates */
    if (digits == 0 || shift < 0 || count > option->max >> shift || count << shift < option->min) {
        return rf_error_set(err, -EINVAL,
                            "%s %s: expected a whole number with KiB, MiB or GiB, allowed %" PRIu64
                            "MiB..%" PRIu64 "GiB",
                            name, RF_QUOTED(text), option->min >> 20, option->max >> 30);
    }
    *ret_size = count << shift;
    return 0;
}

static int parse_duration_ms(const struct rf_option *option, const char *name, const char *text,
                             uint64_t *ret_ms, struct rf_error *err)
{
    uint64_t ns = 0;
    const int code = rf_duration_parse(text, &ns, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "%s %s", name, RF_QUOTED(text));
    }
    if (ns < option->min * RF_MS || ns > option->max * RF_MS) {
        return rf_error_set(err, -EINVAL, "%s %s: allowed %s..%s", name, RF_QUOTED(text),
                            RF_DURATION_TEXT(option->min * RF_MS),
                            RF_DURATION_TEXT(option->max * RF_MS));
    }
    if (ns % RF_MS != 0) {
        return rf_error_set(err, -EINVAL, "%s %s: must be a multiple of 1ms", name,
                            RF_QUOTED(text));
    }
    *ret_ms = ns / RF_MS;
    return 0;
}

static int set_number(const struct rf_option *option, const char *name, const char *value,
                      struct rf_error *err)
{
    uint64_t number = 0;
    int code = option->type == RF_OPTION_DURATION
                   ? parse_duration_ms(option, name, value, &number, err)
               : option->type == RF_OPTION_SIZE
                   ? parse_size(option, name, value, &number, err)
                   : rf_options_parse_number(name, value, option->min, option->max, &number, err);
    if (code == 0 && option->number32 != nullptr) {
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
    for (size_t i = 0; option->choices[i] != nullptr; i++) {
        if (strcmp(option->choices[i], value) == 0) {
            if (option->number32 != nullptr) {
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
    return rf_error_set(err, -EINVAL, "-%s %s: expected one of %s", option->name, RF_QUOTED(value),
                        allowed);
}

static int check_text(const struct rf_option *option, const char *value, struct rf_error *err)
{
    if (value[0] == '\0') {
        return rf_error_set(err, -EINVAL, "-%s '': empty, expected %s", option->name,
                            option->value_name);
    }
    if (!rf_text_is_clean(value)) {
        return rf_error_set(err, -EINVAL, "-%s %s: contains control characters", option->name,
                            RF_QUOTED(value));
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

const char *rf_option_display_name(const struct rf_option *option,
                                   char ret_name[RF_OPTION_NAME_SIZE])
{
    const bool is_nested = option->parent != nullptr;
    snprintf(ret_name, RF_OPTION_NAME_SIZE, "-%s%s%s", is_nested ? option->parent : "",
             is_nested ? " " : "", option->name);
    return ret_name;
}

static int set(const struct rf_option *option, const char *value, struct rf_error *err)
{
    char name[RF_OPTION_NAME_SIZE];
    int code = 0;
    rf_option_display_name(option, name);
    switch (option->type) {
    case RF_OPTION_FLAG:
        return set_flag(option, value, err);
    case RF_OPTION_NUMBER:
    case RF_OPTION_DURATION:
    case RF_OPTION_SIZE:
        return set_number(option, name, value, err);
    case RF_OPTION_CHOICE:
        return set_choice(option, value, err);
    case RF_OPTION_TEXT_LIST:
        return add_to_list(option, value, err);
    case RF_OPTION_NESTED:
        return rf_error_set(err, -EINVAL, "%s %s: expected NAME=VALUE", name, RF_QUOTED(value));
    case RF_OPTION_TEXT:
        code = check_text(option, value, err);
        break;
    case RF_OPTION_HOST_PORT:
    case RF_OPTION_BIND:
        code = check_address(name, value, option->port_default, option->type, err);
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

int rf_options_set(const struct rf_option *option, const char *value, struct rf_error *err)
{
    if (means_default(option, value)) {
        *option->text = option->default_value;
        return 0;
    }
    int code = set(option, value, err);
    if (code == 0 && option->is_given != nullptr) {
        *option->is_given = true;
    }
    return code;
}

/* ---- finding options ---- */

/* Whether `text` is "name" or "name=...". */
static bool has_name(const char *text, const char *name)
{
    return name != nullptr && strcspn(text, "=") == strlen(name) &&
           strncmp(text, name, strlen(name)) == 0;
}

static const char *without_dashes(const char *argument)
{
    return argument + (argument[1] == '-' ? 2 : 1);
}

const struct rf_option *rf_options_find(const struct rf_options *options, const char *argument,
                                        const char **ret_value)
{
    const char *name = without_dashes(argument);
    const char *equals = strchr(name, '=');
    *ret_value = equals != nullptr ? equals + 1 : nullptr;
    for (size_t i = 0; i < options->count; i++) {
        const struct rf_option *option = &options->table[i];
        if (option->parent == nullptr &&
            (has_name(name, option->name) || has_name(name, option->short_name))) {
            return option;
        }
    }
    return nullptr;
}

const struct rf_option *rf_options_suggest(const struct rf_options *options, const char *name)
{
    /* The names that Serf, Consul and etcd use. */
    static const struct {
        const char *theirs, *ours;
    } synonyms[] = {
        {"join", "-registries"},
        {"retry-join", "-registries"},
        {"initial-cluster", "-registries"},
        {"node", "-id"},
    };
    char wanted[RF_OPTION_NAME_SIZE];
    snprintf(wanted, sizeof(wanted), "%.*s", (int)strcspn(name, "="), name);
    for (size_t i = 0; i < RF_COUNTOF(synonyms); i++) {
        if (strcmp(wanted, synonyms[i].theirs) == 0) {
            return rf_options_find(options, synonyms[i].ours, &(const char *){nullptr});
        }
    }
    const char *similar =
        rf_suggest(wanted, options->table, options->count, sizeof(options->table[0]));
    for (size_t i = 0; i < options->count; i++) {
        if (options->table[i].name == similar) {
            return &options->table[i];
        }
    }
    return nullptr;
}

int rf_options_refuse_key(const char *source, struct rf_error *err)
{
    return rf_error_set(err, -EINVAL,
                        "%s is not supported, because it would expose the gossip key: write "
                        "[\"KEY\"] to a file with mode 0600, and use -keyring-file instead",
                        source);
}

/* `name` is the part of `argument` that should have named an option. */
static int refuse_unknown(const struct rf_options *options, const char *argument, const char *name,
                          struct rf_error *err)
{
    if (has_name(name, "encrypt")) {
        return rf_options_refuse_key("-encrypt", err);
    }
    const struct rf_option *similar = rf_options_suggest(options, name);
    char text[RF_OPTION_NAME_SIZE];
    return similar == nullptr
               ? rf_error_set(err, -EINVAL, "unknown option %s", RF_QUOTED(argument))
               : rf_error_set(err, -EINVAL, "unknown option %s, perhaps %s%s", RF_QUOTED(argument),
                              rf_option_display_name(similar, text),
                              similar->parent != nullptr ? "=VALUE" : "");
}

/* ---- recording what was given ---- */

void rf_options_given_fini(struct rf_options_given *given)
{
    for (size_t i = 0; i < given->count; i++) {
        free(given->values[i].text);
    }
    free(given->values);
    *given = (struct rf_options_given){};
}

static int refuse_repeated(const struct rf_option *option, int line, struct rf_error *err)
{
    char name[RF_OPTION_NAME_SIZE];
    rf_option_display_name(option, name);
    return line != 0
               ? rf_error_set(err, -EINVAL, "%s is already set in line %d; remove one of the two",
                              name + 1, line)
               : rf_error_set(err, -EINVAL, "option %s is given twice; remove one of the two",
                              name);
}

static int assign(const struct rf_options *options, const struct rf_option *option,
                  const char *value, struct rf_options_given *given, struct rf_error *err)
{
    if (given->values == nullptr) {
        given->values = rf_alloc(options->count * sizeof(given->values[0]));
        given->count = options->count;
    }
    struct rf_option_value *slot = &given->values[option - options->table];
    const bool is_text_list = option->type == RF_OPTION_TEXT_LIST;
    const bool appends =
        slot->text != nullptr && (option->type == RF_OPTION_HOST_PORTS || option->is_repeatable);
    if (slot->text != nullptr && !appends && !is_text_list) {
        return refuse_repeated(option, slot->line, err);
    }
    char *text = rf_asprintf("%s%s%s", appends ? slot->text : "", appends ? "," : "", value);
    const int code = rf_options_set(option, is_text_list ? value : text, err);
    if (code < 0) {
        free(text);
        return code;
    }
    free(slot->text);
    *slot = (struct rf_option_value){text, given->line};
    return 0;
}

static int assign_nested(const struct rf_options *options, const struct rf_option *parent,
                         const char *pair, struct rf_options_given *given, struct rf_error *err)
{
    const char *equals = strchr(pair, '=');
    if (equals == nullptr) {
        return rf_options_set(parent, pair, err); /* fails with the expected syntax */
    }
    for (size_t i = 0; i < options->count; i++) {
        const struct rf_option *option = &options->table[i];
        if (option->parent != nullptr && strcmp(option->parent, parent->name) == 0 &&
            has_name(pair, option->name)) {
            return assign(options, option, equals + 1, given, err);
        }
    }
    return rf_error_prefix(err, refuse_unknown(options, pair, pair, err), "-%s", parent->name);
}

int rf_options_assign(const struct rf_options *options, const struct rf_option *option,
                      const char *value, struct rf_options_given *given, struct rf_error *err)
{
    if (option->type != RF_OPTION_NESTED) {
        return assign(options, option, value, given, err);
    }
    struct rf_entries entries = rf_entries(value);
    const char *entry;
    size_t size;
    int code;
    while ((code = rf_entries_next(&entries, &entry, &size, err)) == 1) {
        char *pair = RF_MUST(strndup(entry, size));
        code = assign_nested(options, option, pair, given, err);
        free(pair);
        if (code < 0) {
            return code;
        }
    }
    return code < 0 ? rf_error_prefix(err, code, "-%s", option->name) : 0;
}

/* ---- the command line ---- */

static void set_defaults(const struct rf_options *options)
{
    for (size_t i = 0; i < options->count; i++) {
        const struct rf_option *option = &options->table[i];
        if (option->default_value != nullptr) {
            int code = set(option, option->default_value, nullptr);
            RF_ASSERT(code == 0);
        }
    }
}

bool rf_option_is_implied(const struct rf_option *option, const char *next_argument)
{
    return option->implied_value != nullptr && !isdigit((unsigned char)next_argument[0]);
}

int rf_options_parse(const struct rf_options *options, int argc, char **argv,
                     struct rf_options_given *given, struct rf_error *err)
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
        if (option == nullptr) {
            return refuse_unknown(options, argv[i], without_dashes(argv[i]), err);
        }
        if (value == nullptr && rf_option_is_implied(option, i + 1 < argc ? argv[i + 1] : "")) {
            value = option->implied_value;
        }
        if (value == nullptr && option->type != RF_OPTION_FLAG) {
            if (++i == argc) {
                return rf_error_set(err, -EINVAL, "option -%s needs a value: %s", option->name,
                                    option->value_name);
            }
            value = argv[i];
        }
        int code =
            rf_options_assign(options, option, value != nullptr ? value : "true", given, err);
        if (code < 0) {
            return code;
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

const struct rf_option *rf_options_out_of_scope(const struct rf_options *options,
                                                const struct rf_options_given *given,
                                                uint32_t scope)
{
    for (size_t i = 0; i < options->count; i++) {
        const struct rf_option *option = &options->table[i];
        const char *text = rf_options_given_text(given, i);
        if (text != nullptr && !means_default(option, text) &&
            !is_in_scope(options, option->name, scope)) {
            return option;
        }
    }
    return nullptr;
}

/* ---- help ---- */

void rf_options_print_text(const char *text, int indent, FILE *stream)
{
    fprintf(stream, "%*s", indent, ""); /* the caller checks ferror */
    rf_table_print_prose(text, PRINT_WIDTH - (size_t)indent, (size_t)indent, stream);
    fputc('\n', stream);
}

static void print_option(const struct rf_option *option, FILE *stream)
{
    char text[1024];
    if (option->parent != nullptr) {
        fprintf(stream, "  %s=%s\n", option->name, option->value_name);
    } else {
        const bool has_short = option->short_name != nullptr;
        const bool has_value = option->value_name != nullptr;
        fprintf(stream, "  -%s%s%s%s%s\n", option->name, has_short ? ", -" : "",
                has_short ? option->short_name : "", has_value ? " " : "",
                has_value ? option->value_name : "");
    }
    if (option->default_value != nullptr) {
        snprintf(text, sizeof(text), "%s Default: %s.", option->help, option->default_value);
    } else {
        snprintf(text, sizeof(text), "%s", option->help);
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
