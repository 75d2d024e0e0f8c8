/* SPDX-License-Identifier: MIT
 *
 * api.h - the client of a registry's HTTP API, for what the binary protocol does not carry.
 */
#pragma once

#include "core/encoding/address.h"
#include "core/value/member.h"
#include "tools/regfast/program.h"

constexpr int CLI_ESCAPED_SIZE = 3 * RF_NAME_SIZE_MAX + 1;
constexpr int CLI_PATH_SIZE = 2 * CLI_ESCAPED_SIZE + 64;

/* One registry: its client port, or its admin socket. */
struct cli_api {
    const struct cli_options *options;
    const struct rf_credentials *credentials; /* NULL: the admin socket */
    struct rf_host_port address;
    char trusted_host[RF_HOST_SIZE_MAX + 1]; /* as in struct rf_registry */
    char name[RF_HOST_PORT_TEXT_SIZE];       /* for messages */
};

/*
 * Sends a request. `body` may be NULL. Returns the status 200 or 202, and sets *ret_result to an
 * object that the caller releases.
 * Errors: those that rf_cli_fail maps to exit codes, with the registry's message.
 */
[[nodiscard]] int rf_cli_api_call(const struct cli_api *api, const char *method, const char *path,
                                  const json_t *body, json_t **ret_result, struct rf_error *err);

/*
 * Calls `attempt` for the admin socket if `may_use_admin` and there is one. Otherwise calls it for
 * each registry of options->client, until one gives a result that another could not improve.
 * Returns the last result of `attempt`; an earlier refusal replaces "unavailable".
 */
typedef int cli_attempt(const struct cli_api *api, void *context, struct rf_error *err);
[[nodiscard]] int rf_cli_api_try(const struct cli_options *options, bool may_use_admin,
                                 cli_attempt *attempt, void *context, struct rf_error *err);

/*
 * Sends a request to the admin socket, or to the registries until one confirms it. *ret_result is
 * the last successful response or NULL, and the caller releases it. With a result and an error, the
 * write is stored but unconfirmed. Returns as rf_cli_api_call.
 */
[[nodiscard]] int rf_cli_api_send(const struct cli_options *options, const char *method,
                                  const char *path, const json_t *body, json_t **ret_result,
                                  struct rf_error *err);

/* Percent-encodes a group or id. Returns an exit code, after printing an error about `what`. */
int rf_cli_escape(const char *what, const char *name, char ret_text[CLI_ESCAPED_SIZE]);
