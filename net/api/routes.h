/* SPDX-License-Identifier: MIT
 *
 * routes.h - the table of HTTP routes.
 */
#ifndef RF_NET_API_ROUTES_H
#define RF_NET_API_ROUTES_H

#include "net/rpc/call.h"

/* Routes a call whose request is complete. */
void rf_routes_answer(struct rf_rpc *call, const struct rf_service_context *context);

#endif
