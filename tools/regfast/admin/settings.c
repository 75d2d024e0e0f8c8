/* SPDX-License-Identifier: MIT
 *
 * settings.c - regfast cluster-size and panic-threshold, the settings that registries replicate.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "tools/common/table.h"
#include "tools/regfast/program.h"

int rf_cli_cluster_size(const struct cli_options *options)
{
    json_t *request = json_object();
    if (options->arguments_count > 0) {
        char *end;
        const long long size = strtoll(options->arguments[0], &end, 10);
        if (*end != '\0' || size < 1) {
            json_decref(request);
            return rf_cli_fail(-EINVAL, "N %s: expected the number of registries, such as 3",
                               RF_QUOTED(options->arguments[0]));
        }
        (void)json_object_set_new(request, "size", json_integer(size)); /* else it is only shown */
    }
    json_auto_t *result = nullptr;
    const int status = rf_cli_admin_post(options, "/v1/admin/cluster-size", request, &result);
    if (status != CLI_OK) {
        return status;
    }
    if (options->json) {
        return rf_cli_print_json(json_incref(result));
    }
    static const struct rf_column columns[] = {
        {"SIZE", RF_NUMBER}, {"REACHABLE", RF_NUMBER}, {"CONNECTED", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    rf_table_add(&table, "%lld", rf_cli_number(result, "size"));
    rf_table_add(&table, "%lld", rf_cli_number(result, "heard"));
    rf_table_add(&table, "%lld", rf_cli_number(result, "connected"));
    rf_table_print(&table, stdout);
    return CLI_OK;
}

int rf_cli_panic_threshold(const struct cli_options *options)
{
    json_t *request = json_object();
    if (options->arguments_count > 0) {
        const char *text = options->arguments[0];
        char *end;
        const long long percent = strtoll(text, &end, 10);
        if (end == text || (*end != '\0' && strcmp(end, "%") != 0) || percent < 0 ||
            percent > 100) {
            json_decref(request);
            return rf_cli_fail(-EINVAL, "PERCENT %s: allowed 1..100, or 0 for off",
                               RF_QUOTED(text));
        }
        (void)json_object_set_new(request, "percent", json_integer(percent));
    }
    json_auto_t *result = nullptr;
    const int status = rf_cli_admin_post(options, "/v1/admin/panic-threshold", request, &result);
    if (status != CLI_OK) {
        return status;
    }
    const long long percent = rf_cli_number(result, "percent");
    const long long size = rf_cli_number(result, "size");
    const long long heard = rf_cli_number(result, "heard");
    if (heard < size) {
        (void)rf_cli_fail(0,
                          "warning: this registry reaches %lld of %lld registries; the others may "
                          "have another threshold until they are reached",
                          heard, size);
    }
    if (options->json) {
        return rf_cli_print_json(json_incref(result));
    }
    rf_cli_print(percent == 0 ? "off\n" : "%lld %%\n", percent);
    return CLI_OK;
}
