/* SPDX-License-Identifier: MIT
 *
 * find.h - finds a group, and reports errors as the Go registry does.
 */
#pragma once

#include "net/rpc/call.h"
#include "net/service/lookup.h"

/* The Go registry's message for a result that is not OK. It has none for UNAVAILABLE. */
const char *rf_legacy_message(const struct rf_result *result);

/* Like rf_api_find, with the Go registry's messages and gRPC status. NULL: the call has failed. */
const struct rf_group *rf_legacy_find(struct rf_rpc *call, const struct rf_service_context *context,
                                      struct rf_slice name, enum rf_need need);
