/* SPDX-License-Identifier: MIT
 *
 * keyring.c - regfast keyring: lists or changes the gossip encryption keys on all nodes.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "tools/common/table.h"
#include "tools/regfast/program.h"

static int64_t number_of(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "?";
}

/* Keys go to standard output; failures and messages of nodes go to standard error. */
static int print(const json_t *result)
{
    static const struct rf_column columns[] = {
        {"KEY", RF_VERBATIM}, {"NODES", RF_NUMBER}, {"IN USE", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    size_t i;
    json_t *item;
    json_array_foreach(json_object_get(result, "keys"), i, item)
    {
        rf_table_add(&table, "%s", text_of(item, "key"));
        rf_table_add(&table, "%" PRId64, number_of(item, "nodes"));
        rf_table_add(&table, "%" PRId64, number_of(item, "primary"));
    }
    int status = table.count > 0 ? rf_cli_print_table(&table) : CLI_OK;
    json_array_foreach(json_object_get(result, "nodes"), i, item)
    {
        const char *state = text_of(item, "state");
        const char *message = text_of(item, "message");
        if (strcmp(state, "done") != 0 || message[0] != '\0') {
            (void)rf_cli_fail(-EIO, "node '%s': %s%s%s", text_of(item, "name"), state,
                              message[0] != '\0' ? ": " : "", message);
        }
    }
    return status;
}

int rf_cli_keyring(const struct cli_options *options)
{
    char **arguments = options->arguments;
    const bool is_list = strcmp(arguments[0], "list") == 0;
    if (!is_list && strcmp(arguments[0], "install") != 0 && strcmp(arguments[0], "use") != 0 &&
        strcmp(arguments[0], "remove") != 0) {
        return rf_cli_fail(-EINVAL,
                           "keyring: unknown operation, allowed list, install, use, remove");
    }
    if ((options->arguments_count == 1) != is_list) {
        return rf_cli_fail(-EINVAL, "keyring: expected list, or install, use or remove and a KEY");
    }
    char path[sizeof("/v1/admin/keyring/install")];
    (void)snprintf(path, sizeof(path), "/v1/admin/keyring/%s", arguments[0]);
    json_t *request = json_pack("{s:I}", "relay", (json_int_t)options->relay);
    if (request != NULL && !is_list) {
        (void)json_object_set_new(request, "key", rf_cli_json_name(arguments[1]));
    }
    json_t *result = NULL;
    int status = rf_cli_admin_post(options, path, request, &result);
    if (status != CLI_OK) {
        return status;
    }
    int64_t nodes = number_of(result, "nodes_count");
    int64_t answers = number_of(result, "answers_count");
    int64_t errors = number_of(result, "errors_count");
    if (!options->json) {
        status = print(result);
        json_decref(result);
    } else {
        status = rf_cli_print_json(result);
    }
    if (errors > 0 || answers < nodes) {
        return rf_cli_fail(-EIO,
                           "keyring %s: %" PRId64 " of %" PRId64 " nodes responded, %" PRId64
                           " with an error",
                           arguments[0], answers, nodes, errors);
    }
    return status;
}
