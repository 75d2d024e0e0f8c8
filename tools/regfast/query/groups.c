/* SPDX-License-Identifier: MIT
 *
 * groups.c - regfast groups, and regfast without a command, which also lists the members.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "core/value/handover.h"
#include "tools/common/table.h"
#include "tools/common/terminal.h"
#include "tools/regfast/commands.h"
#include "tools/regfast/print/failure.h"
#include "tools/regfast/query/api.h"
#include "tools/regfast/query/handover.h"
#include "tools/regfast/query/listing.h"

constexpr int OVERVIEW_ROWS_MAX = 40; /* on a terminal, a longer overview shows only the problems */

/* In the order in which groups are printed. */
enum severity { SEVERITY_DOWN, SEVERITY_UNHEALTHY, SEVERITY_FAILED, SEVERITY_NONE };

struct entry {
    const struct regfast_group *group;
    struct regfast_member_list *list; /* NULL if it was not needed */
    struct cli_listing listing;
    size_t unhealthy_count, failed_count; /* whatever the filter */
    const struct regfast_member *problem; /* the latest of the worst rank; NULL: none */
};

/* The groups that match the filter. */
struct selection {
    struct regfast_group_list *groups;
    struct entry *entries;
    size_t count;
};

/* ---- fetching ---- */

static void find_problems(struct entry *entry)
{
    for (size_t i = 0; i < entry->list->count; i++) {
        const struct regfast_member *member = entry->list->members[i];
        const struct regfast_member *worst = entry->problem;
        const enum cli_rank rank = rf_cli_rank(member);
        const bool is_running = rank != CLI_RANK_FAILED && rank != CLI_RANK_LEFT;
        entry->unhealthy_count += is_running && member->health == REGFAST_UNHEALTHY;
        entry->failed_count += rank == CLI_RANK_FAILED;
        /* A drain is a problem only if it leaves the keys without an owner. */
        if (rank <= (entry->group->in_ring_count == 0 ? CLI_RANK_DRAINING : CLI_RANK_FAILED) &&
            (worst == nullptr || rank < rf_cli_rank(worst) ||
             (rank == rf_cli_rank(worst) && member->since_ms > worst->since_ms))) {
            entry->problem = member;
        }
    }
}

static enum severity severity_of(const struct entry *entry)
{
    if (entry->problem == nullptr) {
        return SEVERITY_NONE;
    }
    if (entry->group->in_ring_count == 0 || entry->group->panic) {
        return SEVERITY_DOWN;
    }
    return entry->problem->state == REGFAST_MEMBER_FAILED ? SEVERITY_FAILED : SEVERITY_UNHEALTHY;
}

static int compare_entries(const void *a, const void *b)
{
    const struct entry *x = a;
    const struct entry *y = b;
    if (severity_of(x) != severity_of(y)) {
        return severity_of(x) < severity_of(y) ? -1 : 1;
    }
    return strverscmp(x->group->name, y->group->name);
}

static int add_group(struct selection *selection, const struct cli_options *options,
                     const struct regfast_group *group, bool needs_members)
{
    struct entry entry = {.group = group};
    const bool is_filtered = rf_member_filter_is_set(&options->filter);
    if (needs_members || is_filtered || group->panic ||
        group->in_ring_count < group->members_count) {
        char error[REGFAST_ERROR_SIZE];
        int code = regfast_members(options->client, group->name, &entry.list, error, sizeof(error));
        if (code < 0) { /* it may have been removed since the list of groups was fetched */
            return code == REGFAST_ENOTFOUND ? CLI_OK
                                             : rf_cli_fail_call(options, nullptr, code, error);
        }
        rf_cli_listing_init(&entry.listing, options, entry.list);
        if (is_filtered && entry.listing.count == 0) {
            rf_cli_listing_fini(&entry.listing);
            regfast_member_list_free(entry.list);
            return CLI_OK;
        }
        find_problems(&entry);
    }
    selection->entries[selection->count++] = entry;
    return CLI_OK;
}

static int fetch_summaries(const struct cli_api *api, void *ret_reply, struct rf_error *err)
{
    return rf_cli_api_call(api, "GET", "/v1/groups", nullptr, ret_reply, err);
}

/* Returns an object whose keys are the groups with handover problems. Only HTTP tells those without
 * the members of all groups. If it fails, the object is empty. */
static json_t *find_handover_problems(const struct cli_options *options)
{
    json_t *names = json_object();
    json_auto_t *reply = nullptr;
    struct rf_error err = {};
    if (rf_cli_api_try(options, false, fetch_summaries, (void *)&reply, &err) < 0) {
        return names;
    }
    const json_t *groups = json_object_get(reply, "groups");
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const json_t *group = json_array_get(groups, i);
        for (int problem = 0; problem < RF_HANDOVER_PROBLEMS_COUNT; problem++) {
            if (rf_cli_number(group, rf_handover_problem_name(problem)) > 0) {
                (void)json_object_set_new(names, rf_cli_field(group, "name", ""), json_true());
            }
        }
    }
    return names;
}

static void warn_of_handovers(const struct selection *selection)
{
    for (size_t i = 0; i < selection->count; i++) {
        rf_cli_warn_of_handover(selection->entries[i].group->name, selection->entries[i].list);
    }
}

/* Sorts worst first; with -json by name, as in the APIs. After an error it has some groups. */
static int add_groups(struct selection *selection, const struct cli_options *options,
                      bool needs_members)
{
    selection->count = 0;
    selection->entries = rf_alloc(selection->groups->count * sizeof(selection->entries[0]));
    json_auto_t *problems = needs_members ? nullptr : find_handover_problems(options);
    int status = CLI_OK;
    for (size_t i = 0; status == CLI_OK && i < selection->groups->count; i++) {
        const struct regfast_group *group = selection->groups->groups[i];
        const bool has_problem = json_object_get(problems, group->name) != nullptr;
        status = add_group(selection, options, group, needs_members || has_problem);
    }
    if (!options->json) {
        qsort(selection->entries, selection->count, sizeof(selection->entries[0]), compare_entries);
    }
    return status;
}

/* ---- groups ---- */

/* Returns NULL if the group has none. */
static json_t *json_handover_problem(const struct entry *entry)
{
    const struct regfast_member *member = rf_cli_find_handover_problem(entry->list);
    return member != nullptr ? rf_cli_json_name(rf_cli_handover_problem(member)) : nullptr;
}

static int print_groups_json(const struct selection *selection)
{
    json_t *groups = json_array();
    for (size_t i = 0; i < selection->count; i++) {
        const struct entry *entry = &selection->entries[i];
        const struct regfast_group *group = entry->group;
        (void)json_array_append_new(
            groups,
            rf_cli_json_with_token(
                json_pack("{s:o, s:I, s:I, s:I, s:I, s:I, s:o, s:o, s:b, s:s, s:o*}", "name",
                          rf_cli_json_name(group->name), "members",
                          (json_int_t)group->members_count, "in_ring",
                          (json_int_t)group->in_ring_count, "failed",
                          (json_int_t)entry->failed_count, "unhealthy",
                          (json_int_t)entry->unhealthy_count, "version", (json_int_t)group->version,
                          "digest", rf_cli_json_digest(group->digest), "placement",
                          rf_cli_json_name(group->placement), "panic", group->panic,
                          "cluster_state", regfast_cluster_state_name(group->cluster_state),
                          "handover_problem", json_handover_problem(entry)),
                group->fencing_token));
    }
    return rf_cli_print_json(
        json_pack("{s:I, s:o, s:o}", "version", (json_int_t)selection->groups->version, "digest",
                  rf_cli_json_digest(selection->groups->digest), "groups", groups));
}

/* Adds the cells REASON and AGE. `member` may be NULL. */
static void add_cause(struct rf_table *table, const struct regfast_member *member)
{
    if (member == nullptr) {
        rf_table_add(table, "-");
        rf_table_add(table, "-");
    } else {
        rf_cli_add_reason(table, member);
        rf_cli_add_since(table, member->since_ms);
    }
}

static void print_groups_for_scripts(const struct selection *selection)
{
    static const struct rf_column columns[] = {{"NAME", RF_TEXT},        {"MEMBERS", RF_NUMBER},
                                               {"IN RING", RF_NUMBER},   {"VERSION", RF_NUMBER},
                                               {"DIGEST", RF_VERBATIM},  {"PLACEMENT", RF_VERBATIM},
                                               {"UNHEALTHY", RF_NUMBER}, {"FAILED", RF_NUMBER},
                                               {"REASON", RF_MESSAGE},   {"SINCE", RF_VERBATIM}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    for (size_t i = 0; i < selection->count; i++) {
        const struct entry *entry = &selection->entries[i];
        const struct regfast_group *group = entry->group;
        rf_table_add(&table, "%s", group->name);
        rf_table_add(&table, "%" PRIu32, group->members_count);
        rf_table_add(&table, "%" PRIu32, group->in_ring_count);
        rf_table_add(&table, "%" PRIu64, group->version);
        rf_table_add(&table, "%016" PRIx64, group->digest);
        rf_table_add(&table, "%s", group->placement);
        rf_table_add(&table, "%zu", entry->unhealthy_count);
        rf_table_add(&table, "%zu", entry->failed_count);
        add_cause(&table, entry->problem);
    }
    rf_table_print(&table, stdout);
}

static void print_groups_for_terminal(const struct cli_options *options,
                                      const struct selection *selection)
{
    static const struct rf_column columns[] = {{"GROUP", RF_TEXT},       {"IN RING", RF_NUMBER},
                                               {"UNHEALTHY", RF_FAULTS}, {"FAILED", RF_FAULTS},
                                               {"PLACEMENT", RF_TEXT},   {"REASON", RF_MESSAGE},
                                               {"AGE", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns)};
    const bool has_problems = selection->count > 0 && selection->entries[0].problem != nullptr;
    table.columns_count -= has_problems ? 0 : 2;
    size_t hidden_count = 0;
    for (size_t i = 0; i < selection->count; i++) {
        const struct entry *entry = &selection->entries[i];
        const struct regfast_group *group = entry->group;
        if (group->in_ring_count == 0 && entry->problem == nullptr && !options->all &&
            !rf_member_filter_is_set(&options->filter)) {
            hidden_count++;
            continue;
        }
        if (group->cluster_state == REGFAST_CLUSTER_CURRENT) {
            rf_table_add(&table, "%s", group->name);
        } else {
            rf_table_add(&table, "%s (%s)", group->name,
                         regfast_cluster_state_name(group->cluster_state));
        }
        rf_table_add(&table, "%" PRIu32, group->in_ring_count);
        rf_table_add(&table, "%zu%s", entry->unhealthy_count, group->panic ? " (panic)" : "");
        rf_table_add(&table, "%zu", entry->failed_count);
        rf_table_add(&table, "%s", group->placement);
        if (has_problems) {
            add_cause(&table, entry->problem);
        }
    }
    rf_table_print(&table, stdout);
    if (hidden_count > 0) {
        printf("\n-all shows %zu more whose members have all left.\n", hidden_count);
    }
}

int rf_cli_groups(const struct cli_options *options)
{
    char error[REGFAST_ERROR_SIZE];
    static struct selection selection;
    int code = regfast_groups(options->client, &selection.groups, error, sizeof(error));
    if (code < 0) {
        return rf_cli_fail_call(options, nullptr, code, error);
    }
    int status = add_groups(&selection, options, false);
    if (status == CLI_OK && options->json) {
        status = print_groups_json(&selection);
    } else if (status == CLI_OK && rf_terminal(stdout).is_tty) {
        print_groups_for_terminal(options, &selection);
    } else if (status == CLI_OK) {
        print_groups_for_scripts(&selection);
    }
    warn_of_handovers(&selection);
    return status;
}

/* ---- groups with their members ---- */

static int print_overview_json(const struct cli_options *options, const struct selection *selection)
{
    json_t *groups = json_array();
    for (size_t i = 0; i < selection->count; i++) {
        const struct entry *entry = &selection->entries[i];
        (void)json_array_append_new(
            groups, json_pack("{s:o, s:o, s:o}", "name", rf_cli_json_name(entry->group->name),
                              "omitted", rf_cli_json_omitted(&entry->listing), "members",
                              rf_cli_json_listing(&entry->listing)));
    }
    return rf_cli_print_json(json_pack("{s:s, s:o}", "server",
                                       regfast_last_registry(options->client), "groups", groups));
}

/* The last rank that the overview shows. */
static enum cli_rank last_rank(const struct cli_options *options, const struct selection *selection)
{
    if (options->all || rf_member_filter_is_set(&options->filter) || !rf_terminal(stdout).is_tty) {
        return CLI_RANK_LEFT;
    }
    size_t rows_count = 0;
    for (size_t i = 0; i < selection->count; i++) {
        const struct cli_listing *listing = &selection->entries[i].listing;
        rows_count += listing->count + listing->counts.omitted[CLI_RANK_LEFT] -
                      listing->counts.matching[CLI_RANK_LEFT];
    }
    return rows_count > OVERVIEW_ROWS_MAX ? CLI_RANK_DRAINING : CLI_RANK_ALIVE;
}

static void add_members(struct rf_table *table, const struct entry *entry, enum cli_rank last,
                        struct cli_counts *counts)
{
    const struct cli_listing *listing = &entry->listing;
    const bool is_tty = rf_terminal(stdout).is_tty;
    for (size_t i = 0; i < listing->count && rf_cli_rank(listing->members[i]) <= last; i++) {
        const struct regfast_member *member = listing->members[i];
        rf_table_add(table, "%s", is_tty && i > 0 ? "" : entry->group->name);
        rf_table_add(table, "%s", member->id);
        rf_table_add(table, "%s", member->addr);
        rf_table_add(table, "%s", rf_cli_state(member));
        rf_table_add(table, "%s", rf_cli_health(member));
        add_cause(table, member);
    }
    for (size_t rank = 0; rank < CLI_RANKS_COUNT; rank++) {
        const size_t matching_count = listing->counts.matching[rank];
        counts->matching[rank] += matching_count;
        counts->omitted[rank] += rank <= last ? listing->counts.omitted[rank] : matching_count;
    }
}

static void print_overview(const struct cli_options *options, const struct selection *selection)
{
    static const struct rf_column columns[] = {
        {"GROUP", RF_TEXT},   {"MEMBER", RF_TEXT},    {"ADDR", RF_TEXT}, {"STATE", RF_STATE},
        {"HEALTH", RF_STATE}, {"REASON", RF_MESSAGE}, {"AGE", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    struct cli_counts counts = {};
    const enum cli_rank last = last_rank(options, selection);
    for (size_t i = 0; i < selection->count; i++) {
        add_members(&table, &selection->entries[i], last, &counts);
    }
    if (selection->count > 0) {
        rf_table_print(&table, stdout);
    }
    rf_cli_print_omitted(&counts);
    const struct regfast_group_list *groups = selection->groups;
    const bool has_services =
        groups->count > 1 ||
        (groups->count == 1 && strcmp(groups->groups[0]->name, CLI_REGISTRY_GROUP) != 0);
    if (rf_terminal(stdout).is_tty && !has_services) {
        printf("\nNo service is registered. To register one, see: regfast help register\n"
               "After a registry restart, running services rejoin within a minute.\n");
    }
}

int rf_cli_overview(const struct cli_options *options)
{
    char error[REGFAST_ERROR_SIZE];
    static struct selection selection;
    int code = regfast_groups(options->client, &selection.groups, error, sizeof(error));
    if (code < 0) {
        if (!options->json) {
            rf_cli_print_help(options->program, nullptr);
            putchar('\n');
        }
        return rf_cli_fail_call(options, nullptr, code, error);
    }
    int status = add_groups(&selection, options, true);
    if (options->json) {
        if (status == CLI_OK) {
            status = print_overview_json(options, &selection);
        }
    } else if (status == CLI_OK || selection.count > 0) { /* a partial table is still useful */
        print_overview(options, &selection);
    }
    warn_of_handovers(&selection);
    return status;
}
