/* SPDX-License-Identifier: MIT */
#include "core/lease/request.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "core/base/text.h"
#include "core/placement/placement.h"
#include "core/value/check_target.h"
#include "core/value/meta.h"

/* NULL is valid. */
static int check_text(const char *name, const char *text, struct rf_error *err)
{
    if (text == nullptr) {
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

/* A number that is 0 selects its default, except for the TTL, which the APIs have filled in. */
static int check_fields(const struct rf_lease_request *request, struct rf_error *err)
{
    const struct rf_lease *lease = &request->lease;
    const struct rf_member *member = &lease->member;
    RF_FIELD_EACH(field, rf_lease_fields, RF_FIELD_STATED) {
        if (rf_field_is_set(field, lease) &&
            field->offset != offsetof(struct rf_member, disabled_points) &&
            (rf_field_is_string(field) ? check_text(field->name, rf_field_text(field, lease), err)
                                       : check_number(field->name, rf_field_number(field, lease),
                                                      field->min, field->max, err)) < 0) {
            return -EINVAL;
        }
    }
    if (check_number("sequence", request->sequence, 0, RF_LEASE_INSTANCE_MAX, err) < 0 ||
        rf_meta_check(member->meta, err) < 0 ||
        rf_member_check_disabled(member->disabled_points, err) < 0 ||
        check_number("ttl", member->ttl_s, 1, RF_LEASE_TTL_S_MAX, err) < 0) {
        return -EINVAL;
    }
    if (lease->check == nullptr && rf_check_settings_are_set(&lease->check_settings)) {
        return rf_error_set(err, -EINVAL,
                            "the settings of a check need `check`; add one, such as \"tcp\"");
    }
    struct rf_placement_spec spec;
    if (member->placement != nullptr &&
        rf_placement_spec_parse(member->placement, &spec, err) < 0) {
        return -EINVAL;
    }
    if (member->addr == nullptr) {
        return rf_error_set(err, -EINVAL,
                            "addr is missing; give the service's HOST:PORT, such as 10.0.0.5:8081");
    }
    struct rf_host_port service;
    struct rf_check_target target;
    if (check_addr(member->addr, &service, err) < 0) {
        return -EINVAL;
    }
    return lease->check == nullptr
               ? 0
               : rf_check_target_parse_untrusted(lease->check, &service, &target, err);
}

static int check_mark(const struct rf_mark *mark, struct rf_error *err)
{
    const bool names_member = rf_mark_names_member(mark->kind, mark->is_lifted);
    if ((names_member && check_text("id", mark->id == nullptr ? "" : mark->id, err) < 0) ||
        check_text("reason", mark->reason, err) < 0) {
        return -EINVAL;
    }
    if (strcmp(mark->group, RF_REGISTRY_GROUP) == 0) {
        return rf_error_set(err, -EINVAL,
                            "a registry cannot be %s; stop it with SIGTERM, and its clients move "
                            "to the others",
                            mark->kind == RF_MARK_DRAIN ? "drained" : "marked");
    }
    if (mark->kind == RF_MARK_WEIGHT && !mark->is_lifted &&
        (mark->weight == 0 || mark->weight > RF_REPLICAS_MAX)) {
        return rf_error_set(err, -EINVAL,
                            "weight %u: expected 1..%d; a drain takes a member out of the ring",
                            mark->weight, RF_REPLICAS_MAX);
    }
    return 0;
}

int rf_lease_request_check(const struct rf_lease_request *request, struct rf_error *err)
{
    const char *group = rf_lease_request_group(request);
    if (check_text("group", group == nullptr ? "" : group, err) < 0) {
        return -EINVAL;
    }
    if (request->op == RF_LEASE_MARK) {
        return check_mark(&request->mark, err);
    }
    const struct rf_member *member = &request->lease.member;
    if (check_text("id", member->id == nullptr ? "" : member->id, err) < 0 ||
        check_text("addr", member->addr, err) < 0) {
        return -EINVAL;
    }
    if (strcmp(member->group, RF_REGISTRY_GROUP) == 0) {
        return rf_error_set(err, -EINVAL,
                            "the group '" RF_REGISTRY_GROUP "' is for registries; choose another");
    }
    if (member->instance != 0 &&
        check_number("instance", member->instance, 1, RF_LEASE_INSTANCE_MAX, err) < 0) {
        return -EINVAL;
    }
    if (request->is_held && (member->instance == 0 || request->sequence == 0)) {
        return rf_error_set(err, -EINVAL,
                            "hold needs instance and sequence; give the start time in "
                            "milliseconds, and count the requests from 1");
    }
    if (request->sequence != 0 && member->instance == 0) {
        return rf_error_set(err, -EINVAL,
                            "sequence needs instance; give the start time in milliseconds");
    }
    if (request->op != RF_LEASE_DELETE) {
        return check_fields(request, err);
    }
    struct rf_host_port service;
    return member->addr == nullptr ? 0 : check_addr(member->addr, &service, err);
}
