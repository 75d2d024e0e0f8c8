/* SPDX-License-Identifier: MIT
 *
 * query.c - the commands that make a single query: owners, members, info and ping.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "tools/common/options.h"
#include "tools/common/table.h"
#include "tools/common/terminal.h"
#include "tools/regfast/print/failure.h"
#include "tools/regfast/program.h"
#include "tools/regfast/query/handover.h"
#include "tools/regfast/query/listing.h"
#include "tools/regfast/query/load.h"

/* ---- owners ---- */

static int print_owners(const struct regfast_owner *owners, int count)
{
    static const struct rf_column columns[] = {{"MEMBER", RF_TEXT}, {"ADDR", RF_TEXT}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    for (int i = 0; i < count; i++) {
        rf_table_add(&table, "%s", owners[i].id);
        rf_table_add(&table, "%s", owners[i].addr);
    }
    rf_table_print(&table, stdout);
    return CLI_OK;
}

static int print_owners_json(char **arguments, const struct regfast_owner *owners, int count)
{
    json_t *list = json_array();
    for (int i = 0; i < count; i++) {
        (void)json_array_append_new(list, rf_cli_json_owner(owners[i].id, owners[i].addr));
    }
    return rf_cli_print_json(rf_cli_json_with_token(
        json_pack("{s:o, s:o, s:I, s:o}", "group", rf_cli_json_name(arguments[0]), "key",
                  rf_cli_json_name(arguments[1]), "version", (json_int_t)owners[0].version,
                  "owners", list),
        owners[0].fencing_token));
}

int rf_cli_owners(const struct cli_options *options)
{
    char **arguments = options->arguments;
    struct rf_error err;
    uint64_t count;
    if (rf_options_parse_number("N", arguments[2], 1, REGFAST_OWNERS_MAX, &count, &err) < 0) {
        return rf_cli_fail(-EINVAL, "owners: %s", err.text);
    }
    if (options->across != nullptr && strcmp(options->across, "zones") != 0) {
        return rf_cli_fail(-EINVAL, "owners: -across '%s': expected zones", options->across);
    }
    char error[REGFAST_ERROR_SIZE];
    static struct regfast_owner owners[REGFAST_OWNERS_MAX];
    int got;
    if (options->across != nullptr) {
        got =
            regfast_owners_across_zones(options->client, arguments[0], arguments[1],
                                        strlen(arguments[1]), count, owners, error, sizeof(error));
    } else {
        got = regfast_owners(options->client, arguments[0], arguments[1], strlen(arguments[1]),
                             count, owners, error, sizeof(error));
    }
    if (got < 0) {
        return rf_cli_fail_call(options, arguments[0], got, error);
    }
    return options->json ? print_owners_json(arguments, owners, got) : print_owners(owners, got);
}

/* ---- members ---- */

/* A script finds the same text in the column META. */
static void print_problems(const struct cli_listing *listing)
{
    static const struct rf_column columns[] = {{"MEMBER", RF_TEXT}, {"HANDOVER PROBLEM", RF_PROSE}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    bool has_problem = false;
    for (size_t i = 0; i < listing->count; i++) {
        const char *problem = rf_cli_handover_problem(listing->members[i]);
        if (problem != nullptr) {
            rf_table_add(&table, "%s", listing->members[i]->id);
            rf_table_add(&table, "%s", problem);
            has_problem = true;
        }
    }
    if (has_problem) {
        rf_cli_print("\n");
        rf_table_print(&table, stdout);
    }
}

static int print_members(const struct regfast_member_list *list, const struct cli_listing *listing)
{
    const bool is_tty = rf_terminal(stdout).is_tty; /* later it would replace a write's errno */
    bool has_meta = !is_tty; /* a script gets these two columns in any case */
    bool has_leases = false;
    size_t load_columns = 0;
    for (size_t i = 0; i < listing->count; i++) {
        has_meta |= rf_cli_shows_meta(listing->members[i]);
        has_leases |= listing->members[i]->source != REGFAST_SOURCE_GOSSIP;
        load_columns = MAX(load_columns, rf_cli_load_columns_count(listing->members[i]));
    }
    const bool has_source = has_meta || has_leases;
    const double mean = rf_cli_load_mean(list, 0);
    struct rf_column columns[10 + CLI_LOAD_COLUMNS] = {
        {"MEMBER", RF_TEXT},  {"ADDR", RF_TEXT},    {"WEIGHT", RF_NUMBER},  {"STATE", RF_STATE},
        {"HEALTH", RF_STATE}, {"IN RING", RF_TEXT}, {"REASON", RF_MESSAGE}, {"AGE", RF_NUMBER}};
    struct rf_table table = {.columns = columns, .columns_count = 8, .is_list = true};
    if (has_source) {
        columns[table.columns_count++] = (struct rf_column){"SOURCE", RF_VERBATIM};
    }
    if (has_meta) {
        columns[table.columns_count++] = (struct rf_column){"META", RF_TEXT};
    }
    for (size_t i = 0; i < load_columns; i++) {
        columns[table.columns_count++] = rf_cli_load_columns[i];
    }
    for (size_t i = 0; i < listing->count; i++) {
        const struct regfast_member *member = listing->members[i];
        rf_table_add(&table, "%s", member->id);
        rf_table_add(&table, "%s", member->addr);
        rf_table_add(&table, "%" PRIu32, member->weight);
        rf_table_add(&table, "%s", rf_cli_state(member));
        rf_table_add(&table, "%s", rf_cli_health(member));
        rf_table_add(&table, "%s", member->in_ring ? "yes" : "no");
        rf_cli_add_reason(&table, member);
        rf_cli_add_since(&table, member->since_ms);
        if (has_source) {
            rf_table_add(&table, "%s", regfast_source_name(member->source));
        }
        if (has_meta) {
            rf_cli_add_meta(&table, member);
        }
        if (load_columns > 0) {
            rf_cli_add_load(&table, member, mean, load_columns, false);
        }
    }
    if (listing->count > 0) {
        rf_table_print(&table, stdout);
    }
    rf_cli_print_omitted(&listing->counts);
    if (is_tty) {
        print_problems(listing);
    }
    return CLI_OK;
}

static int print_members_json(const char *group, const struct regfast_member_list *list,
                              const struct cli_listing *listing)
{
    return rf_cli_print_json(rf_cli_json_with_token(
        json_pack("{s:o, s:I, s:o, s:o, s:b, s:o, s:o}", "group", rf_cli_json_name(group),
                  "version", (json_int_t)list->version, "digest", rf_cli_json_digest(list->digest),
                  "placement", rf_cli_json_name(list->placement), "panic", list->panic, "omitted",
                  rf_cli_json_omitted(listing), "members", rf_cli_json_listing(listing)),
        list->fencing_token));
}

int rf_cli_members(const struct cli_options *options)
{
    char error[REGFAST_ERROR_SIZE];
    struct regfast_member_list *list;
    int code = regfast_members(options->client, options->arguments[0], &list, error, sizeof(error));
    if (code < 0) {
        return rf_cli_fail_call(options, options->arguments[0], code, error);
    }
    struct cli_listing listing;
    rf_cli_listing_init(&listing, options, list);
    const int status = options->json ? print_members_json(options->arguments[0], list, &listing)
                                     : print_members(list, &listing);
    rf_cli_listing_fini(&listing);
    regfast_member_list_free(list);
    return status;
}

/* ---- info ---- */

static int print_info(const struct regfast_info_list *list)
{
    static const struct rf_column columns[] = {{"NAME", RF_VERBATIM}, {"VALUE", RF_PROSE}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_info *entry = list->entries[i];
        rf_table_add(&table, "%s", entry->name);
        if (entry->type == REGFAST_INFO_TEXT) {
            rf_table_add(&table, "%s", entry->text);
        } else {
            rf_table_add(&table, "%" PRIu64, entry->number);
        }
    }
    rf_table_print(&table, stdout);
    return CLI_OK;
}

static int print_info_json(const struct regfast_info_list *list)
{
    json_t *object = json_object();
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_info *entry = list->entries[i];
        bool is_text = entry->type == REGFAST_INFO_TEXT;
        (void)json_object_set_new(object, entry->name,
                                  is_text ? rf_cli_json_name(entry->text)
                                          : json_integer((json_int_t)entry->number));
    }
    return rf_cli_print_json(object);
}

int rf_cli_info(const struct cli_options *options)
{
    char error[REGFAST_ERROR_SIZE];
    struct regfast_info_list *list;
    int code = regfast_info(options->client, &list, error, sizeof(error));
    if (code < 0) {
        return rf_cli_fail_call(options, nullptr, code, error);
    }
    int status = options->json ? print_info_json(list) : print_info(list);
    regfast_info_list_free(list);
    return status;
}

/* ---- ping ---- */

/* A reply to PING is stale also before the registry has joined. Only INFO tells, if it is granted.
 */
static int fail_stale(const struct cli_options *options)
{
    bool has_joined = true;
    struct regfast_info_list *list;
    if (regfast_info(options->client, &list, nullptr, 0) == 0) {
        for (size_t i = 0; i < list->count; i++) {
            const struct regfast_info *entry = list->entries[i];
            if (strcmp(entry->name, "cluster_state") == 0 && entry->type == REGFAST_INFO_TEXT) {
                has_joined = strcmp(entry->text, "unavailable") != 0;
            }
        }
        regfast_info_list_free(list);
    }
    return rf_cli_fail(
        REGFAST_EUNAVAILABLE,
        has_joined ? "%s answers, but it is stale: it is not synchronized with the other registries"
                   : "%s answers, but it has not joined any of its -registries; see its log",
        regfast_last_registry(options->client));
}

int rf_cli_ping(const struct cli_options *options)
{
    static const struct rf_column columns[] = {{"REGISTRY", RF_TEXT}, {"TIME", RF_VERBATIM}};
    char error[REGFAST_ERROR_SIZE];
    uint64_t time_ns;
    int code = regfast_ping(options->client, &time_ns, error, sizeof(error));
    if (code < 0) {
        return rf_cli_fail_call(options, nullptr, code, error);
    }
    if (regfast_last_cluster_state(options->client) == REGFAST_CLUSTER_STALE) {
        return fail_stale(options);
    }
    if (options->json) {
        return rf_cli_print_json(json_pack("{s:s, s:I}", "server",
                                           regfast_last_registry(options->client), "time_ns",
                                           (json_int_t)time_ns));
    }
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    rf_table_add(&table, "%s", regfast_last_registry(options->client));
    rf_table_add(&table, "%" PRIu64 " us", time_ns / 1000);
    rf_table_print(&table, stdout);
    return CLI_OK;
}
