/* SPDX-License-Identifier: MIT */
#include "tools/registry/sources.h"

#include <ctype.h>
#include <errno.h>
#include <ini.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/common/suggest.h"

#define PREFIX "REGFAST_"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-_"

enum {
    NAME_SIZE = 64,
    PLACE_SIZE = 128,
    LINES_MAX = 10000, /* bounds the memory of lists */
    SOURCE_COLUMN = 44,
};

static const char *closest(const struct rf_options *options, const char *name)
{
    return rf_suggest(name, options->table, options->count, sizeof(options->table[0]));
}

static const struct rf_option *find(const struct rf_options *options, const char *name)
{
    for (size_t i = 0; i < options->count; i++) {
        if (strcmp(options->table[i].name, name) == 0) {
            return &options->table[i];
        }
    }
    return NULL;
}

/* ---- the file ---- */

struct reader {
    struct rf_sources *sources;
    FILE *file;
    int line;
    struct rf_error error; /* the first one ends the reading */
};

/* Gives inih a line without its comment and indentation. Otherwise inih would append an indented
 * line to the one before, cut a long one silently, and take "# text" for a part of the value. */
static char *next_line(char *text, int size, void *context)
{
    struct reader *reader = context;
    if (reader->error.code < 0 || feof(reader->file) || ferror(reader->file)) {
        return NULL;
    }
    reader->line++;
    int used = 0;
    bool is_comment = false;
    for (int next; (next = getc(reader->file)) != EOF && next != '\n';) {
        is_comment |=
            (next == '#' || next == ';') && (used == 0 || isblank((unsigned char)text[used - 1]));
        if (is_comment || (used == 0 && isspace(next))) {
            continue;
        }
        if (next == '\0' || reader->line > LINES_MAX) {
            (void)rf_error_set(&reader->error, -EINVAL, "expected plain text of at most %d lines",
                               LINES_MAX);
            return NULL;
        }
        if (used == size - 2) {
            (void)rf_error_set(&reader->error, -EINVAL,
                               "line of more than %d bytes; split a list of addresses into several "
                               "lines with the same name",
                               used);
            return NULL;
        }
        text[used++] = (char)next;
    }
    text[used] = '\0';
    if (text[0] == '[') {
        (void)rf_error_set(&reader->error, -EINVAL, "this file has no sections; remove the line");
    }
    return text;
}

static int refuse_name(const struct rf_options *options, const char *name, struct rf_error *err)
{
    if (name[0] == '\0' || name[0] == '-' || name[strspn(name, NAME_CHARACTERS)] != '\0') {
        /* The name is not shown: in "encrypt KEY==" it includes a secret. */
        return rf_error_set(
            err, -EINVAL,
            "expected NAME = VALUE; NAME is an option in lower case, without the leading dash");
    }
    const char *meant = closest(options, name);
    return meant != NULL
               ? rf_error_set(err, -EINVAL, "unknown option '%s', perhaps %s", name, meant)
               : rf_error_set(err, -EINVAL, "unknown option '%s'; -help-all lists all", name);
}

static int add_setting(struct reader *reader, const struct rf_option *option, const char *value)
{
    struct rf_sources *sources = reader->sources;
    struct rf_error *err = &reader->error;
    const ptrdiff_t index = option - sources->options->table;
    char *before = sources->settings[index];
    if ((option->scope & RF_SOURCES_NO_FILE) != 0) {
        return rf_error_set(err, -EINVAL, "%s cannot be set in a file; remove the line",
                            option->name);
    }
    if (before != NULL && option->type != RF_OPTION_HOST_PORTS) {
        return rf_error_set(err, -EINVAL, "%s is already set in line %d; remove one of the two",
                            option->name, sources->lines[index]);
    }
    if (value[0] == '"' || value[0] == '\'') {
        return rf_error_set(err, -EINVAL, "%s: write the value without quotes", option->name);
    }
    char *text;
    if ((before != NULL ? asprintf(&text, "%s,%s", before, value) : asprintf(&text, "%s", value)) <
        0) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    free(before);
    sources->settings[index] = text;
    sources->lines[index] = reader->line;
    return rf_options_set(option, text, err);
}

static int on_setting(void *context, const char *section, const char *name, const char *value)
{
    (void)section; /* next_line refuses them */
    struct reader *reader = context;
    const struct rf_options *options = reader->sources->options;
    const struct rf_option *option = find(options, name);
    reader->error.code = option != NULL ? add_setting(reader, option, value)
                                        : refuse_name(options, name, &reader->error);
    return 1; /* so inih reports only its own errors */
}

static int refuse_file(const char *path, int code, struct rf_error *err)
{
    return rf_error_set(err, code, "cannot read %s: %s; %s", path, rf_strerror(code),
                        code == -EACCES
                            ? "make it readable (chmod 644), and keep keys in -keyring-file"
                            : "name another file with -config");
}

static int read_file(struct rf_sources *sources, const char *path, bool may_be_missing,
                     struct rf_error *err)
{
    struct reader reader = {.sources = sources, .file = fopen(path, "re")};
    if (reader.file == NULL) {
        return errno == ENOENT && may_be_missing ? 0 : refuse_file(path, -errno, err);
    }
    sources->path = path;
    const int bad_line = ini_parse_stream(next_line, &reader, on_setting, &reader);
    const int code = ferror(reader.file) ? -errno : bad_line < 0 ? -ENOMEM : 0;
    (void)fclose(reader.file); /* nothing was written */
    if (code < 0) {
        return refuse_file(path, code, err);
    }
    if (bad_line > 0) {
        return rf_error_set(err, -EINVAL, "%s:%d: expected NAME = VALUE; a flag is NAME = true",
                            path, bad_line);
    }
    return reader.error.code < 0 ? rf_error_set(err, reader.error.code, "%s:%d: %s", path,
                                                reader.line, reader.error.text)
                                 : 0;
}

/* ---- the environment ---- */

static const char *variable_of(const char *option_name, char name[NAME_SIZE])
{
    (void)snprintf(name, NAME_SIZE, PREFIX "%s", option_name);
    for (char *at = name; *at != '\0'; at++) {
        *at = (char)(*at == '-' ? '_' : toupper((unsigned char)*at));
    }
    return name;
}

/* Templates often leave a variable empty, which counts as not set. */
static const char *get_variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static int read_variable(struct rf_sources *sources, size_t index, struct rf_error *err)
{
    const struct rf_option *option = &sources->options->table[index];
    char name[NAME_SIZE];
    const char *value = get_variable(variable_of(option->name, name));
    if (value == NULL || (option->scope & RF_SOURCES_NO_VARIABLE) != 0) {
        return 0;
    }
    sources->variables[index] = value;
    int code = rf_options_set(option, value, err);
    return code < 0 ? rf_error_prefix(err, code, "%s", name) : 0;
}

/* The option that `entry` of the environment misses narrowly, or NULL. */
static const char *option_meant(const struct rf_options *options, const char *entry)
{
    if (strncmp(entry, PREFIX, strlen(PREFIX)) != 0) {
        return NULL;
    }
    char whole[NAME_SIZE];
    (void)snprintf(whole, sizeof(whole), "%.*s", (int)strcspn(entry, "="), entry);
    if (strstr(whole, "_PORT") != NULL || strstr(whole, "_SERVICE_") != NULL) {
        return NULL; /* Kubernetes sets these for each service whose name begins with regfast */
    }
    char *name = whole + strlen(PREFIX);
    for (char *at = name; *at != '\0'; at++) {
        *at = (char)(*at == '_' ? '-' : tolower((unsigned char)*at));
    }
    return find(options, name) == NULL ? closest(options, name) : NULL;
}

bool rf_sources_find_typo(const struct rf_sources *sources, struct rf_error *hint)
{
    for (char **entry = environ; *entry != NULL; entry++) {
        const char *meant = option_meant(sources->options, *entry);
        if (meant != NULL) {
            char name[NAME_SIZE];
            (void)rf_error_set(hint, -EINVAL, "the variable %.*s is ignored, perhaps %s",
                               (int)strcspn(*entry, "="), *entry, variable_of(meant, name));
            return true;
        }
    }
    return false;
}

/* ---- all three ---- */

int rf_sources_read(struct rf_sources *sources, const char *path, struct rf_error *err)
{
    path = path != NULL ? path : get_variable(PREFIX "CONFIG");
    int code = 0;
    if (path == NULL) {
        code = read_file(sources, RF_SOURCES_PATH_DEFAULT, true, err);
    } else if (strcmp(path, "none") != 0) {
        code = read_file(sources, path, false, err);
    }
    for (size_t i = 0; code == 0 && i < sources->options->count; i++) {
        code = read_variable(sources, i, err);
        if (code == 0 && sources->arguments[i] != NULL) {
            code = rf_options_set(&sources->options->table[i], sources->arguments[i], err);
        }
    }
    return code;
}

void rf_sources_fini(struct rf_sources *sources)
{
    for (size_t i = 0; i < RF_OPTIONS_MAX; i++) {
        free(sources->settings[i]);
        sources->settings[i] = NULL;
    }
}

const char *rf_sources_value(const struct rf_sources *sources, size_t index)
{
    const struct rf_option *option = &sources->options->table[index];
    const char *const values[] = {sources->arguments[index], sources->variables[index],
                                  sources->settings[index], option->default_value};
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        if (values[i] != NULL) {
            return values[i];
        }
    }
    return option->type == RF_OPTION_FLAG ? "false" : "";
}

/* The variable or line whose value counts. NULL: the command line or the default counts. */
static const char *place_of(const struct rf_sources *sources, size_t index, char place[PLACE_SIZE])
{
    if (sources->arguments[index] != NULL) {
        return NULL;
    }
    if (sources->variables[index] != NULL) {
        return variable_of(sources->options->table[index].name, place);
    }
    if (sources->settings[index] == NULL) {
        return NULL;
    }
    (void)snprintf(place, PLACE_SIZE, "%s:%d", sources->path, sources->lines[index]);
    return place;
}

static bool names_option(const char *text, const char *name)
{
    for (const char *at = text; (at = strchr(at, '-')) != NULL; at++) {
        if ((at == text || at[-1] == ' ') && strspn(at + 1, NAME_CHARACTERS) == strlen(name) &&
            strncmp(at + 1, name, strlen(name)) == 0) {
            return true;
        }
    }
    return false;
}

int rf_sources_locate(const struct rf_sources *sources, int code, struct rf_error *err)
{
    for (size_t i = 0; err != NULL && i < sources->options->count; i++) {
        char place[PLACE_SIZE];
        if (names_option(err->text, sources->options->table[i].name) &&
            place_of(sources, i, place) != NULL) {
            (void)rf_error_prefix(err, code, "%s", place);
        }
    }
    return code;
}

void rf_sources_print(const struct rf_sources *sources, size_t index, const char *effective,
                      FILE *stream)
{
    const struct rf_option *option = &sources->options->table[index];
    const char *value = rf_sources_value(sources, index);
    if (value[0] == '\0' && effective != NULL) {
        value = effective;
    }
    char place[PLACE_SIZE];
    const char *source = place_of(sources, index, place);
    if (source == NULL) {
        source = sources->arguments[index] != NULL ? "command line" : "default";
    }
    int used = fprintf(stream, "%s%s = %s", value[0] == '\0' ? "#" : "", option->name,
                       option->is_secret && value[0] != '\0' ? "(secret)" : value);
    (void)fprintf(stream, "%*s # %s\n", used < SOURCE_COLUMN ? SOURCE_COLUMN - used : 0, "",
                  source);
}
