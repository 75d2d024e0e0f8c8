/* SPDX-License-Identifier: MIT
 *
 * lease.h - the methods of regfast.proto that write leases.
 */
#ifndef RF_NET_API_GRPC_LEASE_H
#define RF_NET_API_GRPC_LEASE_H

#include "net/api/grpc/protobuf.h"

rf_grpc_method rf_grpc_register, rf_grpc_hold, rf_grpc_deregister;

#endif
