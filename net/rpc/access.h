/* SPDX-License-Identifier: MIT
 *
 * access.h - authorizes HTTP and gRPC calls, by their headers.
 */
#pragma once

#include "net/rpc/call.h"
#include "net/service/authorize.h"

/* rf_authorize for a call. It is repeated whenever the handler runs, so it also ends a stream after
 * a revocation. False: the call has failed. */
bool rf_rpc_authorize(struct rf_rpc *call, const struct rf_service_context *context,
                      enum rf_access access, struct rf_slice group);

/* Call it after a reload of the tokens. Returns whether the call is suspended, and now due. */
bool rf_rpc_reauthorize(struct rf_rpc *call, const struct rf_service_context *context);
