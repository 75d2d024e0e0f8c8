/* SPDX-License-Identifier: MIT
 *
 * grpc.h - the table of gRPC methods. Connect clients may call the unary ones with
 * application/proto.
 */
#ifndef RF_NET_API_GRPC_GRPC_H
#define RF_NET_API_GRPC_GRPC_H

#include "net/rpc/call.h"

/* Routes a gRPC call, whose request may still be incomplete. */
void rf_grpc_answer(struct rf_rpc *call, const struct rf_service_context *context);

#endif
