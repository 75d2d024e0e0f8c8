/* SPDX-License-Identifier: MIT
 *
 * explain_at.c - regfast explain -at finds the member that owned a key at an earlier time.
 *
 * It undoes the later changes in a registry's member list, and builds that ring. The digest that
 * the registry has recorded must match, so a history with holes never gives a wrong owner.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/catalog/digest.h"
#include "core/catalog/weighted.h"
#include "tools/regfast/history/time.h"
#include "tools/regfast/query/api.h"

/* A group at some time, according to one registry. */
struct past {
    json_t *members; /* id -> member */
    struct rf_placement_spec spec;
    char server[RF_HOST_PORT_TEXT_SIZE];
    bool is_in_gap;
};

struct search {
    const char *group;
    char escaped[CLI_ESCAPED_SIZE];
    char time[RF_TIME_TEXT_SIZE]; /* in the format of the API, whose times compare as text */
    struct past found;            /* `members` is NULL until there is a result */
};

static bool is_in_ring(const json_t *member)
{
    return json_is_true(json_object_get(member, "in_ring"));
}

/* A member's pins as in core/value/pins.h, or NULL. The caller frees them. */
static char *pins_of(const json_t *member)
{
    const json_t *list = json_object_get(member, "pins");
    const size_t count = json_array_size(list);
    char *pins = count > 0 ? rf_alloc(count * RF_PIN_DIGITS + 1) : nullptr;
    for (size_t i = 0; i < count; i++) {
        const char *position = json_string_value(json_array_get(list, i));
        (void)rf_pins_set_last(pins, i, position != nullptr ? strtoull(position, nullptr, 16) : 0);
    }
    return pins;
}

/* ---- going back ---- */

static bool has_digest(const struct search *search, const struct past *past, const char *placement,
                       const char *digest)
{
    uint64_t sum = 0;
    const char *id;
    json_t *member;
    json_object_foreach(past->members, id, member)
    {
        char meta[RF_META_TEXT_SIZE];
        snprintf(meta, sizeof(meta), RF_ZONE_KEY "=%s\n",
                 rf_cli_field(json_object_get(member, "meta"), RF_ZONE_KEY, ""));
        char *pins = pins_of(member);
        const struct rf_member value = {.disabled_points =
                                            rf_cli_field(member, "disabled_points", nullptr),
                                        .pins = pins,
                                        .group = search->group,
                                        .meta = meta,
                                        .id = id,
                                        .addr = rf_cli_field(member, "addr", ""),
                                        .hash_key = rf_cli_field(member, "hash_key", nullptr),
                                        .weight = (uint32_t)rf_cli_number(member, "weight")};
        const bool is_valid = !is_in_ring(member) || rf_member_check(&value, nullptr) == 0;
        sum += is_valid && is_in_ring(member) ? rf_digest_member(&value) : 0;
        free(pins);
        if (!is_valid) {
            return false;
        }
    }
    return rf_digest_group(placement, sum) == strtoull(digest, nullptr, 16);
}

/* `group` is NULL if there is none now. Returns whether the result is the recorded ring. */
static bool undo(const struct search *search, const json_t *group, const json_t *changes,
                 struct past *past)
{
    const json_t *members = json_object_get(group, "members");
    for (size_t i = 0; i < json_array_size(members); i++) {
        json_t *member = json_array_get(members, i);
        (void)json_object_set(past->members, rf_cli_field(member, "id", ""), member);
    }
    const char *digest = rf_cli_field(group, "digest", "0");
    const char *placement = rf_cli_field(group, "placement", "v2");
    for (size_t i = 0; i < json_array_size(changes); i++) {
        const json_t *change = json_array_get(changes, i);
        const char *id = rf_cli_field(change, "id", nullptr);
        if (strcmp(rf_cli_field(change, "time", ""), search->time) <= 0) {
            break;
        }
        if (id != nullptr) { /* null is not in the ring; a failure shows in the digest */
            (void)json_object_set(past->members, id, json_object_get(change, "before"));
        }
        digest = rf_cli_field(change, "previous_digest", "");
        placement = rf_cli_field(change, "previous_placement", "v2");
    }
    return rf_placement_listed_parse(placement, &past->spec, nullptr) == 0 &&
           has_digest(search, past, placement, digest);
}

static bool is_in_gap(const json_t *gaps, const char *time)
{
    for (size_t i = 0; i < json_array_size(gaps); i++) {
        const json_t *gap = json_array_get(gaps, i);
        if (strcmp(rf_cli_field(gap, "from", ""), time) < 0 &&
            strcmp(time, rf_cli_field(gap, "to", "")) < 0) {
            return true;
        }
    }
    return false;
}

/* REGFAST_EUNAVAILABLE: another registry may know better, even if this sets `found`. */
static int go_back(const struct cli_api *api, struct search *search, const json_t *group,
                   const json_t *history, struct rf_error *err)
{
    const char *since = rf_cli_field(history, "since", "");
    if (strcmp(search->time, since) < 0) {
        return rf_error_set(err, REGFAST_EUNAVAILABLE,
                            "%s has the history of group %s only since %s, not for %s; another of "
                            "-registries may reach back further",
                            api->name, RF_QUOTED(search->group), since, search->time);
    }
    struct past past = {.members = json_object(),
                        .is_in_gap = is_in_gap(json_object_get(history, "gaps"), search->time)};
    if (!undo(search, group, json_object_get(history, "changes"), &past)) {
        json_decref(past.members);
        return rf_error_set(err, REGFAST_EUNAVAILABLE,
                            "%s has lost changes of group %s after %s, in a restart; name the "
                            "other registries with -registries",
                            api->name, RF_QUOTED(search->group), search->time);
    }
    (void)strcpy(past.server, api->name);
    json_decref(search->found.members);
    search->found = past;
    return past.is_in_gap ? REGFAST_EUNAVAILABLE : 0;
}

/* The history is fetched last, so it has all changes that the list shows. */
static int ask(const struct cli_api *api, void *context, struct rf_error *err)
{
    struct search *search = context;
    char path[CLI_PATH_SIZE];
    json_auto_t *group = nullptr;
    json_auto_t *history = nullptr;
    snprintf(path, sizeof(path), "/v1/groups/%s", search->escaped);
    int code = rf_cli_api_call(api, "GET", path, nullptr, &group, err);
    if (code > 0 || code == REGFAST_ENOTFOUND) {
        snprintf(path, sizeof(path), "/v1/groups/%s/history?limit=1000", search->escaped);
        code = rf_cli_api_call(api, "GET", path, nullptr, &history, err);
    }
    return code > 0 ? go_back(api, search, group, history, err) : code;
}

/* ---- the answer ---- */

static int compare_ids(const void *a, const void *b)
{
    return strcmp(((const struct rf_weighted_member *)a)->id,
                  ((const struct rf_weighted_member *)b)->id);
}

/* Sets *ret_id to NULL if the ring was empty. */
static int find_owner(const struct past *past, const char *key, const char **ret_id,
                      struct rf_error *err)
{
    struct rf_weighted_member *members =
        rf_alloc(json_object_size(past->members) * sizeof(*members));
    size_t count = 0;
    const char *id;
    json_t *member;
    json_object_foreach(past->members, id, member)
    {
        if (is_in_ring(member)) {
            members[count++] = (struct rf_weighted_member){
                id, rf_cli_field(member, "hash_key", nullptr),
                (uint32_t)rf_cli_number(member, "weight"),
                rf_cli_field(member, "disabled_points", nullptr), pins_of(member)};
        }
    }
    qsort(members, count, sizeof(*members), compare_ids);
    struct rf_weighted_ring placed = {};
    const int code = rf_weighted_ring_init(past->spec, members, count, &placed, err);
    const uint64_t hash = rf_placement_spec_hash(past->spec, key, strlen(key));
    *ret_id = placed.ring != nullptr ? members[placed.indexes[rf_ring_owner(placed.ring, hash)]].id
                                     : nullptr;
    rf_weighted_ring_fini(&placed);
    for (size_t i = 0; i < count; i++) {
        free((char *)members[i].pins);
    }
    free(members);
    return code;
}

static int print_owner(const struct cli_options *options, const struct search *search)
{
    const struct past *past = &search->found;
    const char *key = options->arguments[1];
    const char *id = nullptr;
    struct rf_error err = {};
    const int code = find_owner(past, key, &id, &err);
    if (code < 0) {
        return rf_cli_fail(code, "explain: %s", err.text);
    }
    if (past->is_in_gap) {
        (void)rf_cli_fail(0,
                          "warning: %s was down or cut off at that time, so this is the last ring "
                          "that it had recorded; name the other registries with -registries",
                          past->server);
    }
    if (id == nullptr) {
        return rf_cli_fail(REGFAST_ENOTFOUND, "group '%s' had no member in its ring at %s",
                           search->group, search->time);
    }
    const char *addr = rf_cli_field(json_object_get(past->members, id), "addr", "");
    if (options->json) {
        return rf_cli_print_json(json_pack(
            "{s:o, s:o, s:s, s:s, s:s, s:b, s:{s:s, s:s}}", "group",
            rf_cli_json_name(search->group), "key", rf_cli_json_name(key), "time", search->time,
            "server", past->server, "placement", RF_PLACEMENT_SPEC_TEXT(past->spec), "in_gap",
            past->is_in_gap, "owner", "id", id, "addr", addr));
    }
    rf_cli_print("%s -> %s (%s) at %s\n", key, id, addr, search->time);
    return CLI_OK;
}

int rf_cli_explain_at(const struct cli_options *options)
{
    struct search search = {.group = options->arguments[0]};
    const uint64_t now_ms = rf_clock_wall_ns() / RF_MS;
    uint64_t at_ms;
    if (options->verbose) {
        return rf_cli_fail(-EINVAL, "-verbose describes the present ring; remove it or -at");
    }
    if (!rf_cli_parse_time(options->at, now_ms, &at_ms)) {
        return rf_cli_fail(-EINVAL,
                           "-at %s: expected a time such as 14:05, '2026-03-01 14:05:09' or "
                           "2026-03-01T13:05:09Z, or how long ago, such as 10m or 36h",
                           RF_QUOTED(options->at));
    }
    (void)rf_clock_format(at_ms, search.time);
    if (at_ms > now_ms) {
        return rf_cli_fail(-EINVAL, "-at %s is %s, in the future; for UTC append Z",
                           RF_QUOTED(options->at), search.time);
    }
    if (rf_cli_escape("GROUP", search.group, search.escaped) != CLI_OK) {
        return CLI_USAGE;
    }
    struct rf_error err = {};
    const int code = rf_cli_api_try(options, false, ask, &search, &err);
    const int status = search.found.members != nullptr ? print_owner(options, &search)
                                                       : rf_cli_fail(code, "%s", err.text);
    json_decref(search.found.members);
    return status;
}
