/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/layout.h"

#include <assert.h>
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

enum { DIGEST_TEXT_SIZE = 33 };

/* ---- keys ---- */

static const char *const directories[RF_ETCD_KINDS_COUNT] = {
    [RF_ETCD_MEMBER] = "members",     [RF_ETCD_DRAIN] = "drains",
    [RF_ETCD_CHECK] = "checks",       [RF_ETCD_ENDED] = "ended",
    [RF_ETCD_SEAL] = "seals",         [RF_ETCD_STANDBY] = "standbys",
    [RF_ETCD_VOTES] = "votes",        [RF_ETCD_REGISTRY] = "registries",
    [RF_ETCD_SEQUENCE] = "sequences",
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
            return 0;
        }
    }
    return rf_error_set(err, -EINVAL, "expected GROUP/ID, with an id of 1..%d printable bytes",
                        RF_NAME_SIZE_MAX);
}

/* ---- our fields ---- */

/* Each constant is a set of enum rf_etcd_kind values, as a bit mask. In other_fields below, `.uses`
 * is the set of kinds whose JSON value has the field. */
enum {
    MEMBER = 1 << RF_ETCD_MEMBER | 1 << RF_ETCD_STANDBY,
    STANDBY = 1 << RF_ETCD_STANDBY,
    SEQUENCE = 1 << RF_ETCD_SEQUENCE,
    DRAIN = 1 << RF_ETCD_DRAIN,
    CHECK = 1 << RF_ETCD_CHECK,
    ENDED = 1 << RF_ETCD_ENDED,
    VOTES = 1 << RF_ETCD_VOTES,
    SEAL = 1 << RF_ETCD_SEAL,
};

#define FIELD(name_, field, type_, ...)                                   \
    {                                                                     \
        .name = (name_), .offset = offsetof(struct rf_etcd_value, field), \
        .type = RF_FIELD_##type_, __VA_ARGS__                             \
    }

static_assert(offsetof(struct rf_etcd_value, fields) == 0, "rf_lease_fields applies to a value");

/* The scalar JSON fields that are stored in addition to those of rf_lease_fields. A field that is
 * 0, false or NULL is not written. Unknown fields are ignored when reading. */
static const struct rf_field other_fields[] = {
    FIELD("instance", fields.member.instance, U64, .uses = CHECK | SEQUENCE | VOTES),
    FIELD("sequence", fields.sequence, U64, .uses = STANDBY | SEQUENCE),
    FIELD("awaits_check", fields.awaits_check, FLAG, .uses = STANDBY),
    FIELD("ttl", fields.member.ttl_s, U32, .uses = ENDED),
    FIELD("unhealthy", fields.member.is_unhealthy, FLAG, .uses = CHECK),
    FIELD("failure", fields.member.failure, ENUM, .uses = CHECK, .max = RF_FAILURES_COUNT - 1,
          .names = rf_failure_names),
    FIELD("output", fields.member.output, TEXT, .uses = CHECK),
    FIELD("reason", fields.member.reason, ENUM, .uses = MEMBER | CHECK,
          .max = RF_MEMBER_REASONS_COUNT - 1, .names = rf_member_reason_names),
    FIELD("reason", fields.member.output, TEXT, .uses = DRAIN),
    FIELD("since_ms", fields.member.since_ms, TIME, .uses = MEMBER | DRAIN | CHECK),
    FIELD("token", token, U64, .uses = SEAL),
    FIELD("leases", leases_count, U32, .uses = SEAL),
    FIELD("ttl", fields.member.ttl_s, U32, .uses = SEAL),
    {0},
};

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
    {0},
};

/* Whether format_fields and parse_fields handle the field. The address, the metadata and the weight
 * are left to format_member and parse_member. */
static bool is_plain(const struct rf_field *field)
{
    return field->type != RF_FIELD_META && strcmp(field->name, "addr") != 0 &&
           strcmp(field->name, "weight") != 0 && strcmp(field->name, "has_weight") != 0;
}

static bool set_text(json_t *object, const char *name, const char *text)
{
    return text == NULL || json_object_set_new(object, name, json_string(text)) == 0;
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
    return text != NULL && strlen(text) == json_string_length(json) ? text : NULL;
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
        return text != NULL && strlen(text) <= RF_NAME_SIZE_MAX && is_name(text, strlen(text))
                   ? NULL
                   : "1..255 printable bytes";
    }
    if (field->type == RF_FIELD_ENUM) {
        (void)rf_field_set_named(field, value, rf_slice_text(text));
        return text != NULL ? NULL : "a string";
    }
    if (field->type == RF_FIELD_FLAG) {
        rf_field_set_number(field, value, json_is_true(json));
        return json_is_boolean(json) ? NULL : "true or false";
    }
    const bool is_narrow = field->type == RF_FIELD_U32;
    if (!parse_number(json, is_narrow ? UINT32_MAX : RF_LEASE_INSTANCE_MAX, &number)) {
        return is_narrow ? "an integer below 2^32" : "an integer below 2^53";
    }
    rf_field_set_number(field, value, number);
    return NULL;
}

static int parse_fields(const json_t *object, const struct rf_field *table, unsigned uses,
                        void *value, struct rf_error *err)
{
    RF_FIELD_EACH(field, table, uses) {
        const json_t *json = is_plain(field) ? json_object_get(object, field->name) : NULL;
        const char *expected = json != NULL ? parse_field(json, field, value) : NULL;
        if (expected != NULL) {
            return rf_error_set(err, -EINVAL, "field %s: expected %s", field->name, expected);
        }
    }
    return 0;
}

/* ---- members, in the format of etcd's naming/endpoints package ---- */

/* Returns NULL if out of memory. */
static json_t *format_member(const struct rf_member *member, json_t *ours)
{
    json_t *metadata = json_object();
    bool is_complete = !member->has_weight || set_number(ours, "weight", member->weight);
    struct rf_meta_pair pair;
    for (const char *at = member->meta; rf_meta_next(&at, &pair);) {
        char key[RF_META_BYTES_MAX + 1];
        (void)snprintf(key, sizeof(key), "%.*s", (int)pair.key.size, pair.key.data);
        json_t *text = json_stringn((const char *)pair.value.data, pair.value.size);
        is_complete &= (strcmp(key, OURS) == 0 ? json_object_set_new(ours, SHADOWED, text)
                                               : json_object_set_new(metadata, key, text)) == 0;
    }
    json_t *root =
        is_complete && json_object_set(metadata, OURS, ours) == 0
            ? json_pack("{s:i,s:s,s:O}", "Op", 0, "Addr", member->addr, "Metadata", metadata)
            : NULL;
    json_decref(metadata);
    return root;
}

json_t *rf_etcd_json_get(json_t *object, const char *name)
{
    json_t *found = NULL;
    for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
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
    for (void *at = json_object_iter(metadata); at != NULL && count < RF_META_PAIRS_MAX;
         at = json_object_iter_next(metadata, at)) {
        const char *key = json_object_iter_key(at);
        const json_t *json = json_object_iter_value(at);
        const char *text =
            text_of(strcmp(key, OURS) == 0 && json_is_object(json) ? json_object_get(json, SHADOWED)
                                                                   : json);
        if (json_is_boolean(json)) {
            text = json_is_true(json) ? "true" : "false";
        } else if (json_is_number(json)) {
            (void)snprintf(numbers[count], sizeof(numbers[0]), "%.16g", json_number_value(json));
            text = numbers[count];
        }
        const struct rf_meta_pair pair = {rf_slice_text(key), rf_slice_text(text)};
        if (text != NULL && size + pair.key.size + pair.value.size <= RF_META_BYTES_MAX &&
            rf_meta_pair_check(pair, NULL) == 0) {
            size += pair.key.size + pair.value.size;
            pairs[count++] = pair;
        }
    }
    const char *meta = NULL;
    return rf_meta_build(pairs, count, buffer, &meta, NULL) == 0 ? meta : NULL;
}

static int parse_member(const char *addr, json_t *metadata, unsigned uses,
                        struct rf_etcd_value *value, char meta[RF_META_TEXT_SIZE],
                        struct rf_error *err)
{
    struct rf_member *member = &value->fields.member;
    const json_t *ours = json_object_get(metadata, OURS);
    member->addr = addr;
    if (member->addr == NULL) {
        return rf_error_set(err, -EINVAL, "expected a value such as {\"Addr\":\"10.0.0.5:8081\"}");
    }
    if (parse_fields(ours, rf_lease_fields, RF_FIELD_STORED, value, err) < 0 ||
        parse_fields(ours, other_fields, uses, value, err) < 0) {
        return -EINVAL;
    }
    const json_t *weight = json_object_get(ours, "weight");
    uint64_t number = RF_REPLICAS_DEFAULT;
    if (weight != NULL && !parse_number(weight, RF_REPLICAS_MAX, &number)) {
        return rf_error_set(err, -EINVAL, "field weight: expected 0..%d", RF_REPLICAS_MAX);
    }
    if (value->fields.check != NULL && member->instance == 0) {
        return rf_error_set(err, -EINVAL, "field check: register through a registry to get checks");
    }
    member->has_weight = weight != NULL;
    member->weight = (uint32_t)number;
    member->meta = parse_meta(metadata, meta);

    struct rf_lease_request put = {.op = RF_LEASE_PUT, .lease = value->fields};
    put.lease.member.group = put.lease.member.id = "-";
    put.lease.member.ttl_s = member->ttl_s != 0 ? member->ttl_s : RF_LEASE_TTL_S_DEFAULT;
    return rf_lease_request_check(&put, err);
}

/* ---- seals ---- */

static bool format_seal(json_t *object, const struct rf_etcd_value *seal)
{
    char digest[DIGEST_TEXT_SIZE];
    (void)snprintf(digest, sizeof(digest), "%016" PRIx64 "%016" PRIx64,
                   (uint64_t)(seal->digest >> 64), (uint64_t)seal->digest);
    return set_text(object, "digest", digest) &&
           set_text(object, "placement", RF_PLACEMENT_SPEC_TEXT(seal->placement));
}

static int parse_seal(const json_t *root, struct rf_etcd_value *seal, struct rf_error *err)
{
    static const char digits[] = "0123456789abcdef";
    const char *digest = text_of(json_object_get(root, "digest"));
    const char *placement = text_of(json_object_get(root, "placement"));
    if (seal->token == 0 || placement == NULL || digest == NULL ||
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

static const char *const list_names[RF_ETCD_KINDS_COUNT] = {
    [RF_ETCD_ENDED] = "instances",
    [RF_ETCD_VOTES] = "votes",
};

static bool format_list(json_t *object, const char *name, const struct rf_etcd_value *value)
{
    json_t *list = json_array();
    bool is_complete = json_object_set_new(object, name, list) == 0;
    for (size_t i = 0; is_complete && i < value->numbers_count; i++) {
        is_complete = json_array_append_new(list, json_integer((json_int_t)value->numbers[i])) == 0;
    }
    for (size_t i = 0; is_complete && i < value->tombstones_count; i++) {
        json_t *item = json_object();
        is_complete = json_array_append_new(list, item) == 0 &&
                      format_fields(item, tombstone_fields, 0, &value->tombstones[i]);
    }
    return is_complete;
}

struct lists {
    uint64_t numbers[RF_ETCD_NUMBERS_MAX];
    struct rf_etcd_tombstone tombstones[RF_ETCD_NUMBERS_MAX];
};

/* Stores the items in `lists`, which must be zeroed, and their number in `value`. */
static int parse_list(const json_t *object, enum rf_etcd_kind kind, struct rf_etcd_value *value,
                      struct lists *lists, struct rf_error *err)
{
    const json_t *list = json_object_get(object, list_names[kind]);
    bool is_valid = json_array_size(list) <= RF_ETCD_NUMBERS_MAX;
    for (size_t i = 0; is_valid && i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i);
        if (kind == RF_ETCD_ENDED) {
            is_valid = parse_fields(item, tombstone_fields, 0, &lists->tombstones[i], err) == 0 &&
                       lists->tombstones[i].instance != 0;
            value->tombstones_count++;
        } else {
            is_valid = parse_number(item, RF_LEASE_INSTANCE_MAX, &lists->numbers[i]) &&
                       lists->numbers[i] != 0;
            value->numbers_count++;
        }
    }
    return is_valid
               ? 0
               : rf_error_set(err, -EINVAL, "field %s is invalid; only registries may write it",
                              list_names[kind]);
}

const struct rf_etcd_tombstone *rf_etcd_tombstone_find(const struct rf_etcd_value *ended,
                                                       uint64_t instance)
{
    for (size_t i = 0; ended != NULL && i < ended->tombstones_count; i++) {
        if (ended->tombstones[i].instance == instance) {
            return &ended->tombstones[i];
        }
    }
    return NULL;
}

/* ---- values ---- */

static bool is_endpoint(enum rf_etcd_kind kind)
{
    return (MEMBER & (1U << kind)) != 0;
}

char *rf_etcd_value_format(enum rf_etcd_kind kind, const struct rf_etcd_value *value)
{
    json_t *ours = json_object();
    bool is_complete =
        ours != NULL &&
        (!is_endpoint(kind) || format_fields(ours, rf_lease_fields, RF_FIELD_STORED, value)) &&
        format_fields(ours, other_fields, 1U << kind, value);
    if (list_names[kind] != NULL) {
        is_complete = is_complete && format_list(ours, list_names[kind], value);
    }
    json_t *root = NULL;
    if (is_complete && (kind != RF_ETCD_SEAL || format_seal(ours, value))) {
        root = is_endpoint(kind) ? format_member(&value->fields.member, ours) : json_incref(ours);
    }
    char *text = root != NULL ? json_dumps(root, JSON_COMPACT) : NULL;
    json_decref(root);
    json_decref(ours);
    return text;
}

static struct rf_etcd_value *copy_value(struct rf_etcd_value value, struct lists *lists,
                                        size_t *ret_size)
{
    const size_t numbers_size = value.numbers_count * sizeof(value.numbers[0]);
    const size_t tombstones_size = value.tombstones_count * sizeof(value.tombstones[0]);
    const size_t list_size = numbers_size + tombstones_size; /* one of them is 0 */
    *ret_size = sizeof(value) + list_size + rf_fields_size(rf_lease_fields, &value.fields);
    for (size_t i = 0; i < value.tombstones_count; i++) {
        *ret_size += rf_fields_size(tombstone_fields, &lists->tombstones[i]);
    }
    struct rf_etcd_value *copy = malloc(*ret_size);
    if (copy != NULL) {
        char *at = (char *)(copy + 1) + list_size;
        for (size_t i = 0; i < value.tombstones_count; i++) {
            rf_fields_put(tombstone_fields, &lists->tombstones[i], &at);
        }
        value.numbers = memcpy(copy + 1, lists->numbers, numbers_size);
        value.tombstones = memcpy(copy + 1, lists->tombstones, tombstones_size);
        rf_fields_put(rf_lease_fields, &value.fields, &at);
        *copy = value;
    }
    return copy;
}

int rf_etcd_member_new(struct rf_slice addr, json_t *metadata, struct rf_etcd_value **ret_value,
                       size_t *ret_size)
{
    char text[RF_NAME_SIZE_MAX + 1] = "";
    if (addr.size > 0 && addr.size < sizeof(text)) {
        memcpy(text, addr.data, addr.size);
    }
    struct rf_etcd_value value = {0};
    char meta[RF_META_TEXT_SIZE];
    if (!is_name(text, addr.size) ||
        parse_member(text, metadata, 1U << RF_ETCD_MEMBER, &value, meta, NULL) < 0) {
        return -EINVAL;
    }
    *ret_value = copy_value(value, &(struct lists){0}, ret_size);
    return *ret_value != NULL ? 0 : -ENOMEM;
}

int rf_etcd_json_load(struct rf_slice text, json_t **ret_root, struct rf_error *err)
{
    errno = 0;
    /* Without JSON_DECODE_INT_AS_REAL, an integer beyond 64 bits in any field would be an error. */
    *ret_root = json_loadb(text.size > 0 ? (const char *)text.data : "", text.size,
                           JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
    if (*ret_root == NULL && errno == ENOMEM) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    return json_is_object(*ret_root) ? 0
                                     : rf_error_set(err, -EINVAL, "the value is not a JSON object");
}

int rf_etcd_value_parse(enum rf_etcd_kind kind, struct rf_slice text,
                        struct rf_etcd_value **ret_value, size_t *ret_size, struct rf_error *err)
{
    if (text.size > RF_ETCD_VALUE_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "the value has %zu bytes, allowed %d", text.size,
                            RF_ETCD_VALUE_SIZE_MAX);
    }
    json_t *root = NULL;
    struct rf_etcd_value value = {0};
    char meta[RF_META_TEXT_SIZE];
    struct lists lists = {0};
    int code = rf_etcd_json_load(text, &root, err);
    if (code == 0) {
        /* The JSON field "Op" is ignored, because etcd's naming package ignores it too. */
        code = is_endpoint(kind)
                   ? parse_member(text_of(rf_etcd_json_get(root, "Addr")),
                                  rf_etcd_json_get(root, "Metadata"), 1U << kind, &value, meta, err)
                   : parse_fields(root, other_fields, 1U << kind, &value, err);
    }
    if (code == 0 && list_names[kind] != NULL) {
        code = parse_list(root, kind, &value, &lists, err);
    }
    if (code == 0 && kind == RF_ETCD_SEAL) {
        code = parse_seal(root, &value, err);
    }
    if (code == 0) {
        *ret_value = copy_value(value, &lists, ret_size);
        code = *ret_value != NULL ? 0 : rf_error_set(err, -ENOMEM, "out of memory");
    }
    json_decref(root);
    return code;
}
