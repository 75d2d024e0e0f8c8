/* SPDX-License-Identifier: MIT
 *
 * open.h - a client for the requests that need neither TLS nor a token.
 */
#ifndef RF_CLIENT_C_CALLS_OPEN_H
#define RF_CLIENT_C_CALLS_OPEN_H

#include "client/c/regfast.h"
#include "core/base/error.h"

/* Like regfast_open without options, but it ignores the environment. */
RF_NODISCARD int rf_client_open_plaintext(const char *registries,
                                          struct regfast_client **ret_client, struct rf_error *err);

#endif
