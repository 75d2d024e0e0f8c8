/* SPDX-License-Identifier: MIT
 *
 * lifecycle.h - opens, drains and closes a connection.
 */
#ifndef RF_NET_SERVER_LIFECYCLE_H
#define RF_NET_SERVER_LIFECYCLE_H

#include "net/server/state.h"

/* Takes over a descriptor, or closes it if there is no memory. */
void rf_connection_open(struct rf_worker *worker, int fd);

/* Ends it at once, and adds 1 to `counter`, unless it is NULL. What the engine still reads from
 * stays until RF_EVENT_CLOSED. */
void rf_connection_abandon(struct rf_worker *worker, struct rf_connection *connection,
                           struct rf_counter *counter);

/* RF_EVENT_CLOSED has come: frees it. */
void rf_connection_closed(struct rf_worker *worker, struct rf_connection *connection);

/* No more requests and watches: what is in the outputs is sent, then the connection is closed. */
void rf_connection_begin_draining(struct rf_worker *worker, struct rf_connection *connection);

/* Everything is sent. */
void rf_connection_finish_draining(struct rf_worker *worker, struct rf_connection *connection);

/* There may be something to flush at the end of this round. */
void rf_connection_mark_dirty(struct rf_worker *worker, struct rf_connection *connection);
void rf_connection_undo_dirty(struct rf_worker *worker, struct rf_connection *connection);

/* Starts a timer, which replaces the one that runs. */
void rf_connection_start_timer(struct rf_worker *worker, struct rf_connection *connection,
                               enum rf_timer_kind kind);

/* Asserts what can be together once the events of a round are handled. */
void rf_connection_check(const struct rf_connection *connection);

#endif
