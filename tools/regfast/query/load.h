/* SPDX-License-Identifier: MIT
 *
 * load.h - what a member list tells an operator about load and rebalancing.
 */
#pragma once

#include "tools/common/table.h"
#include "tools/regfast/program.h"

/* The first CLI_REPORT_COLUMNS of these need no metadata. */
constexpr int CLI_REPORT_COLUMNS = 2;
constexpr int CLI_LOAD_COLUMNS = 4;
extern const struct rf_column rf_cli_load_columns[CLI_LOAD_COLUMNS];

/* An operator lowers a weight to even out the load, which does not lower what the member can bear.
 * So a marked weight counts as at least `usual_weight`. With 0, this is the member's weight. */
uint32_t rf_cli_capacity(const struct regfast_member *member, uint32_t usual_weight);

/* The mean load for each unit of that capacity (core/balance/load.h), or 0 without reports. */
double rf_cli_load_mean(const struct regfast_member_list *list, uint32_t usual_weight);

/* The percentage of a member's load that its largest key causes, or 0 if it has published none. */
unsigned rf_cli_largest_key_percent(const struct regfast_member *member);

/* How many of the columns say something about a member. */
size_t rf_cli_load_columns_count(const struct regfast_member *member);

/* Adds the cells of so many columns, a result of rf_cli_load_columns_count other than 0. `is_off`
 * says that the group is known to have the mark that turns rebalancing off. */
void rf_cli_add_load(struct rf_table *table, const struct regfast_member *member, double mean,
                     size_t columns_count, bool is_off);

/* The load and the state of rebalancing of each running member. */
void rf_cli_print_rebalancing(const struct regfast_member_list *list, bool is_off);
json_t *rf_cli_json_rebalancing(const struct regfast_member_list *list, bool is_off);
