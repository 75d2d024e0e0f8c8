/* SPDX-License-Identifier: MIT */
#include "net/api/legacy/find.h"

#include "net/rpc/wait.h"

const char *rf_legacy_message(const struct rf_result *result)
{
    return result->code == RF_CODE_UNAVAILABLE ? result->message
           : result->is_ring_empty             ? "no result matched"
                                               : "group not found";
}

const struct rf_group *rf_legacy_find(struct rf_rpc *call, const struct rf_service_context *context,
                                      struct rf_slice name, enum rf_need need)
{
    const struct rf_result result = rf_service_use(context, name, need);
    call->reply.state = result.state;
    if (result.unbuilt != nullptr) {
        rf_rpc_await_ring(call, context);
    } else if (result.code == RF_CODE_UNAVAILABLE) {
        rf_rpc_fail(call, result.code, "%s", result.message);
    } else if (result.code != RF_CODE_OK) {
        rf_rpc_fail(call, RF_CODE_NOT_FOUND, "%s", rf_legacy_message(&result));
        call->reply.grpc_code = RF_GRPC_UNKNOWN; /* it returns plain Go errors */
    }
    return result.group;
}
