/* SPDX-License-Identifier: MIT
 *
 * groups.c - regfast groups, and regfast without a command, which also lists the members.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "tools/common/table.h"
#include "tools/common/terminal.h"
#include "tools/regfast/commands.h"
#include "tools/regfast/print/failure.h"

enum { MEMBERS_SHOWN_MAX = 20 /* per group, in the overview on a terminal */ };

/* ---- groups ---- */

static int print_groups_json(const struct regfast_group_list *list)
{
    json_t *groups = json_array();
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_group *group = &list->groups[i];
        (void)json_array_append_new(
            groups,
            json_pack("{s:o, s:I, s:I, s:I, s:o, s:o, s:b, s:s}", "name",
                      rf_cli_json_name(group->name), "members", (json_int_t)group->members_count,
                      "in_ring", (json_int_t)group->in_ring_count, "version",
                      (json_int_t)group->version, "digest", rf_cli_json_digest(group->digest),
                      "placement", rf_cli_json_name(group->placement), "panic", group->panic,
                      "cluster_state", regfast_cluster_state_name(group->cluster_state)));
    }
    return rf_cli_print_json(json_pack("{s:I, s:o, s:o}", "version", (json_int_t)list->version,
                                       "digest", rf_cli_json_digest(list->digest), "groups",
                                       groups));
}

static int print_groups_for_scripts(const struct regfast_group_list *list)
{
    static const struct rf_column columns[] = {{"NAME", RF_TEXT},       {"MEMBERS", RF_NUMBER},
                                               {"IN RING", RF_NUMBER},  {"VERSION", RF_NUMBER},
                                               {"DIGEST", RF_VERBATIM}, {"PLACEMENT", RF_VERBATIM}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_group *group = &list->groups[i];
        rf_table_add(&table, "%s", group->name);
        rf_table_add(&table, "%" PRIu32, group->members_count);
        rf_table_add(&table, "%" PRIu32, group->in_ring_count);
        rf_table_add(&table, "%" PRIu64, group->version);
        rf_table_add(&table, "%016" PRIx64, group->digest);
        rf_table_add(&table, "%s", group->placement);
    }
    return rf_cli_print_table(&table);
}

struct faults {
    size_t unhealthy_count;
    size_t failed_count;
};

/* Returns 0 or a negative error code. A group that has since disappeared has no faults. */
static int count_faults(struct regfast_client *client, const char *group, struct faults *ret_faults,
                        char error[REGFAST_ERROR_SIZE])
{
    struct regfast_member_list *list;
    *ret_faults = (struct faults){0};
    int code = regfast_members(client, group, &list, error, REGFAST_ERROR_SIZE);
    if (code < 0) {
        return code == REGFAST_ENOTFOUND ? 0 : code;
    }
    for (size_t i = 0; i < list->count; i++) {
        const enum regfast_member_state state = list->members[i].state;
        ret_faults->unhealthy_count += list->members[i].health == REGFAST_UNHEALTHY &&
                                       state != REGFAST_MEMBER_LEFT &&
                                       state != REGFAST_MEMBER_FAILED;
        ret_faults->failed_count += state == REGFAST_MEMBER_FAILED;
    }
    regfast_member_list_free(list);
    return 0;
}

static int print_groups_for_terminal(const struct cli_options *options,
                                     const struct regfast_group_list *list)
{
    static const struct rf_column columns[] = {{"GROUP", RF_TEXT},
                                               {"IN RING", RF_NUMBER},
                                               {"UNHEALTHY", RF_FAULTS},
                                               {"FAILED", RF_FAULTS},
                                               {"PLACEMENT", RF_TEXT}};
    struct rf_table table = {RF_TABLE(columns)};
    char error[REGFAST_ERROR_SIZE];
    size_t hidden_count = 0;
    int code = 0;
    for (size_t i = 0; code == 0 && i < list->count; i++) {
        const struct regfast_group *group = &list->groups[i];
        struct faults faults;
        if (group->in_ring_count == 0 && !options->all) {
            hidden_count++;
            continue;
        }
        code = count_faults(options->client, group->name, &faults, error);
        if (group->cluster_state == REGFAST_CLUSTER_CURRENT) {
            rf_table_add(&table, "%s", group->name);
        } else {
            rf_table_add(&table, "%s (%s)", group->name,
                         regfast_cluster_state_name(group->cluster_state));
        }
        rf_table_add(&table, "%" PRIu32, group->in_ring_count);
        rf_table_add(&table, "%zu%s", faults.unhealthy_count, group->panic ? " (panic)" : "");
        rf_table_add(&table, "%zu", faults.failed_count);
        rf_table_add(&table, "%s", group->placement);
    }
    int status = rf_cli_print_table(&table);
    if (hidden_count > 0) {
        printf("\n-all shows %zu more with no member in the ring.\n", hidden_count);
    }
    return code < 0 ? rf_cli_fail_call(options, NULL, code, error) : status;
}

int rf_cli_groups(const struct cli_options *options)
{
    char error[REGFAST_ERROR_SIZE];
    struct regfast_group_list *list;
    int status;
    int code = regfast_groups(options->client, &list, error, sizeof(error));
    if (code < 0) {
        return rf_cli_fail_call(options, NULL, code, error);
    }
    if (options->json) {
        status = print_groups_json(list);
    } else if (rf_terminal(stdout).is_tty) {
        status = print_groups_for_terminal(options, list);
    } else {
        status = print_groups_for_scripts(list);
    }
    regfast_group_list_free(list);
    return status;
}

/* ---- groups with their members ---- */

struct overview {
    struct rf_table table;
    json_t *groups;    /* NULL without -json */
    bool is_shortened; /* on a terminal: limit the members per group, and omit those that left */
};

static void add_members(struct overview *overview, const char *group,
                        const struct regfast_member_list *list)
{
    struct rf_table *table = &overview->table;
    size_t shown_count = 0;
    size_t more_count = 0;
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = &list->members[i];
        if (overview->is_shortened && member->state == REGFAST_MEMBER_LEFT) {
            continue;
        }
        if (overview->is_shortened && shown_count == MEMBERS_SHOWN_MAX) {
            more_count++;
            continue;
        }
        bool is_named = overview->is_shortened && shown_count > 0;
        rf_table_add(table, "%s", is_named ? "" : group);
        rf_table_add(table, "%s", member->id);
        rf_table_add(table, "%s", member->addr);
        rf_table_add(table, "%s", regfast_member_state_name(member->state));
        rf_table_add(table, "%s", rf_cli_health(member));
        shown_count++;
    }
    if (more_count > 0) {
        rf_table_add(table, "%s", "");
        rf_table_add(table, "%zu more", more_count);
        rf_table_add(table, "%s", "");
        rf_table_add(table, "%s", "");
        rf_table_add(table, "%s", "");
    }
}

/* Fetches the members of each group. Returns 0 or a negative error code. */
static int add_groups(struct overview *overview, struct regfast_client *client,
                      const struct regfast_group_list *groups, char error[REGFAST_ERROR_SIZE])
{
    for (size_t i = 0; i < groups->count; i++) {
        const char *name = groups->groups[i].name;
        struct regfast_member_list *members;
        int code = regfast_members(client, name, &members, error, REGFAST_ERROR_SIZE);
        if (code == REGFAST_ENOTFOUND) {
            continue; /* removed since the list was fetched */
        }
        if (code < 0) {
            return code;
        }
        if (overview->groups != NULL) {
            (void)json_array_append_new(overview->groups,
                                        json_pack("{s:o, s:o}", "name", rf_cli_json_name(name),
                                                  "members", rf_cli_json_members(members)));
        } else {
            add_members(overview, name, members);
        }
        regfast_member_list_free(members);
    }
    return 0;
}

static int print_overview(struct overview *overview, struct regfast_client *client,
                          const struct regfast_group_list *groups)
{
    if (overview->groups != NULL) {
        return rf_cli_print_json(
            json_pack("{s:s, s:O}", "server", regfast_server(client), "groups", overview->groups));
    }
    int status = rf_cli_print_table(&overview->table);
    bool has_services =
        groups->count > 1 ||
        (groups->count == 1 && strcmp(groups->groups[0].name, CLI_REGISTRY_GROUP) != 0);
    if (overview->is_shortened && !has_services) {
        printf("\nNo service is registered. To register one, see: regfast help register\n"
               "After a registry restart, running services rejoin within a minute.\n");
    }
    return status;
}

int rf_cli_overview(const struct cli_options *options)
{
    static const struct rf_column columns[] = {{"GROUP", RF_TEXT},
                                               {"MEMBER", RF_TEXT},
                                               {"ADDR", RF_TEXT},
                                               {"STATE", RF_STATE},
                                               {"HEALTH", RF_STATE}};
    char error[REGFAST_ERROR_SIZE];
    struct regfast_group_list *groups;
    int code = regfast_groups(options->client, &groups, error, sizeof(error));
    if (code < 0) {
        if (!options->json) {
            rf_cli_print_help(options->program, NULL);
            (void)putchar('\n');
        }
        return rf_cli_fail_call(options, NULL, code, error);
    }
    struct overview overview = {.table = {RF_TABLE(columns), .is_list = true},
                                .groups = options->json ? json_array() : NULL,
                                .is_shortened = rf_terminal(stdout).is_tty};
    code = add_groups(&overview, options->client, groups, error);
    int status = CLI_OK;
    if (code == 0 || !options->json) { /* a partial table is still useful */
        status = print_overview(&overview, options->client, groups);
    }
    json_decref(overview.groups);
    regfast_group_list_free(groups);
    return code < 0 ? rf_cli_fail_call(options, NULL, code, error) : status;
}
