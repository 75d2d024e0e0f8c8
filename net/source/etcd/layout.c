/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/layout.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "core/base/text.h"
#include "core/lease/request.h"
#include "core/value/meta.h"

/* The JSON value of a member has an object "Metadata". regfast keeps its own fields in a nested
 * object with this name. */
#define OURS "regfast"
/* A member's own metadata may also have the key "regfast", which would collide with OURS. So the
 * member's value for that key is stored inside the OURS object, under this name. */
#define SHADOWED "meta_regfast"

constexpr int DIGEST_TEXT_SIZE = 33;

/* ---- keys ---- */

static const char *const directories[RF_ETCD_KINDS_COUNT] = {
    [RF_ETCD_MEMBER] = "members",     [RF_ETCD_DRAIN] = "drains",
    [RF_ETCD_CHECK] = "checks",       [RF_ETCD_ENDED] = "ended",
    [RF_ETCD_SEAL] = "seals",         [RF_ETCD_STANDBY] = "standbys",
    [RF_ETCD_VOTES] = "votes",        [RF_ETCD_REGISTRY] = "registries",
    [RF_ETCD_SEQUENCE] = "sequences", [RF_ETCD_WEIGHT] = "weights",
    [RF_ETCD_PIN] = "pins",           [RF_ETCD_REBALANCING] = "rebalancing",
    [RF_ETCD_LOAD] = "loads",
};

struct rf_slice rf_etcd_key_format(const char *prefix, enum rf_etcd_kind kind, const char *group,
                                   const char *id, char buffer[RF_ETCD_KEY_SIZE])
{
    char *at = buffer + sprintf(buffer, "%s/%s/", prefix, directories[kind]);
    for (; *group != '\0'; group++) {
        at += sprintf(at, *group == '/' || *group == '%' ? "%%%02X" : "%c", *group);
    }
    if (kind != RF_ETCD_SEAL) {
        at += sprintf(at, "/%s", id);
    }
    return rf_slice(buffer, (size_t)(at - buffer));
}

/* Removes `text` from the beginning of *rest, if it is there. */
static bool take(struct rf_slice *rest, const char *text)
{
    const size_t size = strlen(text);
    if (rest->size < size || memcmp(rest->data, text, size) != 0) {
        return false;
    }
    *rest = rf_slice_after(*rest, size);
    return true;
}

static bool take_kind(struct rf_slice *rest, enum rf_etcd_kind *ret_kind)
{
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        struct rf_slice after = *rest;
        if (take(&after, directories[kind]) && take(&after, "/")) {
            *rest = after;
            *ret_kind = (enum rf_etcd_kind)kind;
            return true;
        }
    }
    return false;
}

static bool is_name(const char *name, size_t size)
{
    return size > 0 && strlen(name) == size && rf_text_is_printable(name);
}

/* Removes the group name from the beginning of *rest, and decodes it. Only the escapes that
 * rf_etcd_key_format writes are accepted, so that each group has exactly one spelling. */
static bool take_group(struct rf_slice *rest, char ret_group[RF_NAME_SIZE_MAX + 1])
{
    size_t size = 0;
    while (rest->size > 0 && rest->data[0] != '/') {
        if (size == RF_NAME_SIZE_MAX) {
            return false;
        }
        if (rest->data[0] != '%') {
            ret_group[size++] = (char)rest->data[0];
            *rest = rf_slice_after(*rest, 1);
        } else if (take(rest, "%2F")) {
            ret_group[size++] = '/';
        } else if (take(rest, "%25")) {
            ret_group[size++] = '%';
        } else {
            return false;
        }
    }
    ret_group[size] = '\0';
    return is_name(ret_group, size);
}

static int check_subject(const struct rf_etcd_name *name, struct rf_error *err)
{
    if (!rf_etcd_kind_is_mark(name->kind)) {
        return 0;
    }
    struct rf_mark mark = {.kind = (enum rf_mark_kind)(name->kind - RF_ETCD_DRAIN)};
    if (!rf_mark_set_subject(&mark, name->id)) {
        return rf_error_set(err, -EINVAL,
                            "not the key of a drain, weight or pin; only registries may write it");
    }
    return 0;
}

int rf_etcd_key_parse(const char *prefix, struct rf_slice key, struct rf_etcd_name *ret_name,
                      struct rf_error *err)
{
    if (!take(&key, prefix) || !take(&key, "/") || !take_kind(&key, &ret_name->kind)) {
        return rf_error_set(err, -ENOENT, "expected %s/members/GROUP/ID", prefix);
    }
    if (!take_group(&key, ret_name->group)) {
        return rf_error_set(
            err, -EINVAL, "a group has 1..%d printable bytes, with %%2F for '/' and %%25 for '%%'",
            RF_NAME_SIZE_MAX);
    }
    if (strcmp(ret_name->group, RF_REGISTRY_GROUP) == 0) {
        return rf_error_set(err, -EINVAL,
                            "the group '" RF_REGISTRY_GROUP "' is for registries; choose another");
    }
    ret_name->id[0] = '\0';
    if (ret_name->kind == RF_ETCD_SEAL) {
        return key.size == 0 ? 0 : rf_error_set(err, -EINVAL, "expected %s/seals/GROUP", prefix);
    }
    if (take(&key, "/") && key.size <= RF_NAME_SIZE_MAX) {
        memcpy(ret_name->id, key.data, key.size);
        ret_name->id[key.size] = '\0';
        if (is_name(ret_name->id, key.size)) {
            return check_subject(ret_name, err);
        }
    }
    return rf_error_set(err, -EINVAL, "expected GROUP/ID, with an id of 1..%d printable bytes",
                        RF_NAME_SIZE_MAX);
}

/* ---- our fields ---- */

#define FIELD(name_, field, type_, ...)              \
    {.name = (name_),                                \
     .offset = offsetof(union rf_etcd_value, field), \
     .type = RF_FIELD_##type_,                       \
     __VA_ARGS__}
#define REASON(field)                                                \
    FIELD("reason", field, ENUM, .max = RF_MEMBER_REASONS_COUNT - 1, \
          .names = rf_member_reason_names)
#define MARK_FIELDS FIELD("reason", mark.reason, TEXT), FIELD("since_ms", mark.since_ms, TIME)

/* The scalar JSON fields of each kind. A member and a standby also have the stored fields of
 * rf_lease_fields. A field that is 0, false or NULL is not written. Unknown fields are ignored. */
/* clang-format off */
static const struct rf_field *const fields_of[RF_ETCD_KINDS_COUNT] = {
    [RF_ETCD_MEMBER] = (const struct rf_field[]){
        REASON(lease.member.reason),
        FIELD("since_ms", lease.member.since_ms, TIME),
        {}},
    [RF_ETCD_STANDBY] = (const struct rf_field[]){
        FIELD("sequence", standby.sequence, U64),
        FIELD("awaits_check", lease.awaits_check, FLAG),
        REASON(lease.member.reason),
        FIELD("since_ms", lease.member.since_ms, TIME),
        {}},
    [RF_ETCD_DRAIN] = (const struct rf_field[]){MARK_FIELDS, {}},
    [RF_ETCD_WEIGHT] = (const struct rf_field[]){
        FIELD("weight", mark.weight, U32),
        MARK_FIELDS,
        {}},
    [RF_ETCD_PIN] = (const struct rf_field[]){
        FIELD("id", mark.id, TEXT),
        FIELD("key", mark.key, TEXT),
        MARK_FIELDS,
        {}},
    [RF_ETCD_REBALANCING] = (const struct rf_field[]){MARK_FIELDS, {}},
    [RF_ETCD_CHECK] = (const struct rf_field[]){
        FIELD("instance", verdict.instance, U64),
        FIELD("unhealthy", verdict.is_unhealthy, FLAG),
        FIELD("failure", verdict.failure, ENUM, .max = RF_FAILURES_COUNT - 1,
              .names = rf_failure_names),
        FIELD("output", verdict.output, TEXT),
        REASON(verdict.reason),
        FIELD("since_ms", verdict.since_ms, TIME),
        {}},
    [RF_ETCD_ENDED] = (const struct rf_field[]){FIELD("ttl", ended.ttl_s, U32), {}},
    [RF_ETCD_SEQUENCE] = (const struct rf_field[]){
        FIELD("instance", sequence.instance, U64),
        FIELD("sequence", sequence.number, U64),
        {}},
    [RF_ETCD_LOAD] = (const struct rf_field[]){
        FIELD("instance", load.instance, U64),
        FIELD("load", load.load, U64),
        {}},
    [RF_ETCD_VOTES] = (const struct rf_field[]){FIELD("instance", votes.instance, U64), {}},
    [RF_ETCD_REGISTRY] = (const struct rf_field[]){{}},
    [RF_ETCD_SEAL] = (const struct rf_field[]){
        FIELD("token", seal.token, U64),
        FIELD("leases", seal.leases_count, U32),
        FIELD("ttl", seal.ttl_s, U32),
        {}},
};
/* clang-format on */

#define AT(field) .offset = offsetof(struct rf_etcd_tombstone, field)

static const struct rf_field tombstone_fields[] = {
    {.name = "instance", AT(instance), .type = RF_FIELD_U64},
    {.name = "sequence", AT(sequence), .type = RF_FIELD_U64},
    {.name = "token_name", AT(token), .type = RF_FIELD_TEXT},
    {.name = "reason",
     AT(reason),
     .type = RF_FIELD_ENUM,
     .max = RF_MEMBER_REASONS_COUNT - 1,
     .names = rf_member_reason_names},
    {},
};

/* Whether format_fields and parse_fields handle the field. The address, the metadata and the weight
 * are left to format_member and parse_member. */
static bool is_plain(const struct rf_field *field)
{
    if ((field->uses & RF_FIELD_STORED) == 0) {
        return true; /* not a row of rf_lease_fields */
    }
    return field->type != RF_FIELD_META && strcmp(field->name, "addr") != 0 &&
           strcmp(field->name, "weight") != 0 && strcmp(field->name, "has_weight") != 0;
}

static bool set_text(json_t *object, const char *name, const char *text)
{
    return text == nullptr || json_object_set_new(object, name, json_string(text)) == 0;
}

static bool set_number(json_t *object, const char *name, uint64_t number)
{
    return json_object_set_new(object, name, json_integer((json_int_t)number)) == 0;
}

static bool format_fields(json_t *object, const struct rf_field *table, unsigned uses,
                          const void *value)
{
    bool is_complete = true;
    RF_FIELD_EACH(field, table, uses) {
        if (!is_plain(field) || !rf_field_is_set(field, value)) {
            continue;
        }
        if (field->type == RF_FIELD_TEXT || field->type == RF_FIELD_ENUM) {
            is_complete &= set_text(object, field->name, rf_field_text(field, value));
        } else if (field->type == RF_FIELD_FLAG) {
            is_complete &= json_object_set_new(object, field->name, json_true()) == 0;
        } else {
            is_complete &= set_number(object, field->name, rf_field_number(field, value));
        }
    }
    return is_complete;
}

/* Returns the text of a JSON string, or NULL if `json` is not a string or contains a NUL. */
static const char *text_of(const json_t *json)
{
    const char *text = json_string_value(json);
    return text != nullptr && strlen(text) == json_string_length(json) ? text : nullptr;
}

static bool parse_number(const json_t *json, uint64_t max, uint64_t *ret_number)
{
    const double number = json_number_value(json);
    if (!json_is_number(json) || number < 0 || number > (double)max) {
        return false;
    }
    *ret_number = (uint64_t)number;
    return (double)*ret_number >= number; /* rejects a fraction */
}

/* Stores `json` in a field of `value`. Returns NULL on success, or else a description of what was
 * expected. An enum name that this release does not know is read as the default. */
static const char *parse_field(const json_t *json, const struct rf_field *field, void *value)
{
    const char *text = text_of(json);
    uint64_t number = 0;
    if (field->type == RF_FIELD_TEXT) {
        rf_field_set_text(field, value, text);
        if (field->max != 0) { /* rf_lease_request_check knows its form */
            return text != nullptr ? nullptr : "a string";
        }
        return text != nullptr && strlen(text) <= RF_NAME_SIZE_MAX && is_name(text, strlen(text))
                   ? nullptr
                   : "1..255 printable bytes";
    }
    if (field->type == RF_FIELD_ENUM) {
        (void)rf_field_set_named(field, value, rf_slice_text(text));
        return text != nullptr ? nullptr : "a string";
    }
    if (field->type == RF_FIELD_FLAG) {
        rf_field_set_number(field, value, json_is_true(json));
        return json_is_boolean(json) ? nullptr : "true or false";
    }
    const bool is_narrow = field->type == RF_FIELD_U32;
    if (!parse_number(json, is_narrow ? UINT32_MAX : RF_LEASE_INSTANCE_MAX, &number)) {
        return is_narrow ? "an integer below 2^32" : "an integer below 2^53";
    }
    rf_field_set_number(field, value, number);
    return nullptr;
}

static int parse_fields(const json_t *object, const struct rf_field *table, unsigned uses,
                        void *value, struct rf_error *err)
{
    RF_FIELD_EACH(field, table, uses) {
        const json_t *json = is_plain(field) ? json_object_get(object, field->name) : nullptr;
        const char *expected = json != nullptr ? parse_field(json, field, value) : nullptr;
        if (expected != nullptr) {
            return rf_error_set(err, -EINVAL, "field %s: expected %s", field->name, expected);
        }
    }
    return 0;
}

/* ---- members, in the format of etcd's naming/endpoints package ---- */

/* Returns NULL if out of memory. */
static json_t *format_member(const struct rf_member *member, json_t *ours)
{
    json_auto_t *metadata = json_object();
    bool is_complete = !member->has_weight || set_number(ours, "weight", member->weight);
    struct rf_meta_pair pair;
    for (const char *at = member->meta; rf_meta_next(&at, &pair);) {
        char key[RF_META_BYTES_MAX + 1];
        snprintf(key, sizeof(key), "%.*s", (int)pair.key.size, pair.key.data);
        json_t *text = json_stringn((const char *)pair.value.data, pair.value.size);
        is_complete &= (strcmp(key, OURS) == 0 ? json_object_set_new(ours, SHADOWED, text)
                                               : json_object_set_new(metadata, key, text)) == 0;
    }
    json_t *root =
        is_complete && json_object_set(metadata, OURS, ours) == 0
            ? json_pack("{s:i,s:s,s:O}", "Op", 0, "Addr", member->addr, "Metadata", metadata)
            : nullptr;
    return root;
}

json_t *rf_etcd_json_get(json_t *object, const char *name)
{
    json_t *found = nullptr;
    for (void *at = json_object_iter(object); at != nullptr;
         at = json_object_iter_next(object, at)) {
        found =
            strcasecmp(json_object_iter_key(at), name) == 0 ? json_object_iter_value(at) : found;
    }
    return found;
}

/* Converts the JSON object "Metadata" to a member's metadata. Services may put any JSON there, so a
 * pair that is invalid or exceeds regfast's limits is skipped without an error. */
static const char *parse_meta(json_t *metadata, char buffer[RF_META_TEXT_SIZE])
{
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX];
    char numbers[RF_META_PAIRS_MAX][32];
    size_t count = 0;
    size_t size = 0;
    for (void *at = json_object_iter(metadata); at != nullptr && count < RF_META_PAIRS_MAX;
         at = json_object_iter_next(metadata, at)) {
        const char *key = json_object_iter_key(at);
        const json_t *json = json_object_iter_value(at);
        const char *text =
            text_of(strcmp(key, OURS) == 0 && json_is_object(json) ? json_object_get(json, SHADOWED)
                                                                   : json);
        if (json_is_boolean(json)) {
            text = json_is_true(json) ? "true" : "false";
        } else if (json_is_number(json)) {
            snprintf(numbers[count], sizeof(numbers[0]), "%.16g", json_number_value(json));
            text = numbers[count];
        }
        const struct rf_meta_pair pair = {rf_slice_text(key), rf_slice_text(text)};
        if (text != nullptr && size + pair.key.size + pair.value.size <= RF_META_BYTES_MAX &&
            rf_meta_pair_check(pair, nullptr) == 0) {
            size += pair.key.size + pair.value.size;
            pairs[count++] = pair;
        }
    }
    const char *meta = nullptr;
    return rf_meta_build(pairs, count, buffer, &meta, nullptr) == 0 ? meta : nullptr;
}

static int parse_member(const char *addr, json_t *metadata, enum rf_etcd_kind kind,
                        union rf_etcd_value *value, char meta[RF_META_TEXT_SIZE],
                        struct rf_error *err)
{
    struct rf_member *member = &value->lease.member;
    const json_t *ours = json_object_get(metadata, OURS);
    member->addr = addr;
    if (member->addr == nullptr) {
        return rf_error_set(err, -EINVAL, "expected a value such as {\"Addr\":\"10.0.0.5:8081\"}");
    }
    if (parse_fields(ours, rf_lease_fields, RF_FIELD_STORED, value, err) < 0 ||
        parse_fields(ours, fields_of[kind], 0, value, err) < 0) {
        return -EINVAL;
    }
    const json_t *weight = json_object_get(ours, "weight");
    uint64_t number = RF_REPLICAS_DEFAULT;
    if (weight != nullptr && !parse_number(weight, RF_REPLICAS_MAX, &number)) {
        return rf_error_set(err, -EINVAL, "field weight: expected 0..%d", RF_REPLICAS_MAX);
    }
    if (value->lease.check != nullptr && member->instance == 0) {
        return rf_error_set(err, -EINVAL, "field check: register through a registry to get checks");
    }
    member->has_weight = weight != nullptr;
    member->weight = (uint32_t)number;
    member->meta = parse_meta(metadata, meta);

    struct rf_lease_request put = {.op = RF_LEASE_PUT, .lease = value->lease};
    put.sequence = kind == RF_ETCD_STANDBY ? value->standby.sequence : 0;
    put.lease.member.group = put.lease.member.id = "-";
    put.lease.member.ttl_s = member->ttl_s != 0 ? member->ttl_s : RF_LEASE_TTL_S_DEFAULT;
    return rf_lease_request_check(&put, err);
}

/* ---- seals ---- */

static bool format_seal(json_t *object, const struct rf_etcd_seal *seal)
{
    char digest[DIGEST_TEXT_SIZE];
    snprintf(digest, sizeof(digest), "%016" PRIx64 "%016" PRIx64, (uint64_t)(seal->digest >> 64),
             (uint64_t)seal->digest);
    return set_text(object, "digest", digest) &&
           set_text(object, "placement", RF_PLACEMENT_SPEC_TEXT(seal->placement));
}

static int parse_seal(const json_t *root, struct rf_etcd_seal *seal, struct rf_error *err)
{
    static const char digits[] = "0123456789abcdef";
    const char *digest = text_of(json_object_get(root, "digest"));
    const char *placement = text_of(json_object_get(root, "placement"));
    if (seal->token == 0 || placement == nullptr || digest == nullptr ||
        strlen(digest) != DIGEST_TEXT_SIZE - 1 || digest[strspn(digest, digits)] != '\0') {
        return rf_error_set(err, -EINVAL, "not a seal; only registries may write this key");
    }
    for (; *digest != '\0'; digest++) {
        seal->digest = seal->digest << 4 | (unsigned)(strchr(digits, *digest) - digits);
    }
    if (strcmp(placement, "v1") == 0) { /* it matches no members, but its token must be exceeded */
        seal->digest = -seal->digest;
        placement = "v2";
    }
    return rf_placement_spec_parse(placement, &seal->placement, err);
}

/* ---- lists of votes and of tombstones ---- */

/* Storage for the items of a value that is being parsed. */
union items {
    struct rf_etcd_tombstone tombstones[RF_ETCD_NUMBERS_MAX];
    uint64_t numbers[RF_ETCD_NUMBERS_MAX];
};

static bool format_votes(json_t *object, const struct rf_etcd_votes *votes)
{
    json_t *list = json_array();
    bool is_complete = json_object_set_new(object, "votes", list) == 0;
    for (size_t i = 0; is_complete && i < votes->count; i++) {
        is_complete = json_array_append_new(list, json_integer((json_int_t)votes->numbers[i])) == 0;
    }
    return is_complete;
}

static bool format_tombstones(json_t *object, const struct rf_etcd_ended *ended)
{
    json_t *list = json_array();
    bool is_complete = json_object_set_new(object, "instances", list) == 0;
    for (size_t i = 0; is_complete && i < ended->count; i++) {
        json_t *item = json_object();
        is_complete = json_array_append_new(list, item) == 0 &&
                      format_fields(item, tombstone_fields, 0, &ended->tombstones[i]);
    }
    return is_complete;
}

static int fail_list(const char *name, struct rf_error *err)
{
    return rf_error_set(err, -EINVAL, "field %s is invalid; only registries may write it", name);
}

static int parse_votes(const json_t *object, struct rf_etcd_votes *votes, union items *items,
                       struct rf_error *err)
{
    const json_t *list = json_object_get(object, "votes");
    votes->count = json_array_size(list);
    for (size_t i = 0; i < votes->count; i++) {
        if (i == RF_ETCD_NUMBERS_MAX ||
            !parse_number(json_array_get(list, i), RF_LEASE_INSTANCE_MAX, &items->numbers[i]) ||
            items->numbers[i] == 0) {
            return fail_list("votes", err);
        }
    }
    return 0;
}

/* `items` must be zeroed. */
static int parse_tombstones(const json_t *object, struct rf_etcd_ended *ended, union items *items,
                            struct rf_error *err)
{
    const json_t *list = json_object_get(object, "instances");
    ended->count = json_array_size(list);
    for (size_t i = 0; i < ended->count; i++) {
        if (i == RF_ETCD_NUMBERS_MAX ||
            parse_fields(json_array_get(list, i), tombstone_fields, 0, &items->tombstones[i], err) <
                0 ||
            items->tombstones[i].instance == 0) {
            return fail_list("instances", err);
        }
    }
    return 0;
}

const struct rf_etcd_tombstone *rf_etcd_tombstone_find(const struct rf_etcd_ended *ended,
                                                       uint64_t instance)
{
    for (size_t i = 0; ended != nullptr && i < ended->count; i++) {
        if (ended->tombstones[i].instance == instance) {
            return &ended->tombstones[i];
        }
    }
    return nullptr;
}

/* ---- values ---- */

/* Adds the value's fields to `ours`. Returns false if out of memory. */
static bool format_ours(json_t *ours, enum rf_etcd_kind kind, const union rf_etcd_value *value)
{
    if ((rf_etcd_kind_is_lease(kind) &&
         !format_fields(ours, rf_lease_fields, RF_FIELD_STORED, value)) ||
        !format_fields(ours, fields_of[kind], 0, value)) {
        return false;
    }
    switch (kind) {
    case RF_ETCD_ENDED:
        return format_tombstones(ours, &value->ended);
    case RF_ETCD_VOTES:
        return format_votes(ours, &value->votes);
    case RF_ETCD_SEAL:
        return format_seal(ours, &value->seal);
    default:
        return true;
    }
}

char *rf_etcd_value_format(enum rf_etcd_kind kind, const union rf_etcd_value *value)
{
    json_auto_t *ours = json_object();
    json_auto_t *root = nullptr;
    if (ours != nullptr && format_ours(ours, kind, value)) {
        root = rf_etcd_kind_is_lease(kind) ? format_member(&value->lease.member, ours)
                                           : json_incref(ours);
    }
    return root != nullptr ? json_dumps(root, JSON_COMPACT) : nullptr;
}

/* Copies a parsed value, its items and all strings into one allocation. `items` may be NULL for a
 * kind without them. Returns NULL if out of memory. */
static union rf_etcd_value *copy_value(enum rf_etcd_kind kind, const union rf_etcd_value *value,
                                       const union items *items, size_t *ret_size)
{
    const struct rf_field *table = rf_etcd_kind_is_lease(kind) ? rf_lease_fields : fields_of[kind];
    const size_t votes_count = kind == RF_ETCD_VOTES ? value->votes.count : 0;
    const size_t tombstones_count = kind == RF_ETCD_ENDED ? value->ended.count : 0;
    const size_t items_size =
        votes_count * sizeof(uint64_t) + tombstones_count * sizeof(struct rf_etcd_tombstone);
    *ret_size = sizeof(*value) + items_size + rf_fields_size(table, value);
    for (size_t i = 0; i < tombstones_count; i++) {
        *ret_size += rf_fields_size(tombstone_fields, &items->tombstones[i]);
    }
    union rf_etcd_value *copy = malloc(*ret_size);
    if (copy == nullptr) {
        return nullptr;
    }
    *copy = *value;
    char *at = (char *)(copy + 1) + items_size;
    rf_fields_put(table, copy, &at);
    if (kind == RF_ETCD_VOTES) {
        copy->votes.numbers = memcpy(copy + 1, items, items_size);
    } else if (kind == RF_ETCD_ENDED) {
        struct rf_etcd_tombstone *tombstones = memcpy(copy + 1, items, items_size);
        for (size_t i = 0; i < tombstones_count; i++) {
            rf_fields_put(tombstone_fields, &tombstones[i], &at);
        }
        copy->ended.tombstones = tombstones;
    }
    return copy;
}

int rf_etcd_member_new(struct rf_slice addr, json_t *metadata, union rf_etcd_value **ret_value,
                       size_t *ret_size)
{
    char text[RF_NAME_SIZE_MAX + 1] = "";
    if (addr.size > 0 && addr.size < sizeof(text)) {
        memcpy(text, addr.data, addr.size);
    }
    union rf_etcd_value value = {};
    char meta[RF_META_TEXT_SIZE];
    if (!is_name(text, addr.size) ||
        parse_member(text, metadata, RF_ETCD_MEMBER, &value, meta, nullptr) < 0) {
        return -EINVAL;
    }
    *ret_value = copy_value(RF_ETCD_MEMBER, &value, nullptr, ret_size);
    return *ret_value != nullptr ? 0 : -ENOMEM;
}

int rf_etcd_json_load(struct rf_slice text, json_t **ret_root, struct rf_error *err)
{
    errno = 0;
    /* Without JSON_DECODE_INT_AS_REAL, an integer beyond 64 bits in any field would be an error. */
    *ret_root = json_loadb(text.size > 0 ? (const char *)text.data : "", text.size,
                           JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, nullptr);
    if (*ret_root == nullptr && errno == ENOMEM) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    return json_is_object(*ret_root) ? 0
                                     : rf_error_set(err, -EINVAL, "the value is not a JSON object");
}

/* Parses the value of a kind that is not a lease. It borrows from `root`. */
static int parse_other(const json_t *root, enum rf_etcd_kind kind, union rf_etcd_value *value,
                       union items *items, struct rf_error *err)
{
    if (parse_fields(root, fields_of[kind], 0, value, err) < 0) {
        return -EINVAL;
    }
    switch (kind) {
    case RF_ETCD_ENDED:
        return parse_tombstones(root, &value->ended, items, err);
    case RF_ETCD_VOTES:
        return parse_votes(root, &value->votes, items, err);
    case RF_ETCD_SEAL:
        return parse_seal(root, &value->seal, err);
    case RF_ETCD_WEIGHT:
        if (value->mark.weight == 0 || value->mark.weight > RF_REPLICAS_MAX) {
            return rf_error_set(err, -EINVAL, "field weight: expected 1..%d", RF_REPLICAS_MAX);
        }
        return 0;
    case RF_ETCD_PIN:
        return value->mark.id != nullptr ? 0 : rf_error_set(err, -EINVAL, "field id is missing");
    default:
        return 0;
    }
}

int rf_etcd_value_parse(enum rf_etcd_kind kind, struct rf_slice text,
                        union rf_etcd_value **ret_value, size_t *ret_size, struct rf_error *err)
{
    if (text.size > RF_ETCD_VALUE_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "the value has %zu bytes, allowed %d", text.size,
                            RF_ETCD_VALUE_SIZE_MAX);
    }
    json_auto_t *root = nullptr;
    union rf_etcd_value value = {};
    char meta[RF_META_TEXT_SIZE];
    union items items = {};
    int code = rf_etcd_json_load(text, &root, err);
    if (code < 0) {
        return code;
    }
    if (rf_etcd_kind_is_lease(kind)) {
        /* The JSON field "Op" is ignored, because etcd's naming package ignores it too. */
        code = parse_member(text_of(rf_etcd_json_get(root, "Addr")),
                            rf_etcd_json_get(root, "Metadata"), kind, &value, meta, err);
    } else {
        code = parse_other(root, kind, &value, &items, err);
    }
    if (code < 0) {
        return code;
    }
    *ret_value = copy_value(kind, &value, &items, ret_size);
    return *ret_value != nullptr ? 0 : rf_error_set(err, -ENOMEM, "out of memory");
}
