/* SPDX-License-Identifier: MIT
 *
 * grpc.h - the table of gRPC methods. Connect clients may call the unary ones with
 * application/proto.
 */
#pragma once

#include "net/api/grpc/protobuf.h"
#include "net/rpc/access.h"

enum rf_grpc_kind { RF_GRPC_UNARY, RF_GRPC_SERVER_STREAM, RF_GRPC_BIDIRECTIONAL };

struct rf_grpc_route {
    const char *service;
    const char *name;
    enum rf_grpc_kind kind;
    enum rf_method label;  /* for metrics */
    enum rf_access access; /* READ and REGISTER are for the field `group` of the request */
    rf_grpc_method *answer;
    const ProtobufCMessageDescriptor *request;
};

extern const struct rf_grpc_route rf_grpc_routes[]; /* [rf_grpc_routes_count] */
extern const size_t rf_grpc_routes_count;

/* Fails a call that has no method, or that its headers do not authorize. */
void rf_grpc_admit(struct rf_rpc *call, const struct rf_service_context *context);

/* Routes a gRPC call, whose request may still be incomplete. */
void rf_grpc_answer(struct rf_rpc *call, const struct rf_service_context *context);
