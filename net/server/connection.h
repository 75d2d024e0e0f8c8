/* SPDX-License-Identifier: MIT
 *
 * connection.h - handles the engine's events and the deadlines of a worker's connections.
 */
#pragma once

#include "net/server/state.h"

void rf_connection_received(struct rf_worker *worker, struct rf_connection *connection,
                            const struct rf_event *event);
void rf_connection_sent(struct rf_worker *worker, struct rf_connection *connection, int result);

/* Sends the output of this round, with one send per connection. epoll sends at once; io_uring
 * submits the sends in the next rf_engine_wait. */
void rf_connections_flush(struct rf_worker *worker);

/* Runs the protocols whose deadlines have passed. Call it once per round, before the flush. */
void rf_connections_wake(struct rf_worker *worker);

/* Closes the connections whose leases have all gone their TTL without a PUT there. A renewal that
 * the network has delayed then meets a reset, instead of reviving its member. Call it before the
 * flush. */
void rf_connections_close_silent(struct rf_worker *worker);

/* Closes connections that have timed out and, if buffers are critical, those of slow clients. */
void rf_connections_expire(struct rf_worker *worker);

/* The earliest deadline, UINT64_MAX: none. */
uint64_t rf_connections_deadline_ns(const struct rf_worker *worker);

/* Starts a graceful close of all connections. Each first answers what it has received so far. */
void rf_connections_drain(struct rf_worker *worker);

/* Aborts all connections. Returns how many had unsent replies. */
unsigned rf_connections_drop(struct rf_worker *worker);

/* Shuts down all sockets after the engine has failed. Frees nothing. */
void rf_connections_shutdown(struct rf_worker *worker);
