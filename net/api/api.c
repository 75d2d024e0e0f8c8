/* SPDX-License-Identifier: MIT */
#include "net/api/api.h"

#include "core/base/assert.h"
#include "net/api/grpc/grpc.h"
#include "net/api/routes.h"

constexpr int CALL_WORK_SIZE = 64;    /* the fixed cost of a call, in bytes of its turn */
constexpr int WORK_PER_JSON_BYTE = 4; /* of a request */

static bool is_protobuf(const struct rf_rpc_request *request)
{
    return request->content == RF_CONTENT_GRPC || request->content == RF_CONTENT_PROTO;
}

void rf_api_admit(struct rf_rpc *call, const struct rf_service_context *context)
{
    if (context->authorizer == nullptr || call->reply.is_complete) {
        return;
    }
    if (call->request.head.has_failed) {
        rf_rpc_fail_memory(call);
    } else if (is_protobuf(&call->request)) {
        rf_grpc_admit(call, context);
    } else {
        rf_routes_admit(call, context);
    }
    if (call->reply.body.has_failed) {
        rf_rpc_discard_unsent(call);
    }
}

static void run_handler(struct rf_rpc *call, const struct rf_service_context *context)
{
    const struct rf_rpc_request *request = &call->request;
    if (call->resume != nullptr) {
        call->resume(call, context);
    } else if (request->head.has_failed) {
        rf_rpc_fail_memory(call);
    } else if (request->target_size + rf_writer_size(&request->body) > RF_LIGHT_SIZE_MAX &&
               rf_rpc_defer(call, context)) {
        return;
    } else if (is_protobuf(request)) {
        rf_grpc_answer(call, context);
    } else {
        rf_routes_answer(call, context);
    }
}

static size_t work_of(const struct rf_rpc *call)
{
    const struct rf_rpc_request *request = &call->request;
    const struct rf_writer *written = &call->reply.body;
    const size_t parsed_size = request->is_complete ? rf_writer_size(&request->body) : 0;
    return CALL_WORK_SIZE + call->work + request->target_size +
           parsed_size * (request->content == RF_CONTENT_OTHER ? WORK_PER_JSON_BYTE : 1) +
           (written->has_failed ? RF_RPC_TURN_SIZE : rf_writer_size(written));
}

size_t rf_api_answer(struct rf_rpc *call, const struct rf_service_context *context)
{
    RF_ASSERT(rf_rpc_is_due(call, context));
    struct rf_rpc_request *request = &call->request;
    struct rf_rpc_reply *reply = &call->reply;
    const unsigned status_before = reply->status;
    const uint64_t wake_before_ns = call->wake_ns;
    call->wake_ns = call->work = 0;
    const bool awaited_ring = call->ring.is_waiting;
    call->is_deferred = call->is_behind = call->ring.is_waiting = false;
    run_handler(call, context);
    if (call->is_deferred) {
        call->wake_ns = wake_before_ns;
        call->ring.is_waiting = awaited_ring;
        return CALL_WORK_SIZE + call->work;
    }
    call->is_woken = call->is_behind;
    if (call->wait.body != nullptr &&
        !rf_rpc_awaits_body(call)) { /* the handler had no use for it */
        rf_body_wait_end(&call->wait);
    }
    const size_t work = work_of(call);
    if (reply->status == 200 && reply->is_cached) {
        reply->status = 304;
        reply->type = nullptr;
        rf_rpc_discard_unsent(call);
    } else if (reply->body.has_failed) {
        rf_rpc_discard_unsent(call);
        reply->status = status_before;
        reply->is_complete = false;
        rf_rpc_fail_memory(call);
    }
    if (reply->status == 503) { /* the client must not resume from this version */
        reply->version = (struct rf_version){};
    }
    reply->is_complete |= request->is_complete && call->wake_ns == 0;
    RF_ASSERT(!reply->is_complete || reply->status != 0);
    if (reply->is_complete || call->resume != nullptr) {
        rf_writer_clear(&request->head);
        request->target_offset = request->target_size = 0;
        rf_writer_clear(&request->body);
    } else if (call->watch != nullptr) { /* it may keep its request for days */
        rf_buffer_shrink(context->pool, &request->head.buffer);
        rf_buffer_shrink(context->pool, &request->body.buffer);
    }
    return work;
}
