/* SPDX-License-Identifier: MIT
 *
 * routes.h - the table of routes of plain HTTP, and what they share: methods, ETag and long poll.
 */
#ifndef RF_NET_API_ROUTES_H
#define RF_NET_API_ROUTES_H

#include "net/rpc/call.h"

enum { RF_WAIT_MS_MAX = 10 * 60 * 1000 }; /* of a long poll; few proxies wait longer */

/* For a call whose request is whole. */
void rf_routes_answer(struct rf_rpc *call, const struct rf_service_context *context);

#endif
