/* SPDX-License-Identifier: MIT
 *
 * execute.h - executes an admin request against gossip or the lease source.
 */
#pragma once

#include "gossip/gossip.h"
#include "net/service/write/write_queue.h"
#include "net/source/lease/source.h"

/*
 * Sets *ret_response to the result as JSON (docs/reference/admin-api.md), which the caller frees.
 * Errors: -EISCONN the member to be removed is alive; those of the gossip operation; -ENOMEM.
 * Cost:   blocks for up to 15 s.
 */
[[nodiscard]] int rf_admin_execute(struct rf_gossip *gossip, struct rf_lease_source *leases,
                                   const struct rf_admin_request *request, char **ret_response,
                                   struct rf_error *err);
