/* SPDX-License-Identifier: MIT
 *
 * api.h - the entry point from HTTP/1.1 and HTTP/2 into the HTTP and gRPC APIs.
 */
#pragma once

#include "net/rpc/wait.h"

/* Call it when the headers of a request have arrived, and a body follows. With TLS or tokens it
 * fails a call that is not authorized, so that its body is never buffered. */
void rf_api_admit(struct rf_rpc *call, const struct rf_service_context *context);

/*
 * Runs the handler of a call that is due (rf_rpc_is_due). Afterwards the reply is complete, or the
 * call is suspended. A suspended call that has a status is a stream.
 *
 * Returns the work done, in bytes of the connection's turn (RF_RPC_TURN_SIZE). If `is_deferred` is
 * set afterwards, the call is still due, and the turn must end.
 * Cost: does not grow with a group or the catalog.
 */
size_t rf_api_answer(struct rf_rpc *call, const struct rf_service_context *context);
