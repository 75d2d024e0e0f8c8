/* SPDX-License-Identifier: MIT */
#include "net/api/grpc/grpc.h"

#include <health.pb-c.h>
#include <r.pb-c.h>
#include <reflection.pb-c.h>
#include <regfast.pb-c.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "net/api/grpc/methods.h"
#include "net/base/scan.h"
#include "net/rpc/wait.h"

/* A stream keeps its request for as long as it lasts, and decodes it whenever it wakes. */
constexpr int STREAM_REQUEST_SIZE_MAX = 16 * 1024;

const struct rf_grpc_route rf_grpc_routes[] = {
    {"R", "Match", RF_GRPC_UNARY, RF_METHOD_MATCH, RF_ACCESS_READ, rf_grpc_legacy_match,
     &match_request__descriptor},
    {"R", "Members", RF_GRPC_UNARY, RF_METHOD_MEMBERS, RF_ACCESS_READ, rf_grpc_legacy_members,
     &members_request__descriptor},
    {"regfast.v1.Registry", "Match", RF_GRPC_UNARY, RF_METHOD_MATCH, RF_ACCESS_READ, rf_grpc_match,
     &regfast__v1__match_request__descriptor},
    {"regfast.v1.Registry", "MatchMany", RF_GRPC_UNARY, RF_METHOD_MATCH_MANY, RF_ACCESS_READ,
     rf_grpc_match_many, &regfast__v1__match_many_request__descriptor},
    {"regfast.v1.Registry", "Owners", RF_GRPC_UNARY, RF_METHOD_OWNERS, RF_ACCESS_READ,
     rf_grpc_owners, &regfast__v1__owners_request__descriptor},
    {"regfast.v1.Registry", "Members", RF_GRPC_UNARY, RF_METHOD_MEMBERS, RF_ACCESS_READ,
     rf_grpc_members, &regfast__v1__members_request__descriptor},
    {"regfast.v1.Registry", "GetMember", RF_GRPC_UNARY, RF_METHOD_MEMBERS, RF_ACCESS_READ,
     rf_grpc_get_member, &regfast__v1__get_member_request__descriptor},
    {"regfast.v1.Registry", "Watch", RF_GRPC_SERVER_STREAM, RF_METHOD_WATCH, RF_ACCESS_READ,
     rf_grpc_watch, &regfast__v1__watch_request__descriptor},
    {"regfast.v1.Registry", "Register", RF_GRPC_UNARY, RF_METHOD_REGISTER, RF_ACCESS_REGISTER,
     rf_grpc_register, &regfast__v1__register_request__descriptor},
    {"regfast.v1.Registry", "Deregister", RF_GRPC_UNARY, RF_METHOD_DEREGISTER, RF_ACCESS_REGISTER,
     rf_grpc_deregister, &regfast__v1__deregister_request__descriptor},
    {"regfast.v1.Registry", "Drain", RF_GRPC_UNARY, RF_METHOD_DRAIN, RF_ACCESS_OPERATE,
     rf_grpc_drain, &regfast__v1__drain_request__descriptor},
    {"regfast.v1.Registry", "Undrain", RF_GRPC_UNARY, RF_METHOD_DRAIN, RF_ACCESS_OPERATE,
     rf_grpc_undrain, &regfast__v1__drain_request__descriptor},
    {"regfast.v1.Registry", "Drains", RF_GRPC_UNARY, RF_METHOD_DRAIN, RF_ACCESS_LIST,
     rf_grpc_drains, &regfast__v1__drains_request__descriptor},
    {"regfast.v1.Registry", "SetMark", RF_GRPC_UNARY, RF_METHOD_MARK, RF_ACCESS_OPERATE,
     rf_grpc_set_mark, &regfast__v1__mark_request__descriptor},
    {"regfast.v1.Registry", "LiftMark", RF_GRPC_UNARY, RF_METHOD_MARK, RF_ACCESS_OPERATE,
     rf_grpc_lift_mark, &regfast__v1__mark_request__descriptor},
    {"regfast.v1.Registry", "Marks", RF_GRPC_UNARY, RF_METHOD_MARK, RF_ACCESS_LIST, rf_grpc_marks,
     &regfast__v1__marks_request__descriptor},
    {"regfast.v1.Registry", "History", RF_GRPC_UNARY, RF_METHOD_HISTORY, RF_ACCESS_READ,
     rf_grpc_history, &regfast__v1__history_request__descriptor},
    {"regfast.v1.Registry", "HotKeys", RF_GRPC_UNARY, RF_METHOD_HOT_KEYS, RF_ACCESS_READ,
     rf_grpc_hot_keys, &regfast__v1__hot_keys_request__descriptor},
    {"grpc.health.v1.Health", "Check", RF_GRPC_UNARY, RF_METHOD_HEALTH, RF_ACCESS_HEALTH,
     rf_grpc_health_check, &grpc__health__v1__health_check_request__descriptor},
    {"grpc.health.v1.Health", "Watch", RF_GRPC_SERVER_STREAM, RF_METHOD_HEALTH, RF_ACCESS_HEALTH,
     rf_grpc_health_watch, &grpc__health__v1__health_check_request__descriptor},
    {"grpc.reflection.v1.ServerReflection", "ServerReflectionInfo", RF_GRPC_BIDIRECTIONAL,
     RF_METHOD_SCHEMA, RF_ACCESS_PUBLIC, rf_grpc_reflect, &reflection__request__descriptor},
    {"grpc.reflection.v1alpha.ServerReflection", "ServerReflectionInfo", RF_GRPC_BIDIRECTIONAL,
     RF_METHOD_SCHEMA, RF_ACCESS_PUBLIC, rf_grpc_reflect, &reflection__request__descriptor},
};

const size_t rf_grpc_routes_count = RF_COUNTOF(rf_grpc_routes);

/* NULL: the call has failed, with grpc-go's message. */
static const struct rf_grpc_route *find_method(struct rf_rpc *call)
{
    struct rf_slice name = rf_rpc_target(call);
    (void)rf_scan_skip(&name, "/");
    const struct rf_slice service = rf_scan_until(&name, '/');
    const char *known = nullptr;
    for (size_t i = 0; i < rf_grpc_routes_count; i++) {
        if (rf_scan_is(service, rf_grpc_routes[i].service)) {
            known = rf_grpc_routes[i].service;
            if (rf_scan_is(name, rf_grpc_routes[i].name)) {
                return &rf_grpc_routes[i];
            }
        }
    }
    if (known == nullptr) {
        rf_rpc_fail(call, RF_CODE_UNIMPLEMENTED, "unknown service %.*s", (int)service.size,
                    (const char *)service.data);
    } else {
        rf_rpc_fail(call, RF_CODE_UNIMPLEMENTED, "unknown method %.*s for service %s",
                    (int)name.size, (const char *)name.data, known);
    }
    return nullptr;
}

/* Like find_method, and also NULL if the call is not authorized. */
static const struct rf_grpc_route *admit(struct rf_rpc *call,
                                         const struct rf_service_context *context)
{
    const struct rf_grpc_route *method = find_method(call);
    if (method == nullptr) {
        return nullptr;
    }
    call->method = method->label;
    return rf_rpc_authorize(call, context, method->access, (struct rf_slice){}) ? method : nullptr;
}

void rf_grpc_admit(struct rf_rpc *call, const struct rf_service_context *context)
{
    (void)admit(call, context);
}

static bool admit_group(struct rf_rpc *call, const struct rf_service_context *context,
                        const struct rf_grpc_route *method, const void *message)
{
    if (context->authorizer == nullptr || !rf_access_has_group(method->access)) {
        return true;
    }
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(method->request, "group");
    RF_ASSERT(field != nullptr && field->type == PROTOBUF_C_TYPE_BYTES);
    ProtobufCBinaryData group;
    memcpy(&group, (const char *)message + field->offset, sizeof(group));
    return rf_rpc_authorize(call, context, method->access, rf_protobuf_bytes(group));
}

static void run(struct rf_rpc *call, const struct rf_service_context *context,
                const struct rf_grpc_route *method, struct rf_slice bytes)
{
    struct rf_writer memory = {.pool = context->pool};
    const void *message = rf_protobuf_decode(call, method->request, bytes, &memory);
    if (message != nullptr && admit_group(call, context, method, message)) {
        method->answer(call, context, message);
    }
    rf_writer_clear(&memory);
}

static void answer_only_message(struct rf_rpc *call, const struct rf_service_context *context,
                                const struct rf_grpc_route *method)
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
                                const struct rf_grpc_route *method)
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

constexpr int PUBLIC_STREAMS_SIZE_MAX = 256 * 1024; /* per connection: about 30 streams */

/* Anyone can start the streams that need no token, so they must leave room for the others. */
static bool has_room_for_stream(const struct rf_rpc *call, const struct rf_service_context *context,
                                const struct rf_grpc_route *method)
{
    const struct rf_buffer_pool *pool = context->pool;
    const bool lacks_token = context->authorizer != nullptr &&
                             context->authorizer->tokens != nullptr &&
                             !rf_token_is_valid(call->token);
    if (lacks_token && method->access <= RF_ACCESS_PUBLIC) {
        return pool->size <= pool->size_max / 4 &&
               call->client_state->buffered_size <= PUBLIC_STREAMS_SIZE_MAX;
    }
    return !rf_buffer_pool_is_low(pool);
}

/* Whether a stream may start or continue. If not, the call has failed. */
static bool admit_stream(struct rf_rpc *call, const struct rf_service_context *context,
                         const struct rf_grpc_route *method)
{
    if (!rf_rpc_is_grpc(call)) {
        rf_rpc_fail_http(call, 415, "%s is a stream; call it by gRPC", method->name);
    } else if (rf_writer_size(&call->request.body) > STREAM_REQUEST_SIZE_MAX) {
        rf_rpc_fail(call, RF_CODE_TOO_LARGE, "%s takes at most %d bytes at once", method->name,
                    STREAM_REQUEST_SIZE_MAX);
    } else if (call->reply.status == 0 && !has_room_for_stream(call, context, method)) {
        rf_rpc_fail_memory(call);
    }
    return !call->reply.is_complete;
}

void rf_grpc_answer(struct rf_rpc *call, const struct rf_service_context *context)
{
    const struct rf_grpc_route *method = admit(call, context);
    if (method == nullptr) {
        return;
    }
    if (call->request.method != RF_HTTP_POST) {
        rf_rpc_set_reply_header(call, "Allow", "POST");
        rf_rpc_fail_http(call, 405, "%s takes only POST", method->name);
    } else if (rf_rpc_defer_method(call, context) ||
               (method->kind != RF_GRPC_UNARY && !admit_stream(call, context, method))) {
        return;
    } else if (method->kind == RF_GRPC_BIDIRECTIONAL) {
        answer_next_message(call, context, method);
    } else {
        answer_only_message(call, context, method);
    }
}
