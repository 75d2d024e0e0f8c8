/* SPDX-License-Identifier: MIT */
#include "net/rpc/body.h"

#include "core/base/assert.h"

/* Whether the body that an earlier run waited for still answers the call. */
static bool is_usable(const struct rf_rpc *call, const struct rf_body_format *format,
                      const struct rf_body_view *view)
{
    const struct rf_body *body = call->wait.body;
    return body != nullptr && body->phase != RF_BODY_OBSOLETE && body->format == format &&
           body->state == view->state && (!call->needs_shares || body->variant != 0);
}

const struct rf_body *rf_rpc_attach_body(struct rf_rpc *call,
                                         const struct rf_service_context *context,
                                         const struct rf_body_format *format,
                                         const struct rf_body_view *view)
{
    struct rf_rpc_reply *reply = &call->reply;
    RF_ASSERT(reply->shared == nullptr && !rf_rpc_awaits_body(call));
    if (!is_usable(call, format, view)) {
        rf_body_wait_end(&call->wait);
        call->work += rf_encoder_get(context, format, view, call->client_state, &call->wait);
    }
    if (rf_rpc_awaits_body(call)) {
        call->wake_ns = UINT64_MAX;
        return nullptr;
    }
    struct rf_body *body = call->wait.body;
    /* Sending it takes buffers too. */
    if (body == nullptr || body->phase != RF_BODY_COMPLETE ||
        (!format->is_essential && rf_buffer_used(body->buffer) > RF_WRITER_CRITICAL_SIZE_MAX &&
         rf_buffer_pool_is_critical(context->pool))) {
        rf_rpc_fail_memory(call);
        return nullptr;
    }
    if (reply->version.instance != 0) {
        reply->version.number = body->version;
    }
    call->wait.body = nullptr;
    reply->shared = body;
    reply->shared_size = rf_buffer_used(body->buffer);
    return body;
}

void rf_rpc_reply_body(struct rf_rpc *call, const struct rf_service_context *context,
                       const char *type, const struct rf_body_format *format,
                       const struct rf_body_view *view)
{
    if (call->reply.is_cached || rf_rpc_attach_body(call, context, format, view) != nullptr) {
        (void)rf_rpc_reply(call, 200, type);
    }
}
