/* SPDX-License-Identifier: MIT */
#include "tools/registry/config_sources.h"

#include <ctype.h>
#include <errno.h>
#include <ini.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/os/text_file.h"

#define PREFIX "REGFAST_"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-_"

constexpr int ORIGIN_SIZE = 128;
constexpr int LINES_MAX = 10000;     /* bounds the memory of lists */
constexpr int LINE_SIZE_MAX = 65536; /* with its comment */
constexpr int SOURCE_COLUMN = 44;

static const struct rf_option *find(const struct rf_options *options, const char *name)
{
    for (size_t i = 0; i < options->count; i++) {
        if (options->table[i].parent == nullptr && strcmp(options->table[i].name, name) == 0) {
            return &options->table[i];
        }
    }
    return nullptr;
}

/* No shell reads a line of the file, or of Docker's --env-file, so quotes and spaces would stay. */
static int check_plain(const struct rf_option *option, const char *name, const char *value,
                       struct rf_error *err)
{
    uint32_t first = 0;
    (void)rf_text_character(value, &first);
    if (first == '"' || first == '\'' || (first >= U'‘' && first <= U'„')) {
        return rf_error_set(err, -EINVAL, "%s: write the value without quotes", name);
    }
    /* The entries of a list are trimmed, and other types have stricter checks. */
    if (option->type == RF_OPTION_TEXT && strchr(option->value_name, ',') == nullptr &&
        rf_text_is_padded(value)) {
        return rf_error_set(
            err, -EINVAL, "%s: %s begins or ends with a space or an invisible character; remove it",
            name, RF_QUOTED(value));
    }
    return 0;
}

/* ---- the file ---- */

struct reader {
    struct rf_config_sources *sources;
    struct rf_lines lines;
    struct rf_error error; /* reading stops at the first error */
};

/* The part of a line before its comment, without indentation. */
static struct rf_slice setting_of(const char *line)
{
    line += strspn(line, " \t\f\v");
    size_t size = 0;
    while (line[size] != '\0' && (strchr("#;", line[size]) == nullptr ||
                                  (size > 0 && !isblank((unsigned char)line[size - 1])))) {
        size++;
    }
    return rf_slice(line, size);
}

/* Passes inih a line without its comment and indentation. inih would otherwise join an indented
 * line to the previous one, truncate a long line silently, and keep "# text" in the value. */
static char *next_line(char *text, int size, void *context)
{
    struct reader *reader = context;
    struct rf_error *err = &reader->error;
    const int code = err->code < 0 ? 0 : rf_lines_next(&reader->lines, err);
    if (code <= 0 && code != RF_ELIMIT) { /* the remedy for a long line is below */
        return nullptr;
    }
    const struct rf_slice setting = setting_of(reader->lines.text);
    if (reader->lines.number > LINES_MAX) {
        (void)rf_error_set(err, -EINVAL, "expected at most %d lines", LINES_MAX);
    } else if (setting.size > (size_t)size - 2) {
        (void)rf_error_set(err, -EINVAL,
                           "line of more than %d bytes; split a list of addresses into several "
                           "lines with the same name",
                           size - 2);
    } else if (setting.data[0] == '[') {
        (void)rf_error_set(err, -EINVAL, "this file has no sections; remove the line");
    }
    *(char *)mempcpy(text, setting.data, err->code < 0 ? 0 : setting.size) = '\0';
    return text;
}

static int refuse_name(const struct rf_options *options, const char *name, struct rf_error *err)
{
    if (rf_text_is_padded(name)) {
        return rf_error_set(err, -EINVAL,
                            "the name is next to a no-break space or another invisible character; "
                            "type the line again");
    }
    if (name[0] == '\0' || name[0] == '-' || name[strspn(name, NAME_CHARACTERS)] != '\0') {
        /* The name is not shown: in "encrypt KEY==" it includes a secret. */
        return rf_error_set(
            err, -EINVAL,
            "expected NAME = VALUE; NAME is an option in lower case, without the leading dash");
    }
    if (strcmp(name, "encrypt") == 0) {
        return rf_options_refuse_key(name, err);
    }
    const struct rf_option *similar = rf_options_suggest(options, name);
    if (similar == nullptr) {
        return rf_error_set(err, -EINVAL, "unknown option '%s'; -help-all lists all", name);
    }
    return similar->parent != nullptr
               ? rf_error_set(err, -EINVAL, "unknown option '%s', perhaps %s = %s=VALUE", name,
                              similar->parent, similar->name)
               : rf_error_set(err, -EINVAL, "unknown option '%s', perhaps %s", name, similar->name);
}

static int add_setting(struct reader *reader, const struct rf_option *option, const char *value)
{
    struct rf_config_sources *sources = reader->sources;
    struct rf_error *err = &reader->error;
    if ((option->scope & RF_CONFIG_SOURCES_NO_FILE) != 0) {
        return rf_error_set(err, -EINVAL, "%s cannot be set in a file; remove the line",
                            option->name);
    }
    sources->settings.line = (int)reader->lines.number;
    struct rf_error doubt;
    const int code = check_plain(option, option->name, value, &doubt);
    if (value[0] == '"' || value[0] == '\'') {
        return rf_error_set(err, code, "%s", doubt.text);
    }
    if (code < 0) { /* only a warning, because a stored file must keep its meaning */
        (void)rf_error_set(&sources->doubt, code, "%s:%zu: %s", sources->path, reader->lines.number,
                           doubt.text);
    }
    return rf_options_assign(sources->options, option, value, &sources->settings, err);
}

static int on_setting(void *context, const char *section, const char *name, const char *value)
{
    (void)section; /* next_line rejects sections */
    struct reader *reader = context;
    const struct rf_options *options = reader->sources->options;
    const struct rf_option *option = find(options, name);
    reader->error.code = option != nullptr ? add_setting(reader, option, value)
                                           : refuse_name(options, name, &reader->error);
    return 1; /* inih reports only its own syntax errors */
}

static int refuse_file(const char *path, int code, struct rf_error *err)
{
    return rf_error_set(err, code, "cannot read %s: %s; %s", path, rf_strerror(code),
                        code == -EACCES ? "make it readable (chmod 644)"
                                        : "select another file with -config");
}

static int read_file(struct rf_config_sources *sources, const char *path, bool may_be_missing,
                     struct rf_error *err)
{
    FILE *file = fopen(path, "re");
    if (file == nullptr) {
        return errno == ENOENT && may_be_missing ? 0 : refuse_file(path, -errno, err);
    }
    char line[LINE_SIZE_MAX + RF_LINE_EXTRA_SIZE];
    struct reader reader = {sources, {.file = file, .text = line, .size_max = LINE_SIZE_MAX}, {}};
    sources->path = path;
    const int bad_line = ini_parse_stream(next_line, &reader, on_setting, &reader);
    const int code = ferror(file) ? reader.error.code : bad_line < 0 ? -ENOMEM : 0;
    (void)fclose(file); /* nothing was written */
    if (code < 0) {
        return refuse_file(path, code, err);
    }
    if (bad_line > 0) {
        return rf_error_set(err, -EINVAL, "%s:%d: expected NAME = VALUE; a flag is NAME = true",
                            path, bad_line);
    }
    return reader.error.code < 0 ? rf_error_set(err, reader.error.code, "%s:%zu: %s", path,
                                                reader.lines.number, reader.error.text)
                                 : 0;
}

/* ---- the environment ---- */

static const char *variable_of(const struct rf_option *option, char name[RF_OPTION_NAME_SIZE])
{
    snprintf(name, RF_OPTION_NAME_SIZE, PREFIX "%s",
             option->parent != nullptr ? option->parent : option->name);
    for (char *at = name; *at != '\0'; at++) {
        *at = (char)(*at == '-' ? '_' : toupper((unsigned char)*at));
    }
    return name;
}

/* Templates often leave a variable empty, which counts as not set. */
static const char *get_variable(const char *name)
{
    const char *value = getenv(name);
    return value != nullptr && value[0] != '\0' ? value : nullptr;
}

static int read_variable(struct rf_config_sources *sources, size_t index, struct rf_error *err)
{
    const struct rf_option *option = &sources->options->table[index];
    char name[RF_OPTION_NAME_SIZE];
    const char *value = get_variable(variable_of(option, name));
    if (value == nullptr && getenv(name) != nullptr &&
        (option->scope & RF_CONFIG_SOURCES_SECURITY) != 0) {
        return rf_error_set(err, -EINVAL, "%s is set but empty: give it a value, or unset it",
                            name);
    }
    if (value == nullptr || option->parent != nullptr ||
        (option->scope & RF_CONFIG_SOURCES_NO_VARIABLE) != 0) {
        return 0;
    }
    int code = check_plain(option, name, value, err);
    if (code < 0) {
        return code;
    }
    code = rf_options_assign(sources->options, option, value, &sources->variables, err);
    return code < 0 ? rf_error_prefix(err, code, "%s", name) : 0;
}

/* The option of which the environment entry looks like a misspelling, or NULL. */
static const struct rf_option *misspelled_option(const struct rf_options *options,
                                                 const char *entry)
{
    if (strncmp(entry, PREFIX, strlen(PREFIX)) != 0) {
        return nullptr;
    }
    char variable[RF_OPTION_NAME_SIZE];
    snprintf(variable, sizeof(variable), "%.*s", (int)strcspn(entry, "="), entry);
    if (strstr(variable, "_PORT") != nullptr || strstr(variable, "_SERVICE_") != nullptr) {
        return nullptr; /* Kubernetes sets these for each service whose name begins with regfast */
    }
    if (strcmp(variable, PREFIX "TOKEN_FILE") == 0 || strcmp(variable, PREFIX "CA") == 0) {
        return nullptr; /* for the clients in the same shell */
    }
    char *name = variable + strlen(PREFIX);
    for (char *at = name; *at != '\0'; at++) {
        *at = (char)(*at == '_' ? '-' : tolower((unsigned char)*at));
    }
    return find(options, name) == nullptr ? rf_options_suggest(options, name) : nullptr;
}

bool rf_config_sources_find_typo(const struct rf_config_sources *sources, struct rf_error *hint)
{
    for (char **entry = environ; *entry != nullptr; entry++) {
        const struct rf_option *option = misspelled_option(sources->options, *entry);
        if (option != nullptr) {
            char name[RF_OPTION_NAME_SIZE];
            (void)rf_error_set(hint, -EINVAL, "the variable %.*s is ignored, perhaps %s",
                               (int)strcspn(*entry, "="), *entry, variable_of(option, name));
            return true;
        }
    }
    return false;
}

/* ---- all three ---- */

int rf_config_sources_read(struct rf_config_sources *sources, const char *path,
                           struct rf_error *err)
{
    if (getenv(RF_KEY_VARIABLE) != nullptr) {
        return rf_options_refuse_key(RF_KEY_VARIABLE, err);
    }
    path = path != nullptr ? path : get_variable(PREFIX "CONFIG");
    int code = 0;
    if (path == nullptr) {
        code = read_file(sources, RF_CONFIG_SOURCES_PATH_DEFAULT, true, err);
    } else if (strcmp(path, "none") != 0) {
        code = read_file(sources, path, false, err);
    }
    for (size_t i = 0; code == 0 && i < sources->options->count; i++) {
        code = read_variable(sources, i, err);
    }
    for (size_t i = 0; code == 0 && i < sources->options->count; i++) {
        const char *argument = rf_options_given_text(&sources->arguments, i);
        if (argument != nullptr) {
            code = rf_options_set(&sources->options->table[i], argument, err);
        }
    }
    return code;
}

void rf_config_sources_fini(struct rf_config_sources *sources)
{
    rf_options_given_fini(&sources->arguments);
    rf_options_given_fini(&sources->variables);
    rf_options_given_fini(&sources->settings);
}

const char *rf_config_sources_value(const struct rf_config_sources *sources, size_t index)
{
    const struct rf_option *option = &sources->options->table[index];
    const char *const values[] = {rf_options_given_text(&sources->arguments, index),
                                  rf_options_given_text(&sources->variables, index),
                                  rf_options_given_text(&sources->settings, index),
                                  option->default_value};
    for (size_t i = 0; i < RF_COUNTOF(values); i++) {
        if (values[i] != nullptr) {
            return values[i];
        }
    }
    return option->type == RF_OPTION_FLAG ? "false" : "";
}

/* The variable or line that gives the effective value; NULL for the command line and defaults. */
static const char *origin_of(const struct rf_config_sources *sources, size_t index,
                             char origin[ORIGIN_SIZE])
{
    if (rf_options_given_text(&sources->arguments, index) != nullptr) {
        return nullptr;
    }
    if (rf_options_given_text(&sources->variables, index) != nullptr) {
        return variable_of(&sources->options->table[index], origin);
    }
    if (rf_options_given_text(&sources->settings, index) == nullptr) {
        return nullptr;
    }
    snprintf(origin, ORIGIN_SIZE, "%s:%d", sources->path, sources->settings.values[index].line);
    return origin;
}

/* Whether `text` contains "-name" as a word, or "name" for a nested option. */
static bool mentions(const char *text, const struct rf_option *option)
{
    char word[RF_OPTION_NAME_SIZE];
    snprintf(word, sizeof(word), "%s%s", option->parent != nullptr ? "" : "-", option->name);
    for (const char *at = text; (at = strstr(at, word)) != nullptr; at++) {
        if ((at == text || at[-1] == ' ') && strspn(at, NAME_CHARACTERS) == strlen(word)) {
            return true;
        }
    }
    return false;
}

int rf_config_sources_locate(const struct rf_config_sources *sources, int code,
                             struct rf_error *err)
{
    for (size_t i = 0; err != nullptr && i < sources->options->count; i++) {
        char origin[ORIGIN_SIZE];
        if (mentions(err->text, &sources->options->table[i]) &&
            origin_of(sources, i, origin) != nullptr) {
            (void)rf_error_prefix(err, code, "%s", origin);
        }
    }
    return code;
}

void rf_config_sources_print(const struct rf_config_sources *sources, size_t index,
                             const char *effective, FILE *stream)
{
    const struct rf_option *option = &sources->options->table[index];
    const char *value = rf_config_sources_value(sources, index);
    if (value[0] == '\0' && effective != nullptr) {
        value = effective;
    }
    char origin[ORIGIN_SIZE];
    const char *source = origin_of(sources, index, origin);
    if (source == nullptr) {
        source = rf_options_given_text(&sources->arguments, index) != nullptr ? "command line"
                                                                              : "default";
    }
    const int used =
        option->parent != nullptr
            ? fprintf(stream, "%s = %s=%s", option->parent, option->name, value)
            : fprintf(stream, "%s%s = %s", value[0] == '\0' ? "#" : "", option->name, value);
    fprintf(stream, "%*s # %s\n", used < SOURCE_COLUMN ? SOURCE_COLUMN - used : 0, "", source);
}

void rf_config_sources_log_variables(const struct rf_config_sources *sources,
                                     const struct rf_log *log)
{
    for (size_t i = 0; i < sources->options->count; i++) {
        if (rf_options_given_text(&sources->variables, i) != nullptr &&
            rf_options_given_text(&sources->arguments, i) == nullptr) {
            const struct rf_option *option = &sources->options->table[i];
            char name[RF_OPTION_NAME_SIZE];
            rf_log(log, RF_LOG_INFO, "configured option=%s variable=%s", option->name,
                   variable_of(option, name));
        }
    }
}
