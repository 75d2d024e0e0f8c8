/* SPDX-License-Identifier: MIT
 *
 * methods.h - the handlers that the table of gRPC methods names.
 */
#pragma once

#include "net/api/grpc/protobuf.h"

/* registry.c: r.proto */
rf_grpc_method rf_grpc_legacy_match, rf_grpc_legacy_members;

/* registry.c: the methods of regfast.proto that answer from the catalog */
rf_grpc_method rf_grpc_match, rf_grpc_match_many, rf_grpc_owners, rf_grpc_members,
    rf_grpc_get_member, rf_grpc_watch;

/* lease.c: those that write leases */
rf_grpc_method rf_grpc_register, rf_grpc_deregister;

/* operations.c: those for operators */
rf_grpc_method rf_grpc_drain, rf_grpc_undrain, rf_grpc_drains, rf_grpc_set_mark, rf_grpc_lift_mark,
    rf_grpc_marks, rf_grpc_history, rf_grpc_hot_keys;

/* standard.c: the services that tools expect of any gRPC server */
rf_grpc_method rf_grpc_health_check, rf_grpc_health_watch, rf_grpc_reflect;
