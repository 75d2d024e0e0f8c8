/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/formats.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/countof.h"
#include "core/base/text.h"

/* A lease id, a UUID and a container id each end in at least this many hexadecimal digits. */
constexpr int GENERATED_DIGITS_MIN = 12;

/* The names of nested JSON fields, up to the first NULL. */
typedef const char *json_path[3];

#define KRATOS                                                                     \
    .addr = {"endpoints"}, .meta = {"metadata"}, .weight = {"metadata", "weight"}, \
    .weight_default = 100

static const struct format {
    const char *name;
    json_path addr; /* empty: the value is the address itself, which is also the member's id */
    json_path meta;
    json_path weight;
    uint32_t weight_min;     /* the framework replaces a smaller weight with its default */
    uint32_t weight_default; /* 0: the framework has no weights */
    const char *scheme; /* how the URL that is taken from a list must begin; NULL: any will do */
} formats[] = {
    {"grpc", .addr = {"Addr"}, .meta = {"Metadata"}},
    {"kratos", KRATOS},
    {"kratos-http", KRATOS, .scheme = "http"},
    {"kratos-grpc", KRATOS, .scheme = "grpc"},
    {"kitex", .addr = {"address"}, .meta = {"tags"}, .weight = {"weight"}, .weight_min = 1,
     .weight_default = 10},
    {"go-micro", .addr = {"nodes", "address"}, .meta = {"nodes", "metadata"}},
    {.name = "go-zero"},
};

constexpr int FORMATS_COUNT = RF_COUNTOF(formats);

int rf_etcd_import_parse(const char *text, struct rf_etcd_import *ret_import, struct rf_error *err)
{
    const struct rf_slice name = rf_slice(text, strcspn(text, ":"));
    for (size_t i = 0; i < FORMATS_COUNT && text[name.size] == ':'; i++) {
        const char *prefix = text + name.size + 1;
        const size_t size = strlen(prefix);
        if (rf_slice_equal_text(name, formats[i].name) && size <= RF_ETCD_PREFIX_SIZE_MAX) {
            ret_import->formats = 1U << i;
            snprintf(ret_import->prefix, sizeof(ret_import->prefix), "%s%s", prefix,
                     size == 0 || prefix[size - 1] == '/' ? "" : "/");
            return 0;
        }
    }
    return rf_error_set(err, -EINVAL,
                        "%s: expected FORMAT:PREFIX, with the format " RF_ETCD_FORMAT_NAMES
                        ", and a prefix of at most %d bytes",
                        RF_QUOTED(text), RF_ETCD_PREFIX_SIZE_MAX);
}

int rf_etcd_import_parse_key(const struct rf_etcd_import *import, struct rf_slice key,
                             struct rf_etcd_name *ret_name, struct rf_error *err)
{
    char text[RF_NAME_SIZE_MAX + 1] = "";
    const size_t prefix_size = strlen(import->prefix);
    if (key.size > prefix_size && key.size < sizeof(text)) {
        memcpy(text, key.data, key.size);
    }
    char *slash = strrchr(text, '/');
    if (slash != nullptr && slash[1] != '\0' && strlen(text) == key.size &&
        rf_text_is_printable(text)) {
        const char *group = text + prefix_size;
        strcpy(ret_name->id, group);
        *slash = '\0';
        if (slash < group) { /* the prefix ends in the name of the service */
            group = rf_etcd_last_segment(text);
        }
        strcpy(ret_name->group, group);
        ret_name->kind = RF_ETCD_MEMBER;
        if (group[0] != '\0' && strcmp(group, RF_REGISTRY_GROUP) != 0) {
            return 0;
        }
    }
    return rf_error_set(err, -EINVAL,
                        "expected a key of at most %d printable bytes that ends in SERVICE/ID, for "
                        "a service other than " RF_REGISTRY_GROUP,
                        RF_NAME_SIZE_MAX);
}

/* Returns NULL if there is no such field. Of an array on the way, it takes the first element. */
static json_t *follow(json_t *json, const json_path path)
{
    for (const char *const *name = path; *name != nullptr; name++) {
        json = rf_etcd_json_get(json_is_array(json) ? json_array_get(json, 0) : json, *name);
    }
    return path[0] != nullptr ? json : nullptr;
}

/* Returns the first URL of a list that begins with `scheme`, or NULL. */
static const char *find_url(const json_t *json, const char *scheme)
{
    for (size_t i = 0; i < json_array_size(json); i++) {
        const char *url = json_string_value(json_array_get(json, i));
        if (url != nullptr && strncmp(url, scheme, strlen(scheme)) == 0) {
            return url;
        }
    }
    return nullptr;
}

/* Reads an address, or a list of URLs. Without a `scheme` it prefers the first URL for gRPC. */
static struct rf_slice read_address(const json_t *json, const char *scheme)
{
    const char *text = find_url(json, scheme != nullptr ? scheme : "grpc");
    if (text == nullptr && scheme == nullptr) {
        text = json_string_value(json_is_array(json) ? json_array_get(json, 0) : json);
    }
    const char *host = text != nullptr ? strstr(text, "://") : nullptr;
    return host != nullptr ? rf_slice(host + 3, strcspn(host + 3, "/?")) : rf_slice_text(text);
}

/* In the placements whose weights are numbers of points, the framework's default weight becomes
 * ours. The other placements use the weight as it is. */
static void read_weight(const struct format *format, const json_t *json, struct rf_member *member)
{
    const double number = json_number_value(json);
    uint32_t weight = number > 0 && number <= UINT32_MAX ? (uint32_t)number : 0;
    const bool is_given = json_is_string(json)
                              ? rf_member_parse_number(json_string_value(json), &weight)
                              : json_is_number(json);
    weight = is_given && weight >= format->weight_min ? weight : format->weight_default;
    member->has_weight = true;
    member->weight = MIN(weight, RF_REPLICAS_MAX);
    member->replicas_tag = member->weight * RF_REPLICAS_DEFAULT / format->weight_default;
}

static bool is_generated(const char *id)
{
    size_t digits_count = 0;
    for (; *id != '\0'; id++) {
        digits_count = isxdigit((unsigned char)*id) ? digits_count + 1 : 0;
    }
    return digits_count >= GENERATED_DIGITS_MIN;
}

int rf_etcd_import_parse_value(const struct rf_etcd_import *import, const char *id,
                               struct rf_slice text, union rf_etcd_value **ret_value,
                               size_t *ret_size, struct rf_error *err)
{
    json_auto_t *root = nullptr;
    int code = rf_etcd_json_load(text, &root, nullptr) == -ENOMEM ? -ENOMEM : -EINVAL;
    for (size_t i = 0; i < FORMATS_COUNT && code == -EINVAL; i++) {
        const struct format *format = &formats[i];
        const bool is_plain = format->addr[0] == nullptr;
        const json_t *addr = follow(root, format->addr);
        if ((import->formats >> i & 1) != 0) {
            code = rf_etcd_member_new(is_plain ? text : read_address(addr, format->scheme),
                                      follow(root, format->meta), ret_value, ret_size);
        }
        if (code == 0) {
            struct rf_member *member = &(*ret_value)->lease.member;
            (*ret_value)->service.is_grpc = format->scheme != nullptr
                                                ? strcmp(format->scheme, "grpc") == 0
                                                : find_url(addr, "grpc") != nullptr;
            member->id = is_plain || is_generated(id) ? member->addr : nullptr;
            if (format->weight_default != 0) {
                read_weight(format, follow(root, format->weight), member);
            }
        }
    }
    /* The value is not quoted, because it may be another program's secret. */
    return code == 0
               ? 0
               : rf_error_set(
                     err, code,
                     "the value is not a service with a valid HOST:PORT in the "
                     "format of -etcd-import; check the format, its protocol and the prefix, and "
                     "that the host is not 0.0.0.0 or ::");
}
