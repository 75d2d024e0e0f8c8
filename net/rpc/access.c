/* SPDX-License-Identifier: MIT */
#include "net/rpc/access.h"

#include "net/base/scan.h"

/* Another scheme is not meant for us: a proxy may have used it. The HTTP service discovery of
 * Prometheus 2.42 sends a space and the token, unless a scheme is configured (its issue 12762). */
static const struct rf_token *authenticate(const struct rf_rpc *call,
                                           const struct rf_service_context *context)
{
    const struct rf_slice header = rf_rpc_header(call, "authorization");
    if (header.size == 0) {
        return nullptr;
    }
    const struct rf_slice value = rf_scan_trim(header);
    struct rf_slice rest = value;
    if (rf_scan_skip(&rest, RF_TOKEN_PREFIX)) {
        return rf_authenticate(context, value);
    }
    return rf_scan_is_nocase(rf_scan_until(&rest, ' '), "Bearer")
               ? rf_authenticate(context, rf_scan_trim(rest))
               : nullptr;
}

static int authorize_page(const struct rf_rpc *call, const struct rf_service_context *context,
                          enum rf_access access, struct rf_error *err)
{
    const bool is_write = rf_access_is_write(access);
    /* Reads are guarded only on loopback: elsewhere clients use names that we cannot know. No
     * browser speaks HTTP/2 without TLS. */
    if (!is_write &&
        (!context->info->is_loopback || call->request.is_http2 || context->principal.is_admin)) {
        return 0;
    }
    /* A web page cannot send TE, and the authority of a gRPC channel need not be a host name. */
    if (rf_rpc_is_grpc(call) && rf_rpc_header(call, "te").data != nullptr) {
        return 0;
    }
    return rf_authorize_page(context, call->token, access, rf_rpc_header(call, "host"),
                             is_write ? rf_rpc_header(call, "origin") : (struct rf_slice){}, err);
}

bool rf_rpc_authorize(struct rf_rpc *call, const struct rf_service_context *context,
                      enum rf_access access, struct rf_slice group)
{
    const bool is_first = !call->is_authenticated;
    if (is_first && context->authorizer != nullptr) {
        call->token = authenticate(call, context);
    }
    call->is_authenticated = true;
    struct rf_error err; /* not cleared, which would cost more than a lookup */
    if (rf_authorize(context, call->token, access, group, &err) < 0 ||
        (is_first && authorize_page(call, context, access, &err) < 0)) {
        if (err.code == RF_EAUTH && call->reply.status == 0 && !rf_rpc_is_grpc(call)) {
            rf_rpc_set_reply_header(call, "WWW-Authenticate", "Bearer realm=\"regfast\"");
        }
        rf_rpc_fail_error(call, &err);
        return false;
    }
    rf_note_access(call->client_state, call->token, access);
    if (is_first && context->authorizer != nullptr) {
        call->request.is_body_limited = access <= RF_ACCESS_PUBLIC;
        rf_count_insecure(context, call->token, access, 1);
    }
    return true;
}

bool rf_rpc_reauthorize(struct rf_rpc *call, const struct rf_service_context *context)
{
    const bool is_suspended = call->wake_ns != 0 && !call->reply.is_complete;
    call->token = rf_token_after_reload(context, call->token);
    call->is_woken |= is_suspended;
    return is_suspended;
}
