/* SPDX-License-Identifier: MIT */
#include "net/api/v1/registration_request.h"

#include <errno.h>

#include "core/ring/placement.h"
#include "core/value/check_target.h"
#include "net/base/scan.h"

#define EXAMPLE "{\"addr\":\"10.0.0.5:8081\",\"ttl\":30}"

static int copy_text(const char *name, struct rf_slice value, char text[RF_NAME_SIZE_MAX + 1],
                     struct rf_error *err)
{
    if (value.size == 0 || value.size > RF_NAME_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "%s has %zu bytes, allowed 1..%d", name, value.size,
                            RF_NAME_SIZE_MAX);
    }
    memcpy(text, value.data, value.size);
    text[value.size] = '\0';
    if (strlen(text) != value.size || !rf_text_is_printable(text)) {
        return rf_error_set(err, -EINVAL, "%s %s: only printable characters are allowed", name,
                            RF_QUOTED(text));
    }
    return 0;
}

static int read_number(const char *name, const json_t *value, uint32_t min, uint32_t max,
                       uint32_t *ret_number, struct rf_error *err)
{
    const double number = json_number_value(value);
    if (!json_is_number(value)) {
        return rf_error_set(err, -EINVAL, "%s is not a number; write it without quotes or unit",
                            name);
    }
    if (number < min || number > max || number > (uint32_t)number) {
        return rf_error_set(err, -EINVAL, "%s %g: expected an integer in %u..%u", name, number, min,
                            max);
    }
    *ret_number = (uint32_t)number;
    return 0;
}

static int read_field(const char *name, const json_t *value, struct rf_guest_order *lease,
                      struct rf_error *err)
{
    if (strcmp(name, "ttl") == 0) {
        return read_number(name, value, 1, RF_GUEST_TTL_S_MAX, &lease->ttl_s, err);
    }
    if (strcmp(name, "weight") == 0) {
        lease->has_weight = true;
        return read_number(name, value, 0, RF_REPLICAS_MAX, &lease->weight, err);
    }
    char *text = strcmp(name, "addr") == 0        ? lease->addr
                 : strcmp(name, "check") == 0     ? lease->check
                 : strcmp(name, "placement") == 0 ? lease->placement
                 : strcmp(name, "hash_key") == 0  ? lease->hash_key
                                                  : NULL;
    if (text == NULL) {
        return rf_error_set(
            err, -EINVAL,
            "unknown field %s; allowed are addr, weight, ttl, check, placement and hash_key",
            RF_QUOTED(name));
    }
    if (!json_is_string(value)) {
        return rf_error_set(err, -EINVAL, "%s is not a string; put it in quotes", name);
    }
    const struct rf_slice bytes = rf_slice(json_string_value(value), json_string_length(value));
    return copy_text(name, bytes, text, err);
}

static int check_addresses(const struct rf_guest_order *lease, struct rf_error *err)
{
    struct rf_host_port service;
    struct rf_check_target target;
    if (lease->addr[0] == '\0') {
        return rf_error_set(err, -EINVAL, "addr is missing; send JSON such as " EXAMPLE);
    }
    if (rf_host_port_parse(lease->addr, 0, &service, err) < 0) {
        return rf_error_prefix(err, -EINVAL, "addr");
    }
    if (rf_host_is_any(service.host)) {
        return rf_error_set(
            err, -EINVAL,
            "addr %s is a wildcard address; use the address at which clients reach the service",
            RF_QUOTED(lease->addr));
    }
    return lease->check[0] == '\0'
               ? 0
               : rf_check_target_parse_untrusted(lease->check, &service, &target, err);
}

static int read_body(json_t *body, struct rf_guest_order *lease, struct rf_error *err)
{
    lease->ttl_s = RF_GUEST_TTL_S_DEFAULT;
    for (void *at = json_object_iter(body); at != NULL; at = json_object_iter_next(body, at)) {
        const json_t *value = json_object_iter_value(at);
        if (!json_is_null(value) && read_field(json_object_iter_key(at), value, lease, err) < 0) {
            return -EINVAL;
        }
    }
    struct rf_placement_spec spec;
    if (lease->placement[0] != '\0' && rf_placement_spec_parse(lease->placement, &spec, err) < 0) {
        return -EINVAL;
    }
    return check_addresses(lease, err);
}

static int read_path(const struct rf_request *request, struct rf_guest_order *lease,
                     struct rf_error *err)
{
    const struct rf_slice group = rf_request_param(request, "group");
    if (rf_scan_is(group, RF_REGISTRY_GROUP)) {
        return rf_error_set(err, -EINVAL,
                            "the group '" RF_REGISTRY_GROUP "' is for registries; choose another");
    }
    const int code = copy_text("group", group, lease->group, err);
    return code < 0 ? code : copy_text("id", rf_request_param(request, "id"), lease->id, err);
}

bool rf_registration_parse(const struct rf_request *request, struct rf_guest_order *lease)
{
    struct rf_error err = {0};
    lease->op = request->call->request.method == RF_HTTP_PUT ? RF_GUEST_PUT : RF_GUEST_DELETE;
    int code = read_path(request, lease, &err);
    if (code == 0 && lease->op == RF_GUEST_PUT) {
        json_t *body = rf_request_json(request, JSON_ALLOW_NUL, EXAMPLE);
        if (body == NULL) {
            return false;
        }
        code = read_body(body, lease, &err);
        json_decref(body);
    }
    if (code < 0) {
        rf_rpc_fail(request->call, RF_CODE_INVALID_ARGUMENT, "%s", err.text);
    }
    return code == 0;
}
