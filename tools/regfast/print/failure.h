/* SPDX-License-Identifier: MIT
 *
 * failure.h - error messages with a remedy for failed queries.
 */
#pragma once

#include "tools/regfast/program.h"

/*
 * Like rf_cli_fail, for a library call that returned `code` and `error`. `group` is the queried
 * group, or NULL. Adds a diagnosis where possible: which groups exist, that the address is a gossip
 * port, or that no registry is running.
 */
int rf_cli_fail_call(const struct cli_options *options, const char *group, int code,
                     const char *error);
