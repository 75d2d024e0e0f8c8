/* SPDX-License-Identifier: MIT
 *
 * routes.h - the table of HTTP routes.
 */
#pragma once

#include "net/rpc/router.h"

extern const struct rf_route rf_routes[]; /* [rf_routes_count] */
extern const size_t rf_routes_count;

/* Fails a call that has no route or is not authorized. Its body is not needed for that. */
void rf_routes_admit(struct rf_rpc *call, const struct rf_service_context *context);

/* Routes a call whose request is complete. */
void rf_routes_answer(struct rf_rpc *call, const struct rf_service_context *context);
