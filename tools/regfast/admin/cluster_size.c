/* SPDX-License-Identifier: MIT
 *
 * cluster_size.c - regfast cluster-size: shows or sets the number of registries.
 */
#include <errno.h>
#include <stdlib.h>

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
    json_t *result = NULL;
    const int status = rf_cli_admin_post(options, "/v1/admin/cluster-size", request, &result);
    if (status != CLI_OK) {
        return status;
    }
    if (options->json) {
        return rf_cli_print_json(result);
    }
    static const struct rf_column columns[] = {
        {"SIZE", RF_NUMBER}, {"HEARD", RF_NUMBER}, {"CONNECTED", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    rf_table_add(&table, "%lld", json_integer_value(json_object_get(result, "size")));
    rf_table_add(&table, "%lld", json_integer_value(json_object_get(result, "heard")));
    rf_table_add(&table, "%lld", json_integer_value(json_object_get(result, "connected")));
    json_decref(result);
    return rf_cli_print_table(&table);
}
