/* SPDX-License-Identifier: MIT
 *
 * request.h - validates a lease request, whether it comes from a client or from a peer.
 */
#pragma once

#include "core/base/error.h"
#include "core/value/lease.h"

/* Checks all fields that the request's operation uses. Errors: -EINVAL; the text names the field.
 */
[[nodiscard]] int rf_lease_request_check(const struct rf_lease_request *request,
                                         struct rf_error *err);
