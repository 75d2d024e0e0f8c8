/* SPDX-License-Identifier: MIT
 *
 * keyring.h - the keyring operations of the admin API.
 */
#pragma once

#include <jansson.h>

#include "gossip/gossip.h"
#include "net/service/write/write_queue.h"

/*
 * Runs the operation on all nodes. A change is sent only after all have confirmed that it is safe.
 * Blocks for up to three query timeouts. Neither the result nor an error contains a key.
 * Ownership: the caller releases *ret_result, which is NULL if out of memory.
 * Errors: -EISCONN the change is not safe, and nothing was changed; -EACCES this registry takes
 *         keys only from its file; RF_ENOTFOUND no node has a key with this fingerprint; those of
 *         rf_gossip_keys_query.
 */
[[nodiscard]] int rf_admin_keyring_execute(struct rf_gossip *gossip,
                                           const struct rf_admin_request *request,
                                           json_t **ret_result, struct rf_error *err);
