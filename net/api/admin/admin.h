/* SPDX-License-Identifier: MIT
 *
 * admin.h - the routes under /v1/admin, as described in docs/reference/admin-api.md.
 */
#pragma once

#include "net/rpc/router.h"

rf_handler rf_admin_force_leave, rf_admin_cluster_size, rf_admin_panic_threshold, rf_admin_keyring;
