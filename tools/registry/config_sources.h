/* SPDX-License-Identifier: MIT
 *
 * config_sources.h - option values from the configuration file, the environment and the command
 * line.
 *
 * Each source overrides the one before it, option by option. All use the same table: -log-level is
 * "log-level = ..." in the file and REGFAST_LOG_LEVEL in the environment.
 */
#pragma once

#include "core/base/log.h"
#include "tools/common/options.h"

#define RF_CONFIG_SOURCES_PATH_DEFAULT "/etc/regfast/registry.conf"

/* Flags in rf_option.scope. */
constexpr int RF_CONFIG_SOURCES_NO_FILE = 1 << 28;
constexpr int RF_CONFIG_SOURCES_NO_VARIABLE = 1 << 29;
/* An empty variable is an error, because a missing secret must not turn protection off. */
constexpr int RF_CONFIG_SOURCES_SECURITY = 1 << 30;
constexpr int RF_CONFIG_SOURCES_COMMAND_ONLY =
    RF_CONFIG_SOURCES_NO_FILE | RF_CONFIG_SOURCES_NO_VARIABLE;

struct rf_config_sources {
    const struct rf_options *options;
    struct rf_options_given arguments;
    struct rf_options_given variables;
    struct rf_options_given settings; /* from the file */
    const char *path;                 /* of the file; NULL if none was read */
    struct rf_error doubt; /* a value of the file that looks like another one; code 0: none */
};

/*
 * Reads the file and the environment, and sets the options. The caller zeroes `sources`, then sets
 * `options` and `arguments`. If `path` is NULL, the file is REGFAST_CONFIG or else the default one,
 * which may be missing. The path "none" disables the file. Overridden values are validated too.
 *
 * Ownership: the option values point into `sources`. Call rf_config_sources_fini, also after an
 * error. Errors:    -EINVAL, naming the line or variable; -errno from reading the file; -ENOMEM.
 */
[[nodiscard]] int rf_config_sources_read(struct rf_config_sources *sources, const char *path,
                                         struct rf_error *err);
void rf_config_sources_fini(struct rf_config_sources *sources);

/* The effective value of table[index]: from a source, else the default, else "". */
const char *rf_config_sources_value(const struct rf_config_sources *sources, size_t index);

/* Prefixes `err` with the line or variable of each option that it mentions. Returns `code`. */
int rf_config_sources_locate(const struct rf_config_sources *sources, int code,
                             struct rf_error *err);

/* Prints "name = value  # source". `effective`, unless NULL, replaces an empty value. */
void rf_config_sources_print(const struct rf_config_sources *sources, size_t index,
                             const char *effective, FILE *stream);

/* Returns true and fills `hint` if a variable looks like a mistyped option. Unknown variables are
 * not an error, because clients and Kubernetes use the same prefix. */
bool rf_config_sources_find_typo(const struct rf_config_sources *sources, struct rf_error *hint);

/* Logs each option whose value comes from the environment. Values may be secret, and are left out.
 */
void rf_config_sources_log_variables(const struct rf_config_sources *sources,
                                     const struct rf_log *log);
