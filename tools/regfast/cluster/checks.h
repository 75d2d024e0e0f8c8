/* SPDX-License-Identifier: MIT
 *
 * checks.h - the checks of doctor. Their thresholds are those of the alert rules in
 * tools/packaging/monitoring/alerts.yml.
 */
#pragma once

#include "tools/regfast/cluster/findings.h"

/* Judges the answers of a queried cluster. `stopped_id` is a registry that has left, or NULL. */
void rf_cli_check_registries(const struct cli_cluster *cluster, const char *stopped_id,
                             struct cli_findings *findings);

/* Fetches members, and judges groups. With `earlier`, only those that it has findings about.
 * Returns false if a member list could not be read, or -connect has left members out. */
bool rf_cli_check_groups(const struct cli_cluster *cluster, const struct cli_findings *earlier,
                         struct cli_findings *findings);

/* Names the busiest member of a group if it is far above the mean. */
void rf_cli_check_load(const char *group, const struct regfast_member_list *list,
                       struct cli_findings *findings);

/* Names a group, a zone or an id that has a space or an invisible character at one end. */
void rf_cli_check_names(const char *group, const struct regfast_member_list *list,
                        struct cli_findings *findings);

/* The members that -connect tries. Zero it. The fields are private to check_addresses.c. */
struct cli_targets {
    struct cli_target *items;
    size_t count;
    size_t capacity;
    size_t omitted_count;
};

/* Copies the members that own keys. With `earlier`, only those that it calls unreachable. */
void rf_cli_targets_add(struct cli_targets *targets, const char *group,
                        const struct regfast_member_list *list, const struct cli_findings *earlier);

/* Connects to the targets, names those that fail, and frees them. `timeout_ms` is for each IP
 * address. Returns false if some were not tried. */
bool rf_cli_check_addresses(struct cli_targets *targets, uint64_t timeout_ms,
                            struct cli_findings *findings);

/* Fetches the pins from `source`, and names those that have no effect. */
void rf_cli_check_pins(const struct cli_cluster *cluster, const struct cli_registry *source,
                       struct cli_findings *findings);

/* Whether all registries of a queried cluster answer, with equal digests and tokens files. */
bool rf_cli_all_agree(const struct cli_cluster *cluster);

/* Prints the tables of -agreement, or their JSON. Returns an exit code, as cli_run does. */
int rf_cli_report_agreement(const struct cli_cluster *cluster);
