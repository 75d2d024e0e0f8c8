/* SPDX-License-Identifier: MIT
 *
 * operations.h - the routes for operators: drains, and the history of changes.
 */
#ifndef RF_NET_API_V1_OPERATIONS_H
#define RF_NET_API_V1_OPERATIONS_H

#include "net/rpc/router.h"

/* rf_v1_drain handles PUT and DELETE. */
rf_handler rf_v1_drain, rf_v1_drains, rf_v1_group_history, rf_v1_history;

#endif
