/* SPDX-License-Identifier: MIT
 *
 * drain.c - regfast drain and undrain.
 */
#include <errno.h>

#include "core/base/text.h"
#include "tools/regfast/query/api.h"

struct exchange {
    const char *method;
    char path[CLI_PATH_SIZE];
    json_t *body;
    json_t *result; /* of the last registry that has accepted the request */
};

/* An unconfirmed write goes to the next registry too. */
static int send_request(const struct cli_api *api, void *context, struct rf_error *err)
{
    struct exchange *exchange = context;
    json_t *result = NULL;
    const int status =
        rf_cli_api_call(api, exchange->method, exchange->path, exchange->body, &result, err);
    if (status > 0) {
        json_decref(exchange->result);
        exchange->result = result;
    }
    return status == 202 ? rf_error_set(err, REGFAST_EUNAVAILABLE, "unconfirmed") : status;
}

static void print_drains(const json_t *drains)
{
    static const struct rf_column columns[] = {
        {"GROUP", RF_TEXT}, {"MEMBER", RF_TEXT}, {"SINCE", RF_VERBATIM}, {"REASON", RF_PROSE}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    for (size_t i = 0; i < json_array_size(drains); i++) {
        const json_t *drain = json_array_get(drains, i);
        rf_table_add(&table, "%s", rf_cli_field(drain, "group", "-"));
        rf_table_add(&table, "%s", rf_cli_field(drain, "id", "-"));
        rf_table_add(&table, "%s", rf_cli_field(drain, "since", "-"));
        rf_table_add(&table, "%s", rf_cli_field(drain, "reason", "-"));
    }
    rf_table_print(&table, stdout);
}

static int list(const struct cli_options *options)
{
    if (options->arguments_count > 0 || options->reason != NULL || options->force) {
        return rf_cli_fail(-EINVAL,
                           "drain: expected GROUP and ID, or nothing to list the drained members");
    }
    struct exchange exchange = {.method = "GET", .path = "/v1/drains"};
    struct rf_error err = {0};
    const int code = rf_cli_api_try(options, true, send_request, &exchange, &err);
    if (code < 0) {
        json_decref(exchange.result);
        return rf_cli_fail(code, "%s", err.text);
    }
    if (options->json) {
        return rf_cli_print_json(exchange.result);
    }
    print_drains(json_object_get(exchange.result, "drains"));
    json_decref(exchange.result);
    return CLI_OK;
}

static int report(const struct cli_options *options, bool is_drain, json_t *result,
                  bool is_confirmed)
{
    int status = CLI_OK;
    if (options->json) {
        status = rf_cli_print_json(json_incref(result));
    } else {
        rf_cli_print("%s '%s' in group '%s'\n", is_drain ? "drained" : "undrained",
                     options->arguments[1], options->arguments[0]);
    }
    if (is_confirmed || status != CLI_OK) {
        return status;
    }
    return rf_cli_fail(REGFAST_EUNAVAILABLE,
                       "no majority of the registries has confirmed this; the others follow "
                       "when they are reached. regfast doctor shows why they are not");
}

/* Takes `body`, which is NULL for undrain. */
static int change(const struct cli_options *options, json_t *body)
{
    char group[CLI_ESCAPED_SIZE];
    char id[CLI_ESCAPED_SIZE];
    struct exchange exchange = {.method = body != NULL ? "PUT" : "DELETE", .body = body};
    int status = CLI_USAGE;
    if (rf_cli_escape("GROUP", options->arguments[0], group) == CLI_OK &&
        rf_cli_escape("ID", options->arguments[1], id) == CLI_OK) {
        (void)snprintf(exchange.path, sizeof(exchange.path), "/v1/groups/%s/members/%s/drain",
                       group, id);
        struct rf_error err = {0};
        const int code = rf_cli_api_try(options, true, send_request, &exchange, &err);
        status = exchange.result != NULL ? report(options, body != NULL, exchange.result, code > 0)
                                         : rf_cli_fail(code, "%s", err.text);
    }
    json_decref(exchange.result);
    json_decref(body);
    return status;
}

int rf_cli_drain(const struct cli_options *options)
{
    if (options->arguments_count < 2) {
        return list(options);
    }
    if (options->reason != NULL && !rf_text_is_printable(options->reason)) {
        return rf_cli_fail(-EINVAL, "-reason %s: only printable characters are allowed",
                           RF_QUOTED(options->reason));
    }
    return change(options,
                  json_pack("{s:s*, s:b}", "reason", options->reason, "force", options->force));
}

int rf_cli_undrain(const struct cli_options *options)
{
    return change(options, NULL);
}
