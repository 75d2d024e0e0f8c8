/* SPDX-License-Identifier: MIT
 *
 * tls.h - passes a connection's input through TLS, and runs its handshake. output.c encrypts.
 */
#pragma once

#include "net/server/state.h"

/* Whether these are the first bytes of a connection, and begin a handshake that we can answer. */
bool rf_connection_begins_tls(const struct rf_worker *worker,
                              const struct rf_connection *connection, const uint8_t *data);

/* Takes the place of rf_connection_take_input from then on. */
void rf_connection_take_records(struct rf_worker *worker, struct rf_connection *connection,
                                const uint8_t *data, size_t size);

/* Runs a few queued handshakes, and ends overdue ones. Call it once per round, before the flush.
 * `has_events`: this round had some, so more may be waiting. */
void rf_connections_run_handshakes(struct rf_worker *worker, bool has_events);
