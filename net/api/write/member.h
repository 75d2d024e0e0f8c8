/* SPDX-License-Identifier: MIT
 *
 * member.h - PUT and DELETE /v1/groups/GROUP/members/ID.
 */
#ifndef RF_NET_API_WRITE_MEMBER_H
#define RF_NET_API_WRITE_MEMBER_H

#include "net/api/query.h"

/* The query's `key` is "members/ID". */
void rf_v1_member(const struct rf_query *query);

#endif
