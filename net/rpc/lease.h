/* SPDX-License-Identifier: MIT
 *
 * lease.h - runs a lease write for a call. HTTP and gRPC differ only in how they encode it.
 */
#pragma once

#include "net/rpc/call.h"
#include "net/service/write/write.h"

/* Writes the reply of a write that is stored; any other fails the call. */
typedef void rf_lease_encoder(struct rf_rpc *call, const struct rf_lease_request *request,
                              const struct rf_write_step *step);

/* Executes `request`, which is copied, and takes over the call: its handler is not run again. */
void rf_rpc_run_lease(struct rf_rpc *call, const struct rf_service_context *context,
                      const struct rf_lease_request *request, rf_lease_encoder *encode);
