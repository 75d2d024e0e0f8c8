/* SPDX-License-Identifier: MIT */
#include "net/api/api.h"

#include "core/base/assert.h"
#include "net/api/grpc/grpc.h"
#include "net/api/routes.h"

enum { CALL_WORK_SIZE = 64 }; /* the fixed cost of a call, in bytes of its turn */

size_t rf_api_answer(struct rf_rpc *call, const struct rf_service_context *context)
{
    RF_ASSERT(rf_rpc_is_due(call, context));
    struct rf_rpc_request *request = &call->request;
    struct rf_rpc_reply *reply = &call->reply;
    const unsigned status_before = reply->status;
    call->wake_ns = 0;
    if (call->resume != NULL) {
        call->resume(call, context);
    } else if (request->head.has_failed) {
        rf_rpc_fail_memory(call);
    } else if (request->content == RF_CONTENT_GRPC || request->content == RF_CONTENT_PROTO) {
        rf_grpc_answer(call, context);
    } else {
        rf_routes_answer(call, context);
    }
    call->is_woken = false;
    const size_t work_size =
        CALL_WORK_SIZE +
        (reply->body.has_failed ? RF_RPC_TURN_SIZE : rf_writer_size(&reply->body)) +
        request->target_size + (request->is_complete ? rf_writer_size(&request->body) : 0);
    if (reply->status == 200 && reply->is_cached) {
        reply->status = 304;
        reply->type = NULL;
        rf_writer_clear(&reply->body);
    } else if (reply->body.has_failed) {
        rf_writer_clear(&reply->body);
        reply->status = status_before;
        reply->is_complete = false;
        rf_rpc_fail_memory(call);
    }
    if (reply->status == 503) { /* the client must not resume from this version */
        reply->version = (struct rf_version){0};
    }
    reply->is_complete |= request->is_complete && call->wake_ns == 0;
    RF_ASSERT(!reply->is_complete || reply->status != 0);
    if (reply->is_complete || call->resume != NULL) {
        rf_writer_clear(&request->head);
        request->target_offset = request->target_size = 0;
        rf_writer_clear(&request->body);
    }
    return work_size;
}
