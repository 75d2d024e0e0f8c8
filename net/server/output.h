/* SPDX-License-Identifier: MIT
 *
 * output.h - passes the protocol's output to the engine.
 */
#ifndef RF_NET_SERVER_OUTPUT_H
#define RF_NET_SERVER_OUTPUT_H

#include "net/server/state.h"

/* Looks which groups have changed, and tells up to RF_TELL_ROUND_MAX clients that watch them. Call
 * it once in a round, before outputs are flushed. */
void rf_connections_tell(struct rf_worker *worker);

/* Call it when a send is over and nothing else is being sent. If the client was due already at the
 * end of the send before, answers have taken all the room since. Then it is told a page now, before
 * the next answers: so a client that asks without a pause hears of changes, too. */
void rf_connection_tell_overdue(struct rf_worker *worker, struct rf_connection *connection);

/* The buffer that is being filled, with `need` bytes of room for the next answer. NULL: there is
 * none, and the connection is blocked now, or closed since memory is short. */
struct rf_buffer *rf_connection_room(struct rf_worker *worker, struct rf_connection *connection,
                                     size_t need);

/* The protocol has written into the buffer that is being filled. */
void rf_connection_take_output(struct rf_worker *worker, struct rf_connection *connection,
                               enum rf_protocol_status status,
                               const struct rf_protocol_result *result);

/* Gives back a buffer into which nothing was written. */
void rf_connection_drop_unfilled(struct rf_worker *worker, struct rf_connection *connection);

/* Sends the buffer that was being filled; the other one is free. `is_awaited`: there is something
 * to do as soon as it is sent. */
void rf_connection_send_filled(struct rf_worker *worker, struct rf_connection *connection,
                               bool is_awaited);

/* Hands what is being sent to the engine, as far as it takes it. */
void rf_connection_send_more(struct rf_worker *worker, struct rf_connection *connection,
                             bool is_awaited);

#endif
