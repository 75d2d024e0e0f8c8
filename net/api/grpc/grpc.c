/* SPDX-License-Identifier: MIT */
#include "net/api/grpc/grpc.h"

#include <health.pb-c.h>
#include <r.pb-c.h>
#include <reflection.pb-c.h>
#include <regfast.pb-c.h>

#include "core/base/clock.h"
#include "net/api/grpc/lease.h"
#include "net/api/grpc/registry.h"
#include "net/api/grpc/standard.h"
#include "net/base/scan.h"
#include "net/rpc/wait.h"

/* A stream keeps its request for as long as it lasts, and decodes it whenever it wakes. */
enum { STREAM_REQUEST_SIZE_MAX = 16 * 1024 };

enum kind { UNARY, SERVER_STREAM, BIDIRECTIONAL };

static const struct method {
    const char *service;
    const char *name;
    enum kind kind;
    enum rf_method label; /* for metrics */
    rf_grpc_method *answer;
    const ProtobufCMessageDescriptor *request;
} methods[] = {
    {"R", "Match", UNARY, RF_METHOD_MATCH, rf_grpc_legacy_match, &match_request__descriptor},
    {"R", "Members", UNARY, RF_METHOD_MEMBERS, rf_grpc_legacy_members,
     &members_request__descriptor},
    {"regfast.v1.Registry", "Match", UNARY, RF_METHOD_MATCH, rf_grpc_match,
     &regfast__v1__match_request__descriptor},
    {"regfast.v1.Registry", "MatchMany", UNARY, RF_METHOD_MATCH_MANY, rf_grpc_match_many,
     &regfast__v1__match_many_request__descriptor},
    {"regfast.v1.Registry", "Owners", UNARY, RF_METHOD_OWNERS, rf_grpc_owners,
     &regfast__v1__owners_request__descriptor},
    {"regfast.v1.Registry", "Members", UNARY, RF_METHOD_MEMBERS, rf_grpc_members,
     &regfast__v1__members_request__descriptor},
    {"regfast.v1.Registry", "GetMember", UNARY, RF_METHOD_MEMBERS, rf_grpc_get_member,
     &regfast__v1__get_member_request__descriptor},
    {"regfast.v1.Registry", "Watch", SERVER_STREAM, RF_METHOD_WATCH, rf_grpc_watch,
     &regfast__v1__watch_request__descriptor},
    {"regfast.v1.Registry", "Register", UNARY, RF_METHOD_REGISTER, rf_grpc_register,
     &regfast__v1__register_request__descriptor},
    {"regfast.v1.Registry", "Hold", SERVER_STREAM, RF_METHOD_REGISTER, rf_grpc_hold,
     &regfast__v1__register_request__descriptor},
    {"regfast.v1.Registry", "Deregister", UNARY, RF_METHOD_DEREGISTER, rf_grpc_deregister,
     &regfast__v1__deregister_request__descriptor},
    {"grpc.health.v1.Health", "Check", UNARY, RF_METHOD_HEALTH, rf_grpc_health_check,
     &grpc__health__v1__health_check_request__descriptor},
    {"grpc.health.v1.Health", "Watch", SERVER_STREAM, RF_METHOD_HEALTH, rf_grpc_health_watch,
     &grpc__health__v1__health_check_request__descriptor},
    {"grpc.reflection.v1.ServerReflection", "ServerReflectionInfo", BIDIRECTIONAL, RF_METHOD_SCHEMA,
     rf_grpc_reflect, &reflection__request__descriptor},
    {"grpc.reflection.v1alpha.ServerReflection", "ServerReflectionInfo", BIDIRECTIONAL,
     RF_METHOD_SCHEMA, rf_grpc_reflect, &reflection__request__descriptor},
};

/* NULL: the call has failed, with grpc-go's message. */
static const struct method *find_method(struct rf_rpc *call)
{
    struct rf_slice name = rf_rpc_target(call);
    (void)rf_scan_skip(&name, "/");
    const struct rf_slice service = rf_scan_until(&name, '/');
    const char *known = NULL;
    for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++) {
        if (rf_scan_is(service, methods[i].service)) {
            known = methods[i].service;
            if (rf_scan_is(name, methods[i].name)) {
                return &methods[i];
            }
        }
    }
    if (known == NULL) {
        rf_rpc_fail(call, RF_CODE_UNIMPLEMENTED, "unknown service %.*s", (int)service.size,
                    (const char *)service.data);
    } else {
        rf_rpc_fail(call, RF_CODE_UNIMPLEMENTED, "unknown method %.*s for service %s",
                    (int)name.size, (const char *)name.data, known);
    }
    return NULL;
}

static void run(struct rf_rpc *call, const struct rf_service_context *context,
                const struct method *method, struct rf_slice bytes)
{
    struct rf_writer memory = {.pool = context->pool};
    const void *message = rf_protobuf_decode(call, method->request, bytes, &memory);
    if (message != NULL) {
        method->answer(call, context, message);
    }
    rf_writer_clear(&memory);
}

static void answer_only_message(struct rf_rpc *call, const struct rf_service_context *context,
                                const struct method *method)
{
    struct rf_slice bytes;
    if (!rf_protobuf_find(call, &bytes)) {
        return;
    }
    if (rf_writer_size(&call->request.body) > RF_GRPC_PREFIX_SIZE + bytes.size) {
        rf_rpc_fail(call, RF_CODE_UNIMPLEMENTED, "%s takes one message, and more have come",
                    method->name);
    } else if (call->request.is_complete) {
        run(call, context, method, bytes);
    }
}

/* Handles one message per round of the worker, however many have arrived. */
static void answer_next_message(struct rf_rpc *call, const struct rf_service_context *context,
                                const struct method *method)
{
    struct rf_writer *body = &call->request.body;
    struct rf_slice bytes;
    (void)rf_rpc_reply(call, 200, "application/grpc");
    if (rf_writer_size(body) > 0 && rf_protobuf_find(call, &bytes)) {
        run(call, context, method, bytes);
        rf_writer_consume(body, RF_GRPC_PREFIX_SIZE + bytes.size);
        rf_rpc_sleep(call, context, context->now_ns + 1);
    } else if (!call->request.is_complete) {
        rf_rpc_sleep(call, context, context->now_ns + RF_STREAM_POLL_MS * RF_MS);
    }
}

/* Whether a stream may start or continue. If not, the call has failed. */
static bool admit_stream(struct rf_rpc *call, const struct rf_service_context *context,
                         const struct method *method)
{
    if (!rf_rpc_is_grpc(call)) {
        rf_rpc_fail_http(call, 415, "%s is a stream; call it by gRPC", method->name);
    } else if (rf_writer_size(&call->request.body) > STREAM_REQUEST_SIZE_MAX) {
        rf_rpc_fail(call, RF_CODE_TOO_LARGE, "%s takes at most %d bytes at once", method->name,
                    STREAM_REQUEST_SIZE_MAX);
    } else if (call->reply.status == 0 && rf_buffer_pool_is_low(context->pool)) {
        rf_rpc_fail_memory(call);
    }
    return !call->reply.is_complete;
}

void rf_grpc_answer(struct rf_rpc *call, const struct rf_service_context *context)
{
    const struct method *method = find_method(call);
    if (method == NULL) {
        return;
    }
    call->method = method->label;
    if (call->request.method != RF_HTTP_POST) {
        rf_rpc_set_reply_header(call, "Allow", "POST");
        rf_rpc_fail_http(call, 405, "%s takes only POST", method->name);
    } else if (rf_rpc_defer_method(call, context) ||
               (method->kind != UNARY && !admit_stream(call, context, method))) {
        return;
    } else if (method->kind == BIDIRECTIONAL) {
        answer_next_message(call, context, method);
    } else {
        answer_only_message(call, context, method);
    }
}
