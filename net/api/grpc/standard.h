/* SPDX-License-Identifier: MIT
 *
 * standard.h - the services that tools expect of any gRPC server: health and reflection.
 */
#ifndef RF_NET_API_GRPC_STANDARD_H
#define RF_NET_API_GRPC_STANDARD_H

#include "net/api/grpc/protobuf.h"

/* Poll interval of Health.Watch. A registry takes a second or more to leave. */
enum { RF_HEALTH_POLL_MS = 500 };

rf_grpc_method rf_grpc_health_check, rf_grpc_health_watch, rf_grpc_reflect;

#endif
