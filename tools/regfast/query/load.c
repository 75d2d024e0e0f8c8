/* SPDX-License-Identifier: MIT */
#include "tools/regfast/query/load.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/balance/load.h"
#include "tools/regfast/query/listing.h"

const struct rf_column rf_cli_load_columns[CLI_LOAD_COLUMNS] = {{"COST/MIN", RF_NUMBER},
                                                                {"X MEAN", RF_NUMBER},
                                                                {"LARGEST KEY", RF_NUMBER},
                                                                {"REBALANCING", RF_TEXT}};

uint32_t rf_cli_capacity(const struct regfast_member *member, uint32_t usual_weight)
{
    return member->marked_weight != 0 ? MAX(member->weight, usual_weight) : member->weight;
}

double rf_cli_load_mean(const struct regfast_member_list *list, uint32_t usual_weight)
{
    struct rf_load_report *reports = rf_alloc(list->count * sizeof(*reports));
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (rf_cli_takes_part(member)) {
            reports[count++] = (struct rf_load_report){(double)member->load,
                                                       rf_cli_capacity(member, usual_weight)};
        }
    }
    const double mean = rf_load_mean(reports, count);
    free(reports);
    return mean;
}

unsigned rf_cli_largest_key_percent(const struct regfast_member *member)
{
    const char *text = rf_cli_current_meta(member, RF_LARGEST_KEY_KEY);
    const unsigned long percent = text != nullptr ? strtoul(text, nullptr, 10) : 0;
    return percent <= 100 ? (unsigned)percent : 0;
}

/* A member that uses none of our libraries can disable points without publishing a state. */
static const char *state_of(const struct regfast_member *member, bool is_off)
{
    const char *state = rf_cli_current_meta(member, RF_REBALANCING_STATE_KEY);
    if (is_off) {
        return "off";
    }
    if (!rf_cli_takes_part(member)) {
        return "excluded";
    }
    if (state != nullptr) {
        return state;
    }
    return rf_slice_text(member->disabled_points).size > 0 ? "active" : "passive";
}

size_t rf_cli_load_columns_count(const struct regfast_member *member)
{
    if (rf_cli_largest_key_percent(member) > 0 ||
        rf_cli_current_meta(member, RF_REBALANCING_STATE_KEY) != nullptr) {
        return CLI_LOAD_COLUMNS;
    }
    return member->load != 0 ? CLI_REPORT_COLUMNS : 0;
}

void rf_cli_add_load(struct rf_table *table, const struct regfast_member *member, double mean,
                     size_t columns_count, bool is_off)
{
    const unsigned percent = rf_cli_largest_key_percent(member);
    rf_table_add(table, member->load != 0 ? "%" PRIu64 : "-", member->load);
    if (rf_cli_takes_part(member)) {
        rf_table_add(table, "%.2f", (double)member->load / member->weight / mean);
    } else {
        rf_table_add(table, "-");
    }
    if (columns_count == CLI_LOAD_COLUMNS) {
        rf_table_add(table, percent > 0 ? "%u %%" : "-", percent);
        rf_table_add(table, "%s", state_of(member, is_off));
    }
}

static bool is_running(const struct regfast_member *member)
{
    return rf_member_state_is_running((enum rf_member_state)member->state);
}

void rf_cli_print_rebalancing(const struct regfast_member_list *list, bool is_off)
{
    struct rf_column columns[2 + CLI_LOAD_COLUMNS] = {{"MEMBER", RF_TEXT}, {"WEIGHT", RF_NUMBER}};
    memcpy(&columns[2], rf_cli_load_columns, sizeof(rf_cli_load_columns));
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    const double mean = rf_cli_load_mean(list, 0);
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (is_running(member)) {
            rf_table_add(&table, "%s", member->id);
            rf_table_add(&table, "%" PRIu32, member->weight);
            rf_cli_add_load(&table, member, mean, CLI_LOAD_COLUMNS, is_off);
        }
    }
    rf_table_print(&table, stdout);
}

json_t *rf_cli_json_rebalancing(const struct regfast_member_list *list, bool is_off)
{
    json_t *members = json_array();
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (is_running(member)) {
            (void)json_array_append_new(
                members, json_pack("{s:o, s:I, s:i, s:s}", "id", rf_cli_json_name(member->id),
                                   "load", (json_int_t)member->load, "largest_key_percent",
                                   (int)rf_cli_largest_key_percent(member), "rebalancing",
                                   state_of(member, is_off)));
        }
    }
    return members;
}
