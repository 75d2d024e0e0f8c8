/* SPDX-License-Identifier: MIT */
#include "net/api/v1/registration.h"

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

static int read_text(const char *name, const json_t *value, struct rf_lease_text *space,
                     const char **ret_text, struct rf_error *err)
{
    if (!json_is_string(value)) {
        return rf_error_set(err, -EINVAL, "%s is not a string; put it in quotes", name);
    }
    return rf_lease_text_copy(name, slice_of(value), space, ret_text, err);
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

static int read_u32(const char *name, const json_t *value, uint32_t min, uint32_t max,
                    uint32_t *ret_number, struct rf_error *err)
{
    uint64_t number = 0;
    const int code = read_number(name, value, min, max, &number, err);
    *ret_number = (uint32_t)number;
    return code;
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
    for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
        const char *key = json_object_iter_key(at);
        const json_t *value = json_object_iter_value(at);
        if (!json_is_string(value)) {
            return rf_error_set(err, -EINVAL, "meta %s is not a string; put it in quotes",
                                RF_QUOTED(key));
        }
        pairs[count++] = (struct rf_meta_pair){rf_slice_text(key), slice_of(value)};
    }
    return rf_meta_build(pairs, count, draft->meta, &draft->lease.meta, err);
}

static int read_text_field(const char *name, const json_t *value, struct rf_lease_draft *draft,
                           struct rf_error *err)
{
    struct rf_lease_request *lease = &draft->lease;
    const struct {
        const char *name;
        struct rf_lease_text *space;
        const char **text;
    } fields[] = {
        {"addr", &draft->addr, &lease->addr},
        {"check", &draft->check, &lease->check},
        {"placement", &draft->placement, &lease->placement},
        {"hash_key", &draft->hash_key, &lease->hash_key},
        {"output", &draft->output, &lease->output},
    };
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        if (strcmp(name, fields[i].name) == 0) {
            return read_text(name, value, fields[i].space, fields[i].text, err);
        }
    }
    return rf_error_set(
        err, -EINVAL,
        "unknown field %s; allowed are addr, weight, next_weight, ttl, instance, "
        "close_grace, meta, check, check_interval_ms, check_timeout_ms, check_fall, check_rise, "
        "healthy, failure, output, placement and hash_key",
        RF_QUOTED(name));
}

static int read_field(const char *name, json_t *value, struct rf_lease_draft *draft,
                      struct rf_error *err)
{
    struct rf_lease_request *lease = &draft->lease;
    struct rf_check_settings *check = &lease->check_settings;
    const struct {
        const char *name;
        uint32_t min, max;
        uint32_t *number;
    } numbers[] = {
        {"ttl", 1, RF_LEASE_TTL_S_MAX, &lease->ttl_s},
        {"weight", 0, RF_REPLICAS_MAX, &lease->weight},
        {"close_grace", 0, RF_LEASE_CLOSE_GRACE_S_MAX, &lease->close_grace_s},
        {"check_interval_ms", RF_LEASE_CHECK_INTERVAL_MS_MIN, RF_CHECK_TIME_MS_MAX,
         &check->interval_ms},
        {"check_timeout_ms", RF_CHECK_TIME_MS_MIN, RF_LEASE_CHECK_TIMEOUT_MS_MAX,
         &check->timeout_ms},
        {"check_fall", 1, RF_CHECK_COUNT_MAX, &check->fall},
        {"check_rise", 1, RF_CHECK_COUNT_MAX, &check->rise},
    };
    lease->has_weight |= strcmp(name, "weight") == 0;
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        if (strcmp(name, numbers[i].name) == 0) {
            return read_u32(name, value, numbers[i].min, numbers[i].max, numbers[i].number, err);
        }
    }
    if (strcmp(name, "failure") == 0) {
        return rf_lease_failure_parse(slice_of(value), &lease->failure, err);
    }
    if (strcmp(name, "instance") == 0) {
        return read_number(name, value, 1, RF_LEASE_INSTANCE_MAX, &lease->instance, err);
    }
    if (strcmp(name, "healthy") == 0) {
        lease->is_unhealthy = json_is_false(value);
        return json_is_boolean(value)
                   ? 0
                   : rf_error_set(err, -EINVAL, "healthy is not a boolean; write true or false");
    }
    return strcmp(name, "meta") == 0 ? read_meta(value, draft, err)
                                     : read_text_field(name, value, draft, err);
}

static int read_body(json_t *body, struct rf_lease_draft *draft, struct rf_error *err)
{
    struct rf_lease_request *lease = &draft->lease;
    lease->ttl_s = RF_LEASE_TTL_S_DEFAULT;
    uint32_t next_weight = (uint32_t)RF_NO_NEXT_WEIGHT;
    for (void *at = json_object_iter(body); at != NULL; at = json_object_iter_next(body, at)) {
        const char *name = json_object_iter_key(at);
        json_t *value = json_object_iter_value(at);
        if (!json_is_null(value) &&
            (strcmp(name, "next_weight") == 0
                 ? read_u32(name, value, 0, RF_REPLICAS_MAX, &next_weight, err)
                 : read_field(name, value, draft, err)) < 0) {
            return -EINVAL;
        }
    }
    return rf_meta_add_next_weight(lease->meta, (int32_t)next_weight, draft->meta, &lease->meta,
                                   err);
}

/* An empty value is an error: it is an unset shell variable, and would delete other instances. */
static int read_query(const struct rf_request *request, struct rf_lease_draft *draft,
                      struct rf_error *err)
{
    struct rf_lease_request *lease = &draft->lease;
    const struct rf_slice malformed = rf_request_malformed(request);
    const struct rf_slice instance = rf_request_query(request, "instance");
    struct rf_slice rest = instance;
    if (malformed.size > 0) {
        return rf_error_set(err, -EINVAL, "%s is not validly percent-encoded",
                            RF_SCAN_QUOTED(malformed));
    }
    if (rf_request_has_query(request, "instance") &&
        (!rf_scan_number(&rest, 10, &lease->instance) || rest.size > 0 || lease->instance == 0)) {
        return rf_error_set(err, -EINVAL, "instance %s: expected an integer in 1..%" PRIu64,
                            RF_SCAN_QUOTED(instance), RF_LEASE_INSTANCE_MAX);
    }
    const struct rf_slice reason = rf_request_query(request, "reason");
    lease->has_crashed = rf_slice_equal_text(reason, "crashed");
    if (rf_request_has_query(request, "reason") && !lease->has_crashed &&
        !rf_slice_equal_text(reason, "stopped")) {
        return rf_error_set(err, -EINVAL, "reason %s: expected stopped or crashed",
                            RF_SCAN_QUOTED(reason));
    }
    return rf_request_has_query(request, "addr")
               ? rf_lease_text_copy("addr", rf_request_query(request, "addr"), &draft->addr,
                                    &lease->addr, err)
               : 0;
}

/* False: the call has failed. */
static bool parse(const struct rf_request *request, struct rf_lease_draft *draft)
{
    struct rf_lease_request *lease = &draft->lease;
    struct rf_error err = {0};
    int code = rf_lease_text_copy("group", rf_request_param(request, "group"), &draft->group,
                                  &lease->group, &err);
    if (code == 0) {
        code =
            rf_lease_text_copy("id", rf_request_param(request, "id"), &draft->id, &lease->id, &err);
    }
    /* A DELETE may repeat the body of its PUT. Ignoring that would delete other instances. */
    const bool is_delete = lease->op == RF_LEASE_DELETE;
    if (code == 0 && (!is_delete || rf_writer_size(&request->call->request.body) > 0)) {
        json_t *body = rf_request_json(request, JSON_ALLOW_NUL, EXAMPLE);
        if (body == NULL) {
            return false;
        }
        code = read_body(body, draft, &err);
        json_decref(body);
    }
    if (code == 0 && is_delete) {
        *lease = (struct rf_lease_request){.op = RF_LEASE_DELETE,
                                           .group = lease->group,
                                           .id = lease->id,
                                           .instance = lease->instance,
                                           .addr = lease->addr};
        code = read_query(request, draft, &err);
    }
    if (code < 0) {
        rf_rpc_fail(request->call, RF_CODE_INVALID_ARGUMENT, "%s", err.text);
    }
    return code == 0;
}

/* ---- the reply ---- */

static void write_result(struct rf_writer *out, const struct rf_lease_request *lease,
                         const struct rf_write_step *step)
{
    rf_write_json(out, "{\"group\":", lease->group);
    rf_write_json(out, ",\"id\":", lease->id);
    rf_write_format(out, ",\"instance\":%" PRIu64 ",\"ttl\":%u", step->instance, step->ttl_s);
    if (step->code != RF_CODE_OK) {
        rf_write_json(out, ",\"message\":", step->message);
    }
    rf_write(out, "}\n");
}

static void encode(struct rf_rpc *call, const struct rf_lease_request *lease,
                   const struct rf_write_step *step)
{
    struct rf_writer *out = &call->reply.body;
    if (step->event == RF_WRITE_REGISTERED) {
        rf_write(rf_rpc_reply_events(call), "event: registered\ndata: ");
        write_result(out, lease, step);
        rf_write(out, "\n");
    } else if (step->event == RF_WRITE_RENEWED) {
        rf_write(out, ":\n\n");
    } else if (call->reply.status != 0) { /* the event stream has begun */
        rf_write_json(out, "event: ended\ndata: {\"reason\":", rf_code_name(step->code));
        rf_write_json(out, ",\"message\":", step->message);
        rf_write(out, "}\n\n");
    } else if (step->code == RF_CODE_OK || step->code == RF_CODE_UNCONFIRMED) {
        write_result(rf_rpc_reply(call, step->code == RF_CODE_OK ? 200 : 202, "application/json"),
                     lease, step);
        call->reply.code = step->code;
        call->reply.is_complete = true;
    }
}

void rf_v1_registration(const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    const bool is_delete = call->request.method == RF_HTTP_DELETE;
    struct rf_lease_draft draft;
    draft.lease = (struct rf_lease_request){.op = is_delete ? RF_LEASE_DELETE : RF_LEASE_PUT};
    if (parse(request, &draft)) {
        rf_rpc_run_lease(call, request->context, &draft.lease,
                         !is_delete && rf_rpc_accepts(call, "text/event-stream"), encode);
    }
}
