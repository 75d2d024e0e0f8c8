/* SPDX-License-Identifier: MIT
 *
 * lifecycle.h - opens, drains and closes a connection.
 */
#pragma once

#include "net/server/state.h"

/* Takes ownership of an accepted descriptor. Closes it if out of memory. */
void rf_connection_open(struct rf_worker *worker, int fd, const struct rf_address *address);

/* Handles EOF or close_notify. */
void rf_connection_take_end(struct rf_worker *worker, struct rf_connection *connection);

/* Ends the TLS handshake if one is in progress, and then increments `outcome`. */
void rf_connection_end_handshake(struct rf_worker *worker, struct rf_connection *connection,
                                 struct rf_counter *outcome);

/* While stopping: keeps a connection without a protocol open for a short time from `since_ns`. */
void rf_connection_await_first_bytes(struct rf_worker *worker, struct rf_connection *connection,
                                     uint64_t since_ns);

/* Closes the connection at once, and increments `counter` unless it is NULL. The buffer that is
 * being sent stays until RF_EVENT_CLOSED. */
void rf_connection_abort(struct rf_worker *worker, struct rf_connection *connection,
                         struct rf_counter *counter);

/* Frees the connection, on RF_EVENT_CLOSED. */
void rf_connection_closed(struct rf_worker *worker, struct rf_connection *connection);

/* Ends requests and watches. The remaining output is sent, and then the connection is closed. */
void rf_connection_begin_draining(struct rf_worker *worker, struct rf_connection *connection);

/* Call it when all output has been sent. */
void rf_connection_finish_draining(struct rf_worker *worker, struct rf_connection *connection);

/* Adds the connection to those that are flushed at the end of this round. */
void rf_connection_mark_dirty(struct rf_worker *worker, struct rf_connection *connection);

/* Schedules the protocol of a connection to run in this round. `context` is the worker. */
void rf_connection_wake(void *context, struct rf_client_state *client_state);

/* The same, but ahead of the connections that wait for their turn. */
void rf_connection_wake_first(void *context, struct rf_client_state *client_state);

/* Adds the connection to those that wait for a ring, or removes it. */
void rf_connection_set_ring_wait(struct rf_worker *worker, struct rf_connection *connection,
                                 bool is_waiting);

/* Lets them all try again, after a publication. */
void rf_connections_wake_ring_waiters(struct rf_worker *worker);

/* Starts a timer, and cancels any other. A connection has at most one. */
void rf_connection_start_timer(struct rf_worker *worker, struct rf_connection *connection,
                               enum rf_timer_kind kind);

/* Asserts the invariants that hold once a round's events are handled. */
void rf_connection_check(const struct rf_connection *connection);
