/* SPDX-License-Identifier: MIT
 *
 * open.h - a client for the requests that need neither TLS nor a token.
 */
#pragma once

#include "client/c/regfast.h"
#include "core/base/error.h"

/* Like regfast_open without options, but it ignores the environment. */
[[nodiscard]] int rf_client_open_plaintext(const char *registries,
                                           struct regfast_client **ret_client,
                                           struct rf_error *err);
