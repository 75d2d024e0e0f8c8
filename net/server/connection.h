/* SPDX-License-Identifier: MIT
 *
 * connection.h - handles the engine's events and the deadlines of a worker's connections.
 */
#ifndef RF_NET_SERVER_CONNECTION_H
#define RF_NET_SERVER_CONNECTION_H

#include "net/server/state.h"

void rf_connection_received(struct rf_worker *worker, struct rf_connection *connection,
                            const struct rf_event *event);
void rf_connection_sent(struct rf_worker *worker, struct rf_connection *connection, int result);

/* Sends what the events of a round have put into outputs: one send for each connection. */
void rf_connections_flush(struct rf_worker *worker);

/* Calls the protocols whose deadline has come. Call it once in a round, before outputs are flushed.
 */
void rf_connections_wake(struct rf_worker *worker);

/* Closes connections whose deadline is over and, if buffers are short, those whose clients do not
 * send the rest of a request, or do not read. */
void rf_connections_expire(struct rf_worker *worker);

/* The earliest deadline, UINT64_MAX: none. */
uint64_t rf_connections_deadline_ns(const struct rf_worker *worker);

/* Begins to end all connections, with the next flush: each answers what it had received until now.
 */
void rf_connections_drain(struct rf_worker *worker);

/* Closes all. Returns how many had replies waiting. */
unsigned rf_connections_drop(struct rf_worker *worker);

/* Shows all peers the end, without the engine, which has failed; nothing is freed. */
void rf_connections_shut(struct rf_worker *worker);

#endif
