/* SPDX-License-Identifier: MIT
 *
 * explain.c - regfast explain shows why a key belongs to a member.
 *
 * The owner is computed locally from the member list, and compared with the registry's answer.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/ring/arcs.h"
#include "core/value/pins.h"
#include "tools/common/table.h"
#include "tools/regfast/print/failure.h"
#include "tools/regfast/query/api.h"
#include "tools/regfast/query/handover.h"
#include "tools/regfast/ring/group.h"

constexpr int OWNERS_MAX = 5;   /* the owner and its successors */
constexpr int ATTEMPTS_MAX = 5; /* to get members and owners from the same version */

struct explanation {
    struct cli_ring ring;
    const char *key;
    uint64_t hash;
    struct rf_ring_location location;
    uint16_t owners[OWNERS_MAX]; /* slots, the owner first */
    size_t owners_count;
    const struct regfast_member
        *successor; /* owns the key if the owner is removed; NULL if there is no other member */
    const struct regfast_member *plain_owner; /* without pins and disabled points */
    uint32_t plain_number;                    /* of its point */
    const struct regfast_member *pinned;      /* NULL: no running member has a pin for the key */
    char absent_pin[REGFAST_NAME_SIZE];       /* the id in a pin whose member is gone, or "" */
    /* The registry's answers. */
    struct regfast_owner match;
    struct regfast_owner reported[OWNERS_MAX];
    size_t reported_count;
};

/* ---- querying ---- */

/* Returns 1 if all answers come from the same version of one registry, 0 if not, or an error. */
static int query_once(struct regfast_client *client, struct explanation *explanation, char *error)
{
    const struct cli_ring *ring = &explanation->ring;
    const char *key = explanation->key;
    int code = regfast_match(client, ring->group, key, strlen(key), &explanation->match, error,
                             REGFAST_ERROR_SIZE);
    if (code < 0) {
        return code;
    }
    bool is_same = strcmp(regfast_last_registry(client), ring->server) == 0;
    code = regfast_owners(client, ring->group, key, strlen(key), OWNERS_MAX, explanation->reported,
                          error, REGFAST_ERROR_SIZE);
    if (code < 0) {
        return code;
    }
    explanation->reported_count = (size_t)code;
    return is_same && strcmp(regfast_last_registry(client), ring->server) == 0 &&
           explanation->match.version == ring->list->version &&
           explanation->reported[0].version == ring->list->version;
}

/* Retries until the group does not change between the queries. */
static int query(const struct cli_options *options, const char *group,
                 struct explanation *explanation)
{
    char error[REGFAST_ERROR_SIZE];
    for (int attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        int status = rf_cli_ring_load(options, group, &explanation->ring);
        if (status != CLI_OK) {
            return status;
        }
        if (explanation->ring.placed.ring == nullptr) {
            return rf_cli_fail_call(options, group, REGFAST_ENOTFOUND, "");
        }
        int code = query_once(options->client, explanation, error);
        if (code < 0) {
            return rf_cli_fail_call(options, group, code, error);
        }
        if (code > 0) {
            return CLI_OK;
        }
        rf_cli_ring_free(&explanation->ring);
    }
    return rf_cli_fail(REGFAST_ERETRY, "group '%s' changed during each of %d attempts; retry",
                       group, ATTEMPTS_MAX);
}

static const struct regfast_member *owner_at(const struct explanation *explanation, size_t index)
{
    return explanation->ring.in_ring[explanation->ring.placed.indexes[explanation->owners[index]]];
}

static int find_successor(struct explanation *explanation)
{
    struct cli_ring *ring = &explanation->ring;
    if (rf_placement_passes_to_next(ring->spec.placement)) {
        explanation->successor = explanation->owners_count > 1 ? owner_at(explanation, 1) : nullptr;
        return CLI_OK;
    }
    struct rf_error err;
    struct rf_weighted_ring rest;
    struct rf_weighted_member *owner = &ring->members[ring->placed.indexes[explanation->owners[0]]];
    const uint32_t weight = owner->weight;
    owner->weight = 0;
    int code = rf_weighted_ring_init(ring->spec, ring->members, ring->members_count, &rest, &err);
    owner->weight = weight;
    if (code < 0) {
        return rf_cli_fail(code, "explain: %s", err.text);
    }
    if (rest.ring != nullptr) {
        explanation->successor =
            ring->in_ring[rest.indexes[rf_ring_owner(rest.ring, explanation->hash)]];
    }
    rf_weighted_ring_fini(&rest);
    return CLI_OK;
}

static int find_plain_owner(struct explanation *explanation)
{
    const struct cli_ring *ring = &explanation->ring;
    for (size_t i = 0; i < ring->list->count; i++) {
        if (rf_pins_contain(ring->list->members[i]->pins, explanation->hash)) {
            explanation->pinned = ring->list->members[i];
        }
    }
    explanation->plain_owner = owner_at(explanation, 0);
    if (ring->spec.placement != RF_PLACEMENT_V2) {
        return CLI_OK;
    }
    struct rf_weighted_member *members = rf_alloc(ring->members_count * sizeof(*members));
    for (size_t i = 0; i < ring->members_count; i++) {
        members[i] = (struct rf_weighted_member){.id = ring->members[i].id,
                                                 .weight = ring->members[i].weight};
    }
    struct rf_error err;
    struct rf_weighted_ring plain;
    const int code = rf_weighted_ring_init(ring->spec, members, ring->members_count, &plain, &err);
    free(members);
    if (code < 0) {
        return rf_cli_fail(code, "explain: %s", err.text);
    }
    struct rf_ring_location location;
    rf_ring_locate(plain.ring, explanation->hash, &location);
    explanation->plain_owner = ring->in_ring[plain.indexes[location.slot]];
    explanation->plain_number = location.number;
    rf_weighted_ring_fini(&plain);
    return CLI_OK;
}

static int compute(struct explanation *explanation)
{
    struct rf_ring *ring = explanation->ring.placed.ring;
    struct rf_error err;
    if (rf_ring_add_shares(ring, &err) < 0) {
        return rf_cli_fail(err.code, "explain: %s", err.text);
    }
    explanation->hash =
        rf_placement_spec_hash(explanation->ring.spec, explanation->key, strlen(explanation->key));
    rf_ring_locate(ring, explanation->hash, &explanation->location);
    explanation->owners_count =
        rf_ring_owners(ring, explanation->hash, OWNERS_MAX, explanation->owners);
    const int status = find_plain_owner(explanation);
    if (status != CLI_OK) {
        return status;
    }
    return find_successor(explanation);
}

static bool registry_agrees(const struct explanation *explanation)
{
    const struct regfast_member *owner = owner_at(explanation, 0);
    bool is_so = strcmp(owner->id, explanation->match.id) == 0 &&
                 strcmp(owner->addr, explanation->match.addr) == 0 &&
                 explanation->reported_count == explanation->owners_count;
    for (size_t i = 0; is_so && i < explanation->owners_count; i++) {
        owner = owner_at(explanation, i);
        is_so = strcmp(owner->id, explanation->reported[i].id) == 0 &&
                strcmp(owner->addr, explanation->reported[i].addr) == 0;
    }
    return is_so;
}

/* ---- printing ---- */

static void add_share(struct rf_table *table, const struct cli_ring *ring, size_t index)
{
    const struct regfast_member *member = ring->in_ring[index];
    rf_table_add(table, "%s", member->id);
    rf_table_add(table, "%s", member->addr);
    rf_table_add(table, "%" PRIu32, member->weight);
    rf_table_add(table, "%.1f %%",
                 100 * rf_cli_share(rf_weighted_ring_share(&ring->placed, index)));
}

static int compare_naturally(const void *a, const void *b, void *ring)
{
    const struct regfast_member **members = ((const struct cli_ring *)ring)->in_ring;
    return strverscmp(members[*(const size_t *)a]->id, members[*(const size_t *)b]->id);
}

/* The owner and its successor, or all members. */
static void print_shares(const struct explanation *explanation, bool wants_all)
{
    static const struct rf_column columns[] = {
        {"MEMBER", RF_TEXT}, {"ADDR", RF_TEXT}, {"WEIGHT", RF_NUMBER}, {"SHARE", RF_NUMBER}};
    const struct cli_ring *ring = &explanation->ring;
    size_t *indexes = rf_alloc(ring->members_count * sizeof(indexes[0]));
    size_t count = 0;
    for (size_t i = 0; i < ring->members_count; i++) {
        if (wants_all || ring->in_ring[i] == owner_at(explanation, 0) ||
            ring->in_ring[i] == explanation->successor) {
            indexes[count++] = i;
        }
    }
    qsort_r(indexes, count, sizeof(indexes[0]), compare_naturally, (void *)ring);
    struct rf_table table = {RF_TABLE(columns)};
    for (size_t i = 0; i < count; i++) {
        add_share(&table, ring, indexes[i]);
    }
    free(indexes);
    putchar('\n');
    rf_table_print(&table, stdout);
    if (count < ring->members_count) {
        printf("%zu more in the ring; -all shows them\n", ring->members_count - count);
    }
}

/* "alice -> web-1 (alive), next web-3" */
static void print_answer(const struct explanation *explanation)
{
    const struct regfast_member *owner = owner_at(explanation, 0);
    bool has_next = explanation->successor != nullptr;
    rf_cli_print("%s -> %s (%s), %s%s\n", explanation->key, owner->id,
                 owner->health == REGFAST_HEALTHY ? regfast_member_state_name(owner->state)
                                                  : regfast_health_name(owner->health),
                 has_next ? "next " : "no other member",
                 has_next ? explanation->successor->id : "");
}

/* What keeps the key from its plain owner: "pin" or "disabled_point". NULL: nothing. */
static const char *exception_of(const struct explanation *explanation)
{
    if (explanation->pinned == owner_at(explanation, 0)) {
        return "pin";
    }
    return explanation->plain_owner != owner_at(explanation, 0) ? "disabled_point" : nullptr;
}

static void print_exception(const struct explanation *explanation)
{
    const struct regfast_member *pinned = explanation->pinned;
    if (pinned == owner_at(explanation, 0)) {
        rf_cli_print("An operator has pinned the key. Its original owner is %s.\n",
                     explanation->plain_owner->id);
        return;
    }
    if (pinned != nullptr) {
        rf_cli_print("An operator has pinned the key to %s, which is not in the ring.\n",
                     pinned->id);
    }
    if (explanation->absent_pin[0] != '\0') {
        rf_cli_print("An operator has pinned the key to %s, which is gone.\n",
                     explanation->absent_pin);
    }
    if (explanation->plain_owner != owner_at(explanation, 0)) {
        rf_cli_print("Its original owner %s has disabled the point %" PRIu32 ", to rebalance.\n",
                     explanation->plain_owner->id, explanation->plain_number);
    }
}

static void print_ring(const struct explanation *explanation)
{
    const struct cli_ring *ring = &explanation->ring;
    const struct rf_ring_location *location = &explanation->location;
    const struct rf_ring_member *owner = rf_ring_member(ring->placed.ring, location->slot);
    char position[RF_POSITION_TEXT_SIZE];
    rf_cli_print("\ngroup    %s, version %" PRIu64 " of %s, placement %s\n", ring->group,
                 ring->list->version, ring->server, ring->list->placement);
    rf_cli_print("ring     members %zu, points %zu\n", ring->members_count,
                 rf_ring_points_count(ring->placed.ring));
    rf_placement_format(ring->spec.placement, explanation->hash, position);
    rf_cli_print("hash     %s\n", position);
    rf_placement_format(ring->spec.placement, location->point, position);
    rf_cli_print("point    %s, number %" PRIu32 " of 0..%" PRIu32 " of %s\n", position,
                 location->number, owner->replicas - 1, rf_ring_member_hash_key(owner));
    for (size_t i = 0; i < explanation->owners_count; i++) {
        const struct regfast_member *member = owner_at(explanation, i);
        rf_cli_print("%s    %s  %s\n", i == 0 ? "owner" : "next ", member->id, member->addr);
    }
}

static int print_text(const struct cli_options *options, const struct explanation *explanation)
{
    print_answer(explanation);
    print_exception(explanation);
    if (options->verbose) {
        print_ring(explanation);
    }
    print_shares(explanation, options->all);
    return CLI_OK;
}

static json_t *json_shares(const struct explanation *explanation)
{
    json_t *list = json_array();
    for (size_t i = 0; i < explanation->ring.members_count; i++) {
        const struct regfast_member *member = explanation->ring.in_ring[i];
        unsigned __int128 positions = rf_weighted_ring_share(&explanation->ring.placed, i);
        (void)json_array_append_new(
            list, json_pack("{s:o, s:I, s:f, s:o}", "id", rf_cli_json_name(member->id), "weight",
                            (json_int_t)member->weight, "share", rf_cli_share(positions),
                            "positions", rf_cli_json_positions(positions)));
    }
    return list;
}

static int print_json(const struct explanation *explanation)
{
    const struct cli_ring *ring = &explanation->ring;
    const struct rf_ring_location *location = &explanation->location;
    char hash[RF_POSITION_TEXT_SIZE];
    char point[RF_POSITION_TEXT_SIZE];
    rf_placement_format(ring->spec.placement, explanation->hash, hash);
    rf_placement_format(ring->spec.placement, location->point, point);
    json_t *owners = json_array();
    for (size_t i = 0; i < explanation->owners_count; i++) {
        const struct regfast_member *member = owner_at(explanation, i);
        (void)json_array_append_new(owners, rf_cli_json_owner(member->id, member->addr));
    }
    json_t *successor =
        explanation->successor != nullptr
            ? rf_cli_json_owner(explanation->successor->id, explanation->successor->addr)
            : json_null();
    const char *by = exception_of(explanation);
    json_t *exception = by == nullptr
                            ? nullptr
                            : json_pack("{s:s, s:o}", "by", by, "plain_owner",
                                        rf_cli_json_owner(explanation->plain_owner->id,
                                                          explanation->plain_owner->addr));
    return rf_cli_print_json(rf_cli_json_with_token(
        json_pack("{s:o, s:o, s:s, s:I, s:s, s:I, s:I, s:s, s:{s:s, s:I}, s:o, "
                  "s:o, s:o, "
                  "s:{s:b, s:o}, s:o*, s:s*}",
                  "group", rf_cli_json_name(ring->group), "key", rf_cli_json_name(explanation->key),
                  "server", ring->server, "version", (json_int_t)ring->list->version, "placement",
                  ring->list->placement, "members", (json_int_t)ring->members_count, "points",
                  (json_int_t)rf_ring_points_count(ring->placed.ring), "hash", hash, "point",
                  "hash", point, "number", (json_int_t)location->number, "owners", owners,
                  "takes_over", successor, "shares", json_shares(explanation), "registry", "agrees",
                  registry_agrees(explanation), "owner",
                  rf_cli_json_owner(explanation->match.id, explanation->match.addr), "exception",
                  exception, "absent_pin",
                  explanation->absent_pin[0] != '\0' ? explanation->absent_pin : nullptr),
        ring->list->fencing_token));
}

static int fail_differs(const struct explanation *explanation)
{
    const struct regfast_member *owner = owner_at(explanation, 0);
    if (strcmp(owner->id, explanation->match.id) != 0 ||
        strcmp(owner->addr, explanation->match.addr) != 0) {
        return rf_cli_fail(
            -EIO, "%s assigns key %s to '%s' at %s, but its member list assigns it to '%s' at %s",
            explanation->ring.server, RF_QUOTED(explanation->key), explanation->match.id,
            explanation->match.addr, owner->id, owner->addr);
    }
    return rf_cli_fail(-EIO, "%s returns owners of key %s that do not match its member list",
                       explanation->ring.server, RF_QUOTED(explanation->key));
}

/* Only the list of marks has such a pin. It changes no owner, so a failure to read it is ignored.
 */
static void find_absent_pin(const struct cli_options *options, struct explanation *explanation)
{
    char group[CLI_ESCAPED_SIZE];
    if (explanation->pinned != nullptr || explanation->ring.spec.placement != RF_PLACEMENT_V2 ||
        rf_cli_escape("GROUP", explanation->ring.group, group) != CLI_OK) {
        return;
    }
    char path[CLI_PATH_SIZE];
    struct rf_error err = {};
    json_auto_t *list = nullptr;
    snprintf(path, sizeof(path), "/v1/marks?kind=pin&group=%s", group);
    const bool is_read = rf_cli_api_send(options, "GET", path, nullptr, &list, &err) >= 0;
    const json_t *pins = json_object_get(list, "marks");
    for (size_t i = 0; is_read && i < json_array_size(pins); i++) {
        const json_t *pin = json_array_get(pins, i);
        if (strtoull(rf_cli_field(pin, "position", ""), nullptr, 16) == explanation->hash &&
            strcmp(rf_cli_field(pin, "state", ""), "absent") == 0) {
            snprintf(explanation->absent_pin, sizeof(explanation->absent_pin), "%s",
                     rf_cli_field(pin, "id", ""));
        }
    }
}

int rf_cli_explain(const struct cli_options *options)
{
    if (options->at != nullptr) {
        return rf_cli_explain_at(options);
    }
    struct explanation explanation = {.key = options->arguments[1]};
    int status = query(options, options->arguments[0], &explanation);
    if (status == CLI_OK) {
        status = compute(&explanation);
    }
    if (status == CLI_OK) {
        find_absent_pin(options, &explanation);
        status = options->json ? print_json(&explanation) : print_text(options, &explanation);
        rf_cli_warn_of_handover(explanation.ring.group, explanation.ring.list);
    }
    if (status == CLI_OK && !registry_agrees(&explanation)) {
        status = fail_differs(&explanation);
    }
    rf_cli_ring_free(&explanation.ring);
    return status;
}
