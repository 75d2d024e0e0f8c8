/* SPDX-License-Identifier: MIT
 *
 * input.h - passes received bytes to the protocol.
 */
#pragma once

#include "net/server/state.h"

/* Processes new data, buffers it if the connection is blocked, or discards it if it is closing. */
void rf_connection_take_input(struct rf_worker *worker, struct rf_connection *connection,
                              const uint8_t *data, size_t size);

/* Records when the current partial request or TLS record began. Each reply restarts the clock. */
void rf_connection_track_partial(const struct rf_worker *worker, struct rf_connection *connection);

/* Runs the protocol without new data: output space is available, or its deadline has passed. */
void rf_connection_resume(struct rf_worker *worker, struct rf_connection *connection);

/* Applies new tokens to all connections. The previous ones must still exist. */
void rf_connections_reauthorize(struct rf_worker *worker);
