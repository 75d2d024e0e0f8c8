/* SPDX-License-Identifier: MIT
 *
 * first_update.h - reads the first update of a WATCH, which is one version of a group however
 * often the group changes. A watch ends only with its connection, so it gets one of its own.
 */
#pragma once

#include "client/c/calls/request.h"

/*
 * After rf_request_begin: lists the members of the request's group, at the address to which its
 * client is connected. It runs on the calling thread, and does not fail over.
 * Ownership: free *ret_list with regfast_member_list_free.
 * Errors: RF_ENOTFOUND the group has no members; RF_ELIMIT; -ETIMEDOUT the registry was silent for
 * half of the remaining time; -ESHUTDOWN; any error of a connection or of the registry.
 */
[[nodiscard]] int rf_first_update_read(const struct rf_request *request,
                                       struct regfast_member_list **ret_list, struct rf_error *err);
