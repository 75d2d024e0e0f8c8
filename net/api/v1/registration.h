/* SPDX-License-Identifier: MIT
 *
 * registration.h - PUT and DELETE /v1/groups/GROUP/members/ID.
 */
#ifndef RF_NET_API_V1_REGISTRATION_H
#define RF_NET_API_V1_REGISTRATION_H

#include "net/rpc/request.h"

/* The query's `key` is "members/ID". */
void rf_v1_member(const struct rf_query *query);

#endif
