/* SPDX-License-Identifier: MIT
 *
 * v1.h - the read-only routes under /v1, as described in docs/reference/http-grpc.md.
 */
#ifndef RF_NET_API_V1_V1_H
#define RF_NET_API_V1_V1_H

#include "net/rpc/router.h"

rf_handler rf_v1_match, rf_v1_match_many, rf_v1_owners, rf_v1_explain;
rf_handler rf_v1_groups, rf_v1_group, rf_v1_member, rf_v1_openapi;

#endif
