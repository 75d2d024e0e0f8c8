/* SPDX-License-Identifier: MIT
 *
 * sources.h - where the values of options come from: a file, the environment, the command line.
 *
 * Each of the three overrides the one before. All use the same table of options: -log-level is
 * "log-level = ..." in the file, and REGFAST_LOG_LEVEL in the environment.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCES_H
#define RF_TOOLS_REGISTRY_SOURCES_H

#include "tools/common/options.h"

#define RF_SOURCES_PATH_DEFAULT "/etc/regfast/registry.conf"

/* Bits in the scope of an option. */
enum {
    RF_SOURCES_NO_FILE = 1 << 28,
    RF_SOURCES_NO_VARIABLE = 1 << 29,
    RF_SOURCES_COMMAND_ONLY = RF_SOURCES_NO_FILE | RF_SOURCES_NO_VARIABLE,
};

/* The arrays have an entry for each option; NULL: that source does not set it. */
struct rf_sources {
    const struct rf_options *options;
    const char *arguments[RF_OPTIONS_MAX]; /* as rf_options_parse_texts gives them */
    const char *variables[RF_OPTIONS_MAX];
    char *settings[RF_OPTIONS_MAX]; /* of the file; owned */
    int lines[RF_OPTIONS_MAX];
    const char *path; /* of the file; NULL: there is none */
};

/*
 * Reads the file and the environment, and sets the options. The caller has zeroed `sources`, and
 * has set `options` and `arguments`. `path` NULL: the file that REGFAST_CONFIG names, otherwise the
 * default one, which may be missing. "none" is no file. A value is checked even if another source
 * overrides it.
 *
 * Ownership: the options borrow from `sources`. End it with rf_sources_fini, also after an error.
 * Errors:    -EINVAL, the text names the line or the variable; -errno of the file; -ENOMEM.
 */
RF_NODISCARD int rf_sources_read(struct rf_sources *sources, const char *path,
                                 struct rf_error *err);
void rf_sources_fini(struct rf_sources *sources);

/* The value that counts for an option, or its default, or "". */
const char *rf_sources_value(const struct rf_sources *sources, size_t index);

/* For each option that `err` names as "-name", puts its line or variable in front. Returns `code`.
 */
int rf_sources_locate(const struct rf_sources *sources, int code, struct rf_error *err);

/* Prints "name = value  # source". `effective` stands for a value that is ""; it may be NULL. */
void rf_sources_print(const struct rf_sources *sources, size_t index, const char *effective,
                      FILE *stream);

/* Whether a variable looks like a mistyped option; `hint` names the first one then. Unknown
 * variables are no error: clients and Kubernetes use the prefix, too. */
bool rf_sources_find_typo(const struct rf_sources *sources, struct rf_error *hint);

#endif
