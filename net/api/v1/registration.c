/* SPDX-License-Identifier: MIT */
#include "net/api/v1/handlers.h"

#include <errno.h>
#include <inttypes.h>

#include "core/value/meta.h"
#include "net/base/scan.h"
#include "net/rpc/lease.h"

#define EXAMPLE "{\"addr\":\"10.0.0.5:8081\",\"ttl\":30}"

/* ---- the request ---- */

static struct rf_slice slice_of(const json_t *string)
{
    return rf_slice(json_string_value(string), json_string_length(string));
}

static int read_number(const char *name, const json_t *value, uint64_t min, uint64_t max,
                       uint64_t *ret_number, struct rf_error *err)
{
    const double number = json_number_value(value);
    if (!json_is_number(value)) {
        return rf_error_set(err, -EINVAL, "%s is not a number; write it without quotes or unit",
                            name);
    }
    if (number < (double)min || number > (double)max || number > (double)(uint64_t)number) {
        return rf_error_set(err, -EINVAL, "%s %g: expected an integer in %" PRIu64 "..%" PRIu64,
                            name, number, min, max);
    }
    *ret_number = (uint64_t)number;
    return 0;
}

static int read_meta(json_t *object, struct rf_lease_draft *draft, struct rf_error *err)
{
    if (!json_is_object(object)) {
        return rf_error_set(err, -EINVAL, "meta is not an object; write it as {\"zone\":\"a\"}");
    }
    if (json_object_size(object) > RF_META_PAIRS_MAX) {
        return rf_error_set(err, -EINVAL, "meta has %zu pairs, allowed are %d",
                            json_object_size(object), RF_META_PAIRS_MAX);
    }
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX];
    size_t count = 0;
    for (void *at = json_object_iter(object); at != nullptr;
         at = json_object_iter_next(object, at)) {
        const char *key = json_object_iter_key(at);
        const json_t *value = json_object_iter_value(at);
        if (!json_is_string(value)) {
            return rf_error_set(err, -EINVAL, "meta %s is not a string; put it in quotes",
                                RF_QUOTED(key));
        }
        pairs[count++] = (struct rf_meta_pair){rf_slice_text(key), slice_of(value)};
    }
    return rf_meta_build(pairs, count, draft->meta, &draft->request.lease.member.meta, err);
}

static int fail_unknown(const char *name, struct rf_error *err)
{
    char names[RF_FIELDS_MAX * 32] = "";
    char *at = names;
    RF_FIELD_EACH(field, rf_lease_fields, RF_FIELD_STATED) {
        at = stpcpy(stpcpy(at, field->name), ", ");
    }
    return rf_error_set(err, -EINVAL,
                        "unknown field %s; allowed are %ssequence, next_weight, healthy, "
                        "hold, hold_unconfirmed and meta",
                        RF_QUOTED(name), names);
}

/* Reads a field that rf_lease_fields describes. */
static int read_plain(const char *name, const json_t *value, struct rf_lease_draft *draft,
                      struct rf_error *err)
{
    RF_FIELD_EACH(field, rf_lease_fields, RF_FIELD_STATED) {
        if (strcmp(name, field->name) != 0) {
            continue;
        }
        if (field->type == RF_FIELD_TEXT && !json_is_string(value)) {
            return rf_error_set(err, -EINVAL, "%s is not a string; put it in quotes", name);
        }
        if (field->type == RF_FIELD_TEXT || field->type == RF_FIELD_ENUM) {
            return rf_lease_draft_set(draft, field, slice_of(value), err);
        }
        uint64_t number = 0;
        const int code = read_number(name, value, field->min, field->max, &number, err);
        rf_field_set_number(field, &draft->request.lease, number);
        return code;
    }
    return fail_unknown(name, err);
}

static int read_field(const char *name, json_t *value, struct rf_lease_draft *draft,
                      struct rf_error *err)
{
    struct rf_member *member = &draft->request.lease.member;
    member->has_weight |= strcmp(name, "weight") == 0;
    const bool is_hold = strcmp(name, "hold") == 0;
    const bool is_hold_unconfirmed = strcmp(name, "hold_unconfirmed") == 0;
    const bool is_healthy = strcmp(name, "healthy") == 0;
    if (is_hold || is_hold_unconfirmed || is_healthy) {
        draft->request.is_held |= is_hold && json_is_true(value);
        draft->request.holds_unconfirmed |= is_hold_unconfirmed && json_is_true(value);
        member->is_unhealthy |= is_healthy && json_is_false(value);
        return json_is_boolean(value)
                   ? 0
                   : rf_error_set(err, -EINVAL, "%s is not a boolean; write true or false", name);
    }
    if (strcmp(name, "sequence") == 0) {
        return read_number(name, value, 0, RF_LEASE_INSTANCE_MAX, &draft->request.sequence, err);
    }
    return strcmp(name, "meta") == 0 ? read_meta(value, draft, err)
                                     : read_plain(name, value, draft, err);
}

static int read_body(json_t *body, struct rf_lease_draft *draft, struct rf_error *err)
{
    struct rf_member *member = &draft->request.lease.member;
    member->ttl_s = RF_LEASE_TTL_S_DEFAULT;
    uint64_t next_weight = (uint32_t)RF_NO_NEXT_WEIGHT;
    for (void *at = json_object_iter(body); at != nullptr; at = json_object_iter_next(body, at)) {
        const char *name = json_object_iter_key(at);
        json_t *value = json_object_iter_value(at);
        if (!json_is_null(value) &&
            (strcmp(name, "next_weight") == 0
                 ? read_number(name, value, 0, RF_REPLICAS_MAX, &next_weight, err)
                 : read_field(name, value, draft, err)) < 0) {
            return -EINVAL;
        }
    }
    return rf_meta_add_next_weight(member->meta, (int32_t)next_weight, draft->meta, &member->meta,
                                   err);
}

/* An empty value is an error: it is an unset shell variable, and would delete other instances. */
static int read_query(const struct rf_request *request, struct rf_lease_draft *draft,
                      struct rf_error *err)
{
    struct rf_member *member = &draft->request.lease.member;
    const struct rf_slice malformed = rf_request_malformed(request);
    const struct rf_slice instance = rf_request_query(request, "instance");
    struct rf_slice rest = instance;
    if (malformed.size > 0) {
        return rf_error_set(err, -EINVAL, "%s is not validly percent-encoded",
                            RF_SCAN_QUOTED(malformed));
    }
    if (rf_request_has_query(request, "instance") &&
        (!rf_scan_number(&rest, 10, &member->instance) || rest.size > 0 || member->instance == 0)) {
        return rf_error_set(err, -EINVAL, "instance %s: expected an integer in 1..%" PRIu64,
                            RF_SCAN_QUOTED(instance), RF_LEASE_INSTANCE_MAX);
    }
    const struct rf_slice reason = rf_request_query(request, "reason");
    draft->request.has_crashed = rf_slice_equal_text(reason, "crashed");
    if (rf_request_has_query(request, "reason") && !draft->request.has_crashed &&
        !rf_slice_equal_text(reason, "stopped")) {
        return rf_error_set(err, -EINVAL, "reason %s: expected stopped or crashed",
                            RF_SCAN_QUOTED(reason));
    }
    return rf_request_has_query(request, "addr")
               ? rf_lease_draft_copy(draft, "addr", rf_request_query(request, "addr"),
                                     &member->addr, err)
               : 0;
}

/* False: the call has failed. */
static bool parse(const struct rf_request *request, struct rf_lease_draft *draft)
{
    struct rf_member *member = &draft->request.lease.member;
    struct rf_error err = {};
    int code = rf_lease_draft_copy(draft, "group", rf_request_param(request, "group"),
                                   &member->group, &err);
    if (code == 0) {
        code = rf_lease_draft_copy(draft, "id", rf_request_param(request, "id"), &member->id, &err);
    }
    /* A DELETE may repeat the body of its PUT. Ignoring that would delete other instances. */
    const bool is_delete = draft->request.op == RF_LEASE_DELETE;
    if (code == 0 && (!is_delete || rf_writer_size(&request->call->request.body) > 0)) {
        json_auto_t *body = rf_request_json(request, JSON_ALLOW_NUL, EXAMPLE);
        if (body == nullptr) {
            return false;
        }
        code = read_body(body, draft, &err);
    }
    if (code == 0 && is_delete) {
        const struct rf_member named = {.group = member->group,
                                        .id = member->id,
                                        .instance = member->instance,
                                        .addr = member->addr};
        draft->request = (struct rf_lease_request){.op = RF_LEASE_DELETE, .lease.member = named};
        code = read_query(request, draft, &err);
    }
    if (code < 0) {
        rf_rpc_fail(request->call, RF_CODE_INVALID_ARGUMENT, "%s", err.text);
    }
    return code == 0;
}

/* ---- the reply ---- */

static void encode(struct rf_rpc *call, const struct rf_lease_request *request,
                   const struct rf_write_step *step)
{
    const struct rf_member *member = &request->lease.member;
    struct rf_writer *out =
        rf_rpc_reply(call, step->code == RF_CODE_OK ? 200 : 202, "application/json");
    rf_write_json(out, "{\"group\":", member->group);
    rf_write_json(out, ",\"id\":", member->id);
    rf_write_format(out, ",\"instance\":%" PRIu64 ",\"ttl\":%u", step->instance, step->ttl_s);
    if (step->message != nullptr) {
        rf_write_json(out, ",\"message\":", step->message);
    }
    rf_write(out, "}\n");
}

void rf_v1_registration(const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    const bool is_delete = call->request.method == RF_HTTP_DELETE;
    struct rf_lease_draft draft;
    (void)rf_lease_draft_init(&draft, is_delete ? RF_LEASE_DELETE : RF_LEASE_PUT);
    if (parse(request, &draft)) {
        rf_rpc_run_lease(call, request->context, &draft.request, encode);
    }
}
