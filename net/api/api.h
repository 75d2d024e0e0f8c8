/* SPDX-License-Identifier: MIT
 *
 * api.h - answers a call of HTTP or gRPC: the routes of net/api/HTTP.md.
 */
#ifndef RF_NET_API_API_H
#define RF_NET_API_API_H

#include "net/rpc/wait.h"

/*
 * Answers a call that is due (rf_rpc_is_due). Afterwards its reply is whole, or the call waits. A
 * call that waits may have a status and a part of its body: it is a stream then.
 * Returns how much of the connection's turn it has used, in bytes (RF_RPC_TURN_SIZE).
 * Cost: no lock and no system call. A list takes O(members).
 */
size_t rf_api_answer(struct rf_rpc *call, const struct rf_service_context *context);

#endif
