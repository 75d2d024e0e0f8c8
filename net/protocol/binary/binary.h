/* SPDX-License-Identifier: MIT
 *
 * binary.h - the server's side of the binary protocol (docs/reference/binary-protocol.md).
 */
#pragma once

#include "core/wire/wire.h"
#include "net/protocol/protocol.h"
#include "net/service/authorize.h"

/* Output space that always holds the next reply. */
constexpr int RF_BINARY_OUTPUT_MAX = RF_WIRE_REPLY_SIZE_MAX;
/* Input that always holds a complete request. */
constexpr int RF_BINARY_NEED_MAX = RF_WIRE_REQUEST_SIZE_MAX;
constexpr int RF_BINARY_OPERATIONS_COUNT = RF_WIRE_OWNERS_ACROSS_ZONES + 1;

/* What the table of operations declares. `op` is below RF_BINARY_OPERATIONS_COUNT. */
enum rf_access rf_binary_access(enum rf_wire_op op);

/* Only watches and writes allocate memory. */
extern const struct rf_protocol rf_binary_protocol;
