/* SPDX-License-Identifier: MIT
 *
 * verify.c - regfast verify checks that all registries give the same answers.
 *
 * The most common catalog digest is the reference; in a tie, the first in the list wins. Where a
 * digest differs, the group digests locate the difference. A change may still be propagating, so
 * the check is retried for a while.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/connection/credentials.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/thread.h"
#include "tools/common/table.h"
#include "tools/regfast/print/failure.h"
#include "tools/regfast/program.h"

enum { RETRY_MS = 200 };

struct registry {
    const struct regfast_member *member;
    struct regfast_client *client;
    struct regfast_group_list *groups; /* NULL if it did not answer */
    char placement[REGFAST_NAME_SIZE];
    char tokens_digest[17]; /* empty if it has no tokens, or does not tell */
    char error[REGFAST_ERROR_SIZE];
    int code; /* of `error` */
    bool differs;
};

struct check {
    const struct cli_options *options;
    struct regfast_member_list *list;
    struct registry *registries;
    size_t count;
    const struct registry *reference;      /* a registry of the majority; NULL if none answered */
    const struct registry *tokens_pair[2]; /* two with different tokens; [1] is NULL if none */
    size_t differ_count;
    size_t unavailable_count;
};

/* ---- querying ---- */

static void read_settings(struct registry *registry)
{
    struct regfast_info_list *list;
    registry->placement[0] = '\0';
    int code = regfast_info(registry->client, &list, registry->error, sizeof(registry->error));
    if (rf_is_refusal(code)) {
        strcpy(registry->placement, "-"); /* it needs the grant monitor; the digests do not */
        return;
    }
    if (code < 0) {
        regfast_group_list_free(registry->groups);
        registry->groups = NULL;
        return;
    }
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_info *entry = &list->entries[i];
        if (entry->type == REGFAST_INFO_TEXT && strcmp(entry->name, "placement") == 0) {
            (void)snprintf(registry->placement, sizeof(registry->placement), "%s", entry->text);
        }
        if (entry->type == REGFAST_INFO_TEXT && strcmp(entry->name, "tokens_digest") == 0) {
            (void)snprintf(registry->tokens_digest, sizeof(registry->tokens_digest), "%s",
                           entry->text);
        }
    }
    regfast_info_list_free(list);
}

static void *query(void *context)
{
    struct registry *registry = context;
    regfast_group_list_free(registry->groups);
    registry->groups = NULL;
    if (registry->client == NULL) { /* its address is invalid, and `error` is set */
        return NULL;
    }
    struct regfast_group_list *groups;
    registry->code =
        regfast_groups(registry->client, &groups, registry->error, sizeof(registry->error));
    if (registry->code == 0) {
        registry->groups = groups;
        read_settings(registry);
    }
    return NULL;
}

/* ---- comparing ---- */

static size_t count_equal(const struct check *check, uint64_t digest)
{
    size_t count = 0;
    for (size_t i = 0; i < check->count; i++) {
        const struct regfast_group_list *groups = check->registries[i].groups;
        count += groups != NULL && groups->digest == digest ? 1 : 0;
    }
    return count;
}

static void compare(struct check *check)
{
    size_t most = 0;
    uint64_t digest = 0; /* of the majority */
    check->reference = NULL;
    check->differ_count = 0;
    check->unavailable_count = 0;
    for (size_t i = 0; i < check->count; i++) {
        const struct registry *registry = &check->registries[i];
        if (registry->groups == NULL) {
            check->unavailable_count++;
            continue;
        }
        size_t count = count_equal(check, registry->groups->digest);
        if (count > most) {
            most = count;
            digest = registry->groups->digest;
            check->reference = registry;
        }
    }
    for (size_t i = 0; i < check->count; i++) {
        struct registry *registry = &check->registries[i];
        registry->differs = registry->groups != NULL && registry->groups->digest != digest;
        check->differ_count += registry->differs ? 1 : 0;
    }
}

/* The majority means nothing here: a revocation may have reached only one registry. */
static void compare_tokens(struct check *check)
{
    const struct registry **pair = check->tokens_pair;
    pair[0] = pair[1] = NULL;
    for (size_t i = 0; i < check->count && pair[1] == NULL; i++) {
        const struct registry *registry = &check->registries[i];
        if (registry->tokens_digest[0] == '\0') {
            continue;
        }
        if (pair[0] == NULL) {
            pair[0] = registry;
        } else if (strcmp(pair[0]->tokens_digest, registry->tokens_digest) != 0) {
            pair[1] = registry;
        }
    }
}

static bool all_agree(const struct check *check)
{
    return check->differ_count + check->unavailable_count == 0 && check->tokens_pair[1] == NULL;
}

static int compare_name(const void *name, const void *group)
{
    return strcmp(name, ((const struct regfast_group *)group)->name);
}

static const struct regfast_group *find_group(const struct registry *registry, const char *name)
{
    const struct regfast_group_list *list = registry->groups; /* sorted by name */
    return list->count == 0
               ? NULL
               : bsearch(name, list->groups, list->count, sizeof(list->groups[0]), compare_name);
}

/* 0 for an unknown group, which answers like a group with an empty ring. */
static uint64_t digest_of(const struct registry *registry, const char *name)
{
    const struct regfast_group *group = find_group(registry, name);
    return group != NULL ? group->digest : 0;
}

/* ---- printing ---- */

typedef void on_difference(void *context, const struct registry *registry, const char *what,
                           uint64_t digest, uint64_t majority_digest);

/*
 * Calls `visit` for each group in which a registry differs from the majority. There are none if
 * only its -placement differs and no group uses that default.
 */
static void each_difference(const struct check *check, on_difference *visit, void *context)
{
    const struct registry *most = check->reference;
    if (check->differ_count == 0) {
        return;
    }
    RF_ASSERT(most != NULL && most->groups != NULL);
    for (size_t i = 0; i < check->count; i++) {
        const struct registry *registry = &check->registries[i];
        RF_ASSERT(!registry->differs || registry->groups != NULL);
        for (size_t at = 0; registry->differs && at < registry->groups->count; at++) {
            const struct regfast_group *group = &registry->groups->groups[at];
            uint64_t digest = digest_of(most, group->name);
            if (digest != group->digest) {
                visit(context, registry, group->name, group->digest, digest);
            }
        }
        for (size_t at = 0; registry->differs && at < most->groups->count; at++) {
            const struct regfast_group *group = &most->groups->groups[at];
            if (group->digest != 0 && find_group(registry, group->name) == NULL) {
                visit(context, registry, group->name, 0, group->digest);
            }
        }
    }
}

static const char *verdict_of(const struct registry *registry)
{
    if (registry->groups == NULL) {
        return "no answer";
    }
    return registry->differs ? "differs" : "agrees";
}

static void add_difference(void *context, const struct registry *registry, const char *what,
                           uint64_t digest, uint64_t majority_digest)
{
    struct rf_table *table = context;
    rf_table_add(table, "%s", registry->member->id);
    rf_table_add(table, "%s", what);
    rf_table_add(table, "%016" PRIx64, digest);
    rf_table_add(table, "%016" PRIx64, majority_digest);
}

static int print_differences(const struct check *check)
{
    static const struct rf_column columns[] = {{"REGISTRY", RF_TEXT},
                                               {"GROUP", RF_TEXT},
                                               {"DIGEST", RF_VERBATIM},
                                               {"MAJORITY DIGEST", RF_VERBATIM}};
    struct rf_table table = {RF_TABLE(columns)};
    each_difference(check, add_difference, &table);
    if (table.count == 0) {
        return CLI_OK;
    }
    (void)putchar('\n');
    return rf_cli_print_table(&table);
}

static int print_text(const struct check *check)
{
    static const struct rf_column columns[] = {{"REGISTRY", RF_TEXT},      {"ADDR", RF_VERBATIM},
                                               {"STATE", RF_STATE},        {"VERSION", RF_NUMBER},
                                               {"PLACEMENT", RF_VERBATIM}, {"DIGEST", RF_TEXT},
                                               {"VERDICT", RF_STATE}};
    struct rf_table table = {RF_TABLE(columns)};
    for (size_t i = 0; i < check->count; i++) {
        const struct registry *registry = &check->registries[i];
        rf_table_add(&table, "%s", registry->member->id);
        rf_table_add(&table, "%s", registry->member->addr);
        rf_table_add(&table, "%s", regfast_member_state_name(registry->member->state));
        if (registry->groups != NULL) {
            rf_table_add(&table, "%" PRIu64, registry->groups->version);
            rf_table_add(&table, "%s", registry->placement);
            rf_table_add(&table, "%016" PRIx64, registry->groups->digest);
        } else {
            rf_table_add(&table, "-");
            rf_table_add(&table, "-");
            rf_table_add(&table, "-");
        }
        rf_table_add(&table, "%s", verdict_of(registry));
    }
    int status = rf_cli_print_table(&table);
    return status == CLI_OK ? print_differences(check) : status;
}

static void append_difference(void *context, const struct registry *registry, const char *what,
                              uint64_t digest, uint64_t majority_digest)
{
    json_t *list = context;
    (void)json_array_append_new(
        list, json_pack("{s:o, s:o, s:o, s:o}", "registry", rf_cli_json_name(registry->member->id),
                        "group", rf_cli_json_name(what), "digest", rf_cli_json_digest(digest),
                        "majority_digest", rf_cli_json_digest(majority_digest)));
}

static json_t *json_registry(const struct registry *registry)
{
    const struct regfast_member *member = registry->member;
    json_t *object =
        json_pack("{s:o, s:o, s:s, s:s}", "id", rf_cli_json_name(member->id), "addr",
                  rf_cli_json_name(member->addr), "state", regfast_member_state_name(member->state),
                  "verdict", verdict_of(registry));
    if (object != NULL && registry->groups != NULL) {
        (void)json_object_set_new(object, "version",
                                  json_integer((json_int_t)registry->groups->version));
        (void)json_object_set_new(object, "placement", rf_cli_json_name(registry->placement));
        (void)json_object_set_new(object, "digest", rf_cli_json_digest(registry->groups->digest));
    } else if (object != NULL) {
        (void)json_object_set_new(object, "error", rf_cli_json_name(registry->error));
    }
    return object;
}

static int print_json(const struct check *check)
{
    json_t *registries = json_array();
    json_t *differences = json_array();
    for (size_t i = 0; i < check->count; i++) {
        (void)json_array_append_new(registries, json_registry(&check->registries[i]));
    }
    each_difference(check, append_difference, differences);
    return rf_cli_print_json(json_pack(
        "{s:b, s:I, s:I, s:I, s:o, s:o}", "equal", all_agree(check), "agree",
        (json_int_t)(check->count - check->differ_count - check->unavailable_count), "differ",
        (json_int_t)check->differ_count, "unavailable", (json_int_t)check->unavailable_count,
        "registries", registries, "differences", differences));
}

/* ---- the command ---- */

/* Skips registries that left. Failed ones are queried: they should answer, or be force-left. */
static int open_registries(struct check *check)
{
    struct regfast_options client_options = check->options->connection;
    client_options.call_timeout_ms = (uint32_t)check->options->timeout_ms;
    check->registries = calloc(check->list->count + 1, sizeof(check->registries[0]));
    if (check->registries == NULL) {
        return rf_cli_fail(-ENOMEM, "out of memory for %zu registries", check->list->count);
    }
    for (size_t i = 0; i < check->list->count; i++) {
        const struct regfast_member *member = &check->list->members[i];
        if (member->state == REGFAST_MEMBER_LEFT) {
            continue;
        }
        struct registry *registry = &check->registries[check->count++];
        registry->member = member;
        if (regfast_open(member->addr, &client_options, &registry->client, registry->error,
                         sizeof(registry->error)) < 0) {
            registry->client = NULL; /* it advertises an invalid address */
        }
    }
    return CLI_OK;
}

static void close_registries(struct check *check)
{
    for (size_t i = 0; i < check->count; i++) {
        regfast_group_list_free(check->registries[i].groups);
        regfast_close(check->registries[i].client);
    }
    free(check->registries);
    check->registries = NULL;
    check->count = 0;
    regfast_member_list_free(check->list);
    check->list = NULL;
}

/* Lists the registries and queries each of them. */
static int check_once(struct check *check)
{
    char error[REGFAST_ERROR_SIZE];
    close_registries(check);
    int code = regfast_members(check->options->client, CLI_REGISTRY_GROUP, &check->list, error,
                               sizeof(error));
    if (code < 0) {
        return rf_cli_fail_call(check->options, NULL, code, error);
    }
    int status = open_registries(check);
    if (status == CLI_OK) {
        /* In parallel, so that timeouts overlap and the answers are nearly simultaneous. */
        rf_thread_each(query, check->registries, check->count, sizeof(check->registries[0]));
        compare(check);
        compare_tokens(check);
    }
    return status;
}

static int fail_check(const struct check *check)
{
    if (check->differ_count > 0) {
        return rf_cli_fail(-EIO, "verify: %zu of %zu registries differ from the majority",
                           check->differ_count, check->count);
    }
    const struct registry *const *pair = check->tokens_pair;
    if (pair[1] != NULL) {
        return rf_cli_fail(
            -EIO,
            "verify: '%s' and '%s' have different tokens files, whose SHA-256 begins with %s and "
            "%s; copy the current one to every registry, and send it SIGHUP",
            pair[0]->member->id, pair[1]->member->id, pair[0]->tokens_digest,
            pair[1]->tokens_digest);
    }
    for (size_t i = 0; i < check->count; i++) {
        const struct registry *registry = &check->registries[i];
        if (registry->groups == NULL) {
            return rf_cli_fail(
                rf_is_refusal(registry->code) ? registry->code : REGFAST_EUNAVAILABLE,
                "verify: %zu of %zu registries do not answer: '%s': %s", check->unavailable_count,
                check->count, registry->member->id, registry->error);
        }
    }
    return CLI_OK;
}

int rf_cli_verify(const struct cli_options *options)
{
    uint64_t end_ns = rf_clock_ns() + options->wait_ms * RF_MS;
    struct check check = {.options = options};
    int status = check_once(&check);
    while (status == CLI_OK && !all_agree(&check) && rf_clock_ns() < end_ns) {
        rf_clock_sleep(RETRY_MS * RF_MS);
        status = check_once(&check);
    }
    if (status == CLI_OK) {
        status = options->json ? print_json(&check) : print_text(&check);
    }
    status = status == CLI_OK ? fail_check(&check) : status;
    close_registries(&check);
    return status;
}
