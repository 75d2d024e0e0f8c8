/* SPDX-License-Identifier: MIT
 *
 * options.h - the options of regfast.
 */
#pragma once

#include "tools/common/options.h"
#include "tools/regfast/program.h"

/* Bits of rf_option.scope. */
constexpr int CLI_SCOPE_QUERY = 1; /* the command gets a client connection */
constexpr int CLI_SCOPE_REGISTER = 2;
constexpr int CLI_SCOPE_ADMIN = 4;
constexpr int CLI_SCOPE_FORCE_LEAVE = 8;
constexpr int CLI_SCOPE_KEYRING = 16;
constexpr int CLI_SCOPE_WHAT_IF = 32;
constexpr int CLI_SCOPE_DOCTOR = 64;
constexpr int CLI_SCOPE_OWNERS = 128;
constexpr int CLI_SCOPE_FILTER = 256; /* lists of members and groups */
constexpr int CLI_SCOPE_EXPLAIN = 512;
constexpr int CLI_SCOPE_COMMON = 1024; /* not a command: options shown in the general help */
constexpr int CLI_SCOPE_RUN = 2048;
constexpr int CLI_SCOPE_MATCH = 8192;
constexpr int CLI_SCOPE_IMPORT = 16384;
constexpr int CLI_SCOPE_SECURE = 32768;
constexpr int CLI_SCOPE_DRAIN = 1 << 20;
constexpr int CLI_SCOPE_HISTORY = 1 << 21;
constexpr int CLI_SCOPE_WATCH = 1 << 22;
constexpr int CLI_SCOPE_MARK = 1 << 23;

extern const struct rf_options rf_cli_options;
extern struct cli_options rf_cli_values;
