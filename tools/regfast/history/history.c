/* SPDX-License-Identifier: MIT
 *
 * history.c - regfast history lists the changes of a group.
 */
#include <string.h>

#include "tools/common/terminal.h"
#include "tools/regfast/print/failure.h"
#include "tools/regfast/query/api.h"
#include "tools/regfast/query/handover.h"

/* A narrower terminal does not get ADDR and STATE. */
constexpr int WIDE_WIDTH_MIN = 110;
constexpr int NARROW_COLUMNS_COUNT = 4;

struct fetch {
    char path[CLI_PATH_SIZE];
    json_t *history;
};

static int fetch_history(const struct cli_api *api, void *context, struct rf_error *err)
{
    struct fetch *fetch = context;
    return rf_cli_api_call(api, "GET", fetch->path, nullptr, &fetch->history, err);
}

static void add_reason(struct rf_table *table, const json_t *change)
{
    const char *reason = rf_cli_field(change, "reason", "-");
    const char *output = rf_cli_field(change, "output", nullptr);
    const json_t *before = json_object_get(json_object_get(change, "before"), "weight");
    const json_t *after = json_object_get(json_object_get(change, "after"), "weight");
    if (strcmp(reason, "updated") == 0 && !json_equal(before, after)) {
        rf_table_add(table, "updated: weight %lld to %lld", json_integer_value(before),
                     json_integer_value(after));
    } else {
        rf_table_add(table, "%s%s%s", reason, output != nullptr ? ": " : "",
                     output != nullptr ? output : "");
    }
}

static void add_change(struct rf_table *table, const json_t *change)
{
    const json_t *after = json_object_get(change, "after");
    const json_t *member = json_is_object(after) ? after : json_object_get(change, "before");
    rf_table_add(table, "%s", rf_cli_field(change, "time", "-"));
    rf_table_add(table, "%s", rf_cli_field(change, "id", "-"));
    if (table->columns_count > NARROW_COLUMNS_COUNT) {
        rf_table_add(table, "%s", rf_cli_field(member, "addr", "-"));
        const bool is_joining = strcmp(rf_cli_field(change, "reason", ""), "joining") == 0;
        rf_table_add(table, "%s", is_joining ? "joining" : rf_cli_field(after, "state", "-"));
    }
    rf_table_add(table, "%s",
                 !json_is_object(member)                           ? "-"
                 : json_is_true(json_object_get(after, "in_ring")) ? "yes"
                                                                   : "no");
    add_reason(table, change);
}

static void add_gap(struct rf_table *table, const json_t *gap)
{
    rf_table_add(table, "%s", rf_cli_field(gap, "from", "-"));
    for (size_t i = 2; i < table->columns_count; i++) {
        rf_table_add(table, "-");
    }
    rf_table_add(table, "gap: this registry was down or cut off until %s",
                 rf_cli_field(gap, "to", "-"));
}

/* Oldest first, as in a log. The times have one format, so they compare as text. */
static void print_changes(const json_t *changes, const json_t *gaps)
{
    static const struct rf_column columns[] = {{"TIME", RF_VERBATIM},    {"MEMBER", RF_TEXT},
                                               {"ADDR", RF_TEXT},        {"STATE", RF_STATE},
                                               {"IN RING", RF_VERBATIM}, {"REASON", RF_PROSE}};
    const struct rf_column narrow[NARROW_COLUMNS_COUNT] = {columns[0], columns[1], columns[4],
                                                           columns[5]};
    const struct rf_terminal terminal = rf_terminal(stdout);
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    if (terminal.is_tty && terminal.columns < WIDE_WIDTH_MIN) {
        table = (struct rf_table){RF_TABLE(narrow), .is_list = true};
    }
    size_t next = 0;
    for (size_t i = json_array_size(changes); i-- > 0;) {
        const json_t *change = json_array_get(changes, i);
        const char *time = rf_cli_field(change, "time", "");
        for (const json_t *gap; (gap = json_array_get(gaps, next)) != nullptr &&
                                strcmp(rf_cli_field(gap, "from", ""), time) < 0;
             next++) {
            if (table.count > 0 || strcmp(rf_cli_field(gap, "to", ""), time) >= 0) {
                add_gap(&table, gap);
            }
        }
        add_change(&table, change);
    }
    for (; next < json_array_size(gaps); next++) {
        add_gap(&table, json_array_get(gaps, next));
    }
    rf_table_print(&table, stdout);
}

/* Tells a mistyped name from a quiet group. Returns an exit code. */
static int check_names(const struct cli_options *options)
{
    const char *group = options->arguments[0];
    char error[REGFAST_ERROR_SIZE];
    struct regfast_member_list *list;
    const int code = regfast_members(options->client, group, &list, error, sizeof(error));
    if (code < 0) {
        return rf_cli_fail_call(options, group, code, error);
    }
    bool is_known = options->arguments_count < 2;
    for (size_t i = 0; !is_known && i < list->count; i++) {
        is_known = strcmp(list->members[i]->id, options->arguments[1]) == 0;
    }
    regfast_member_list_free(list);
    return is_known ? CLI_OK
                    : rf_cli_fail(REGFAST_ENOTFOUND,
                                  "group '%s' has no member '%s', and neither has its history",
                                  group, options->arguments[1]);
}

/* The history has only the changes of the ring, so a stuck move would look complete. */
static void warn_of_handover(const struct cli_options *options)
{
    struct regfast_member_list *list;
    if (regfast_members(options->client, options->arguments[0], &list, nullptr, 0) >= 0) {
        rf_cli_warn_of_handover(options->arguments[0], list);
        regfast_member_list_free(list);
    }
}

int rf_cli_history(const struct cli_options *options)
{
    char group[CLI_ESCAPED_SIZE];
    char id[CLI_ESCAPED_SIZE] = "";
    if (rf_cli_escape("GROUP", options->arguments[0], group) != CLI_OK ||
        (options->arguments_count > 1 &&
         rf_cli_escape("ID", options->arguments[1], id) != CLI_OK)) {
        return CLI_USAGE;
    }
    struct fetch fetch = {};
    snprintf(fetch.path, sizeof(fetch.path), "/v1/groups/%s/history?id=%s&limit=%u", group, id,
             options->limit);
    struct rf_error err = {};
    const int code = rf_cli_api_try(options, false, fetch_history, &fetch, &err);
    if (code < 0) {
        return rf_cli_fail(code, "%s", err.text);
    }
    const json_t *changes = json_object_get(fetch.history, "changes");
    int status = json_array_size(changes) == 0 ? check_names(options) : CLI_OK;
    if (status == CLI_OK && options->json) {
        status = rf_cli_print_json(json_incref(fetch.history));
    } else if (status == CLI_OK && json_array_size(changes) == 0) {
        (void)rf_cli_fail(0, "no changes since %s", rf_cli_field(fetch.history, "since", "-"));
    } else if (status == CLI_OK) {
        print_changes(changes, json_object_get(fetch.history, "gaps"));
    }
    if (status == CLI_OK) {
        warn_of_handover(options);
    }
    json_decref(fetch.history);
    return status;
}
