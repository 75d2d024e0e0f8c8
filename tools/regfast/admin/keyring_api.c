/* SPDX-License-Identifier: MIT */
#include "tools/regfast/admin/keyring_api.h"

#include <errno.h>
#include <string.h>

static void print_messages(const json_t *result)
{
    size_t i;
    json_t *node;
    json_array_foreach(json_object_get(result, "nodes"), i, node)
    {
        const char *state = rf_cli_field(node, "state", "?");
        const char *message = rf_cli_field(node, "message", "?");
        if (strcmp(state, "done") != 0 || message[0] != '\0') {
            (void)rf_cli_fail(-EIO, "node '%s': %s%s%s", rf_cli_field(node, "name", "?"), state,
                              message[0] != '\0' ? ": " : "", message);
        }
    }
}

int rf_cli_keyring_ask(const struct cli_options *options, const char *operation, const char *key,
                       json_t **ret_result)
{
    char path[sizeof("/v1/admin/keyring/install")];
    snprintf(path, sizeof(path), "/v1/admin/keyring/%s", operation);
    json_t *request =
        json_pack("{s:I, s:b}", "relay", (json_int_t)options->relay, "force", options->force);
    if (key != nullptr) {
        (void)json_object_set_new(request, "key", rf_cli_json_name(key));
    }
    *ret_result = nullptr;
    const int status = rf_cli_admin_post(options, path, request, ret_result);
    if (status != CLI_OK) {
        return status;
    }
    print_messages(*ret_result);
    const json_int_t nodes = rf_cli_number(*ret_result, "nodes_count");
    const json_int_t answers = rf_cli_number(*ret_result, "answers_count");
    const json_int_t errors = rf_cli_number(*ret_result, "errors_count");
    if (errors > 0 || answers < nodes) {
        return rf_cli_fail(-EIO, "keyring %s: %lld of %lld nodes responded, %lld with an error",
                           operation, answers, nodes, errors);
    }
    return CLI_OK;
}
