/* SPDX-License-Identifier: MIT
 *
 * force_leave.c - regfast force-leave: marks a failed member as left, or removes it.
 */

#include "tools/common/table.h"
#include "tools/regfast/program.h"

int rf_cli_force_leave(const struct cli_options *options)
{
    json_auto_t *result = nullptr;
    json_t *request = json_pack("{s:o, s:b}", "name", rf_cli_json_name(options->arguments[0]),
                                "prune", options->prune);
    int status = rf_cli_admin_post(options, "/v1/admin/force-leave", request, &result);
    if (status != CLI_OK) {
        return status;
    }
    if (options->json) {
        return rf_cli_print_json(json_incref(result));
    }
    static const struct rf_column columns[] = {{"MEMBER", RF_TEXT}, {"STATE", RF_STATE}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    rf_table_add(&table, "%s", options->arguments[0]);
    rf_table_add(&table, "%s", rf_cli_field(result, "state", "?"));
    rf_table_print(&table, stdout);
    return CLI_OK;
}
