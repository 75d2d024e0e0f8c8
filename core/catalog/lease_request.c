/* SPDX-License-Identifier: MIT */
#include "core/catalog/lease_request.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "core/base/text.h"
#include "core/ring/placement.h"
#include "core/value/check_target.h"
#include "core/value/meta.h"

/* NULL is valid. */
static int check_text(const char *name, const char *text, struct rf_error *err)
{
    if (text == NULL) {
        return 0;
    }
    const size_t size = strlen(text);
    if (size == 0 || size > RF_NAME_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "%s has %zu bytes, allowed 1..%d", name, size,
                            RF_NAME_SIZE_MAX);
    }
    if (!rf_text_is_printable(text)) {
        return rf_error_set(err, -EINVAL, "%s %s: only printable characters are allowed", name,
                            RF_QUOTED(text));
    }
    return 0;
}

static int check_number(const char *name, uint64_t number, uint64_t min, uint64_t max,
                        struct rf_error *err)
{
    if (number < min || number > max) {
        return rf_error_set(err, -EINVAL,
                            "%s %" PRIu64 ": expected an integer in %" PRIu64 "..%" PRIu64, name,
                            number, min, max);
    }
    return 0;
}

static int check_addr(const char *addr, struct rf_host_port *ret_service, struct rf_error *err)
{
    if (rf_host_port_parse(addr, 0, ret_service, err) < 0) {
        return rf_error_prefix(err, -EINVAL, "addr");
    }
    if (rf_host_is_any(ret_service->host)) {
        return rf_error_set(
            err, -EINVAL,
            "addr %s is a wildcard address; use the address at which clients reach the service",
            RF_QUOTED(addr));
    }
    /* People write addresses into configuration files and shell commands. */
    if (!rf_host_is_ip(ret_service->host) && !rf_host_is_name(ret_service->host)) {
        return rf_error_set(err, -EINVAL,
                            "addr %s: the host must be an IP address, or a name of letters, "
                            "digits, '-', '_' and '.'",
                            RF_QUOTED(addr));
    }
    return 0;
}

static int check_settings(const struct rf_lease_request *request, struct rf_error *err)
{
    const struct rf_check_settings filled = rf_check_settings_filled(&request->check_settings);
    if (request->check == NULL && rf_check_settings_are_set(&request->check_settings)) {
        return rf_error_set(err, -EINVAL,
                            "the settings of a check need `check`; add one, such as \"tcp\"");
    }
    if (check_number("check_interval_ms", filled.interval_ms, RF_LEASE_CHECK_INTERVAL_MS_MIN,
                     RF_CHECK_TIME_MS_MAX, err) < 0 ||
        check_number("check_timeout_ms", filled.timeout_ms, RF_CHECK_TIME_MS_MIN,
                     RF_LEASE_CHECK_TIMEOUT_MS_MAX, err) < 0 ||
        check_number("check_fall", filled.fall, 1, RF_CHECK_COUNT_MAX, err) < 0 ||
        check_number("check_rise", filled.rise, 1, RF_CHECK_COUNT_MAX, err) < 0) {
        return -EINVAL;
    }
    return check_number("failure", request->failure, 0, RF_FAILURES_COUNT - 1, err);
}

static int check_fields(const struct rf_lease_request *request, struct rf_error *err)
{
    if (check_text("check", request->check, err) < 0 ||
        check_text("placement", request->placement, err) < 0 ||
        check_text("hash_key", request->hash_key, err) < 0 ||
        check_text("output", request->output, err) < 0 || rf_meta_check(request->meta, err) < 0 ||
        check_settings(request, err) < 0 ||
        check_number("ttl", request->ttl_s, 1, RF_LEASE_TTL_S_MAX, err) < 0 ||
        check_number("weight", request->weight, 0, RF_REPLICAS_MAX, err) < 0 ||
        check_number("close_grace", request->close_grace_s, 0, RF_LEASE_CLOSE_GRACE_S_MAX, err) <
            0) {
        return -EINVAL;
    }
    struct rf_placement_spec spec;
    if (request->placement != NULL && rf_placement_spec_parse(request->placement, &spec, err) < 0) {
        return -EINVAL;
    }
    if (request->addr == NULL) {
        return rf_error_set(err, -EINVAL,
                            "addr is missing; give the service's HOST:PORT, such as 10.0.0.5:8081");
    }
    struct rf_host_port service;
    struct rf_check_target target;
    if (check_addr(request->addr, &service, err) < 0) {
        return -EINVAL;
    }
    return request->check == NULL
               ? 0
               : rf_check_target_parse_untrusted(request->check, &service, &target, err);
}

int rf_lease_request_check(const struct rf_lease_request *request, struct rf_error *err)
{
    if (check_text("group", request->group == NULL ? "" : request->group, err) < 0 ||
        check_text("id", request->id == NULL ? "" : request->id, err) < 0 ||
        check_text("addr", request->addr, err) < 0) {
        return -EINVAL;
    }
    if (rf_lease_op_is_drain(request->op)) {
        return strcmp(request->group, RF_REGISTRY_GROUP) != 0
                   ? check_text("reason", request->output, err)
                   : rf_error_set(err, -EINVAL,
                                  "a registry cannot be drained; stop it with SIGTERM, and its "
                                  "clients move to the others");
    }
    if (strcmp(request->group, RF_REGISTRY_GROUP) == 0) {
        return rf_error_set(err, -EINVAL,
                            "the group '" RF_REGISTRY_GROUP "' is for registries; choose another");
    }
    if (request->instance != 0 &&
        check_number("instance", request->instance, 1, RF_LEASE_INSTANCE_MAX, err) < 0) {
        return -EINVAL;
    }
    if (request->op != RF_LEASE_DELETE) {
        return check_fields(request, err);
    }
    struct rf_host_port service;
    return request->addr == NULL ? 0 : check_addr(request->addr, &service, err);
}
