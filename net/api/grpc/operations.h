/* SPDX-License-Identifier: MIT
 *
 * operations.h - the methods of regfast.v1.Registry for operators: drains and history.
 */
#ifndef RF_NET_API_GRPC_OPERATIONS_H
#define RF_NET_API_GRPC_OPERATIONS_H

#include "net/api/grpc/protobuf.h"

rf_grpc_method rf_grpc_drain, rf_grpc_undrain, rf_grpc_drains, rf_grpc_history;

#endif
