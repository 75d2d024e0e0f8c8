/* SPDX-License-Identifier: MIT
 *
 * keyring_api.h - the keyring operations of the admin API.
 */
#pragma once

#include "tools/regfast/program.h"

/*
 * Runs an operation of the admin API; `key` may be NULL. Returns CLI_OK if it succeeded on all
 * nodes, or another exit code after printing why. In both cases the caller releases *ret_result,
 * which is NULL if the registry sent none.
 */
int rf_cli_keyring_ask(const struct cli_options *options, const char *operation, const char *key,
                       json_t **ret_result);
