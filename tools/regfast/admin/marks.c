/* SPDX-License-Identifier: MIT
 *
 * marks.c - regfast weight, unweight, pin, unpin and rebalancing.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "core/base/text.h"
#include "core/value/mark.h"
#include "tools/regfast/print/failure.h"
#include "tools/regfast/query/api.h"
#include "tools/regfast/query/load.h"

/* ---- lists ---- */

static void add_row(struct rf_table *table, enum rf_mark_kind kind, const json_t *mark)
{
    rf_table_add(table, "%s", rf_cli_field(mark, "group", "-"));
    if (kind == RF_MARK_PIN) {
        const char *key = rf_cli_field(mark, "key", nullptr);
        rf_table_add(table, "%s%s", key != nullptr ? "" : "hash:",
                     key != nullptr ? key : rf_cli_field(mark, "position", "-"));
    }
    if (kind != RF_MARK_REBALANCING_OFF) {
        rf_table_add(table, "%s", rf_cli_field(mark, "id", "-"));
    }
    if (kind == RF_MARK_WEIGHT) {
        rf_table_add(table, "%lld", rf_cli_number(mark, "weight"));
    }
    rf_table_add(table, "%s",
                 kind == RF_MARK_REBALANCING_OFF ? "off" : rf_cli_field(mark, "state", "-"));
    rf_table_add(table, "%s", rf_cli_field(mark, "since", "-"));
    rf_table_add(table, "%s", rf_cli_field(mark, "reason", "-"));
}

static void print_marks(enum rf_mark_kind kind, const json_t *marks)
{
    static const struct rf_column weights[] = {{"GROUP", RF_TEXT},     {"MEMBER", RF_TEXT},
                                               {"WEIGHT", RF_NUMBER},  {"STATE", RF_TEXT},
                                               {"SINCE", RF_VERBATIM}, {"REASON", RF_PROSE}};
    static const struct rf_column pins[] = {{"GROUP", RF_TEXT},     {"KEY", RF_TEXT},
                                            {"MEMBER", RF_TEXT},    {"STATE", RF_TEXT},
                                            {"SINCE", RF_VERBATIM}, {"REASON", RF_PROSE}};
    static const struct rf_column groups[] = {
        {"GROUP", RF_TEXT}, {"REBALANCING", RF_TEXT}, {"SINCE", RF_VERBATIM}, {"REASON", RF_PROSE}};
    struct rf_table tables[RF_MARK_KINDS_COUNT] = {
        [RF_MARK_WEIGHT] = {RF_TABLE(weights), .is_list = true},
        [RF_MARK_PIN] = {RF_TABLE(pins), .is_list = true},
        [RF_MARK_REBALANCING_OFF] = {RF_TABLE(groups), .is_list = true},
    };
    for (size_t i = 0; i < json_array_size(marks); i++) {
        add_row(&tables[kind], kind, json_array_get(marks, i));
    }
    rf_table_print(&tables[kind], stdout);
}

/* Prints the members of the group that is the only argument. Takes `result`, which has its mark. */
static int print_rebalancing(const struct cli_options *options, json_t *result)
{
    char error[REGFAST_ERROR_SIZE];
    const struct regfast_member_list none = {};
    struct regfast_member_list *members = nullptr;
    const char *group = options->arguments[0];
    const int code = regfast_members(options->client, group, &members, error, sizeof(error));
    if (code < 0 && code != REGFAST_ENOTFOUND) {
        return rf_cli_fail_call(options, group, code, error);
    }
    const bool is_off = json_array_size(json_object_get(result, "marks")) > 0;
    int status = CLI_OK;
    if (options->json) {
        (void)json_object_set_new(result, "members",
                                  rf_cli_json_rebalancing(code == 0 ? members : &none, is_off));
        status = rf_cli_print_json(json_incref(result));
    } else {
        rf_cli_print_rebalancing(code == 0 ? members : &none, is_off);
    }
    regfast_member_list_free(members);
    return status;
}

/* Lists the marks of all groups, or of the one that is the only argument. */
static int list(const struct cli_options *options, enum rf_mark_kind kind, const char *usage)
{
    if (options->arguments_count > 1 || options->reason != nullptr || options->force) {
        return rf_cli_fail(-EINVAL, "%s, or at most GROUP for a list", usage);
    }
    char group[CLI_ESCAPED_SIZE] = "";
    if (options->arguments_count == 1 &&
        rf_cli_escape("GROUP", options->arguments[0], group) != CLI_OK) {
        return CLI_USAGE;
    }
    char path[CLI_PATH_SIZE];
    snprintf(path, sizeof(path), "/v1/marks?kind=%s&group=%s", rf_mark_kind_names[kind], group);
    json_auto_t *result = nullptr;
    struct rf_error err = {};
    const int code = rf_cli_api_send(options, "GET", path, nullptr, &result, &err);
    if (code < 0) {
        return rf_cli_fail(code, "%s", err.text);
    }
    if (kind == RF_MARK_REBALANCING_OFF && options->arguments_count == 1 &&
        options->admin == nullptr) {
        return print_rebalancing(options, result);
    }
    if (options->json) {
        return rf_cli_print_json(json_incref(result));
    }
    print_marks(kind, json_object_get(result, "marks"));
    return CLI_OK;
}

/* ---- changes ---- */

/* Returns an exit code. */
static int format_path(const struct rf_mark *mark, char path[CLI_PATH_SIZE])
{
    char group[CLI_ESCAPED_SIZE];
    char subject[CLI_ESCAPED_SIZE];
    if (rf_cli_escape("GROUP", mark->group, group) != CLI_OK) {
        return CLI_USAGE;
    }
    if (mark->kind == RF_MARK_REBALANCING_OFF) {
        snprintf(path, CLI_PATH_SIZE, "/v1/groups/%s/rebalancing-off", group);
        return CLI_OK;
    }
    const bool is_pin = mark->kind == RF_MARK_PIN;
    if (rf_cli_escape(is_pin ? "KEY" : "ID", is_pin ? mark->key : mark->id, subject) != CLI_OK) {
        return CLI_USAGE;
    }
    snprintf(path, CLI_PATH_SIZE,
             is_pin ? "/v1/groups/%s/pins/%s" : "/v1/groups/%s/members/%s/weight", group, subject);
    return CLI_OK;
}

static json_t *body_of(const struct cli_options *options, const struct rf_mark *mark)
{
    return json_pack("{s:o*, s:s*, s:s*, s:b}", "weight",
                     mark->kind == RF_MARK_WEIGHT ? json_integer(mark->weight) : nullptr, "id",
                     mark->kind == RF_MARK_PIN ? mark->id : nullptr, "reason", options->reason,
                     "force", options->force);
}

static void print_change(const struct rf_mark *mark)
{
    if (mark->kind == RF_MARK_REBALANCING_OFF) {
        rf_cli_print("turned rebalancing %s", mark->is_lifted ? "on" : "off");
    } else if (mark->kind == RF_MARK_PIN && mark->is_lifted) {
        rf_cli_print("unpinned '%s'", mark->key);
    } else if (mark->kind == RF_MARK_PIN) {
        rf_cli_print("pinned '%s' to '%s'", mark->key, mark->id);
    } else if (mark->is_lifted) {
        rf_cli_print("restored the own weight of '%s'", mark->id);
    } else {
        rf_cli_print("set the weight of '%s' to %" PRIu32, mark->id, mark->weight);
    }
    rf_cli_print(" in group '%s'\n", mark->group);
}

static int check_printable(const char *what, const char *text)
{
    if (text != nullptr && !rf_text_is_printable(text)) {
        return rf_cli_fail(-EINVAL, "%s %s: only printable characters are allowed", what,
                           RF_QUOTED(text));
    }
    return CLI_OK;
}

/* The group is the first argument. */
static int change(const struct cli_options *options, struct rf_mark mark)
{
    mark.group = options->arguments[0];
    char path[CLI_PATH_SIZE];
    if (check_printable("-reason", options->reason) != CLI_OK ||
        check_printable("ID", mark.id) != CLI_OK || format_path(&mark, path) != CLI_OK) {
        return CLI_USAGE;
    }
    json_auto_t *body = mark.is_lifted ? nullptr : body_of(options, &mark);
    json_auto_t *result = nullptr;
    struct rf_error err = {};
    const int code =
        rf_cli_api_send(options, mark.is_lifted ? "DELETE" : "PUT", path, body, &result, &err);
    if (result != nullptr && options->json) {
        (void)rf_cli_print_json(json_incref(result)); /* it fails only without a document */
    } else if (result != nullptr) {
        print_change(&mark);
    }
    return code < 0 ? rf_cli_fail(code, "%s", err.text) : CLI_OK;
}

int rf_cli_weight(const struct cli_options *options)
{
    if (options->arguments_count < 3) {
        return list(options, RF_MARK_WEIGHT, "weight: expected GROUP, ID and N");
    }
    uint64_t weight = 0;
    struct rf_error err;
    if (rf_options_parse_number("weight: N", options->arguments[2], 1, RF_REPLICAS_MAX, &weight,
                                &err) < 0) {
        return rf_cli_fail(-EINVAL, "%s; regfast drain takes a member out of the ring", err.text);
    }
    return change(options, (struct rf_mark){.kind = RF_MARK_WEIGHT,
                                            .id = options->arguments[1],
                                            .weight = (uint32_t)weight});
}

int rf_cli_unweight(const struct cli_options *options)
{
    return change(
        options,
        (struct rf_mark){.kind = RF_MARK_WEIGHT, .is_lifted = true, .id = options->arguments[1]});
}

int rf_cli_pin(const struct cli_options *options)
{
    if (options->arguments_count < 3) {
        return list(options, RF_MARK_PIN, "pin: expected GROUP, KEY and ID");
    }
    return change(options, (struct rf_mark){.kind = RF_MARK_PIN,
                                            .key = options->arguments[1],
                                            .id = options->arguments[2]});
}

int rf_cli_unpin(const struct cli_options *options)
{
    return change(
        options,
        (struct rf_mark){.kind = RF_MARK_PIN, .is_lifted = true, .key = options->arguments[1]});
}

int rf_cli_rebalancing(const struct cli_options *options)
{
    if (options->arguments_count < 2) {
        return list(options, RF_MARK_REBALANCING_OFF, "rebalancing: expected GROUP and on or off");
    }
    const bool is_on = strcmp(options->arguments[1], "on") == 0;
    if (!is_on && strcmp(options->arguments[1], "off") != 0) {
        return rf_cli_fail(-EINVAL, "rebalancing: %s: expected on or off",
                           RF_QUOTED(options->arguments[1]));
    }
    return change(options, (struct rf_mark){.kind = RF_MARK_REBALANCING_OFF, .is_lifted = is_on});
}
