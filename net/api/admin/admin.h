/* SPDX-License-Identifier: MIT
 *
 * admin.h - the routes under /v1/admin, as described in docs/reference/admin-api.md.
 */
#ifndef RF_NET_API_ADMIN_ADMIN_H
#define RF_NET_API_ADMIN_ADMIN_H

#include "net/rpc/router.h"

rf_handler rf_admin_force_leave, rf_admin_cluster_size, rf_admin_panic_threshold, rf_admin_keyring;

#endif
