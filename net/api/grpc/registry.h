/* SPDX-License-Identifier: MIT
 *
 * registry.h - the methods that answer from the catalog.
 */
#ifndef RF_NET_API_GRPC_REGISTRY_H
#define RF_NET_API_GRPC_REGISTRY_H

#include "net/api/grpc/protobuf.h"

/* r.proto */
rf_grpc_method rf_grpc_legacy_match, rf_grpc_legacy_members;

/* regfast.proto */
rf_grpc_method rf_grpc_match, rf_grpc_match_many, rf_grpc_owners, rf_grpc_members,
    rf_grpc_get_member, rf_grpc_watch;

#endif
