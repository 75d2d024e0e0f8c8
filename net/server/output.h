/* SPDX-License-Identifier: MIT
 *
 * output.h - passes the protocol's output to the engine.
 */
#pragma once

#include "net/server/state.h"

/* Scans for changed groups, and notifies up to RF_WATCH_ROUND_MAX watchers. Call it once per
 * round, before the flush. */
void rf_connections_notify(struct rf_worker *worker);

/* Call it after a send, when no other is pending. If a watch was already due after the previous
 * send, replies have crowded it out, and it gets one page now. So a client that pipelines requests
 * without pause still receives updates. */
void rf_connection_notify_overdue(struct rf_worker *worker, struct rf_connection *connection);

/* Returns the buffer being filled, with `need` free bytes. NULL: the connection is now blocked, or
 * was closed because buffers ran out. */
struct rf_buffer *rf_connection_reserve_output(struct rf_worker *worker,
                                               struct rf_connection *connection, size_t need);

/* Commits what the protocol has written to the buffer being filled. */
void rf_connection_take_output(struct rf_worker *worker, struct rf_connection *connection,
                               enum rf_protocol_status status,
                               const struct rf_protocol_result *result);

/* Releases the buffer being filled if it is empty. */
void rf_connection_drop_unfilled(struct rf_worker *worker, struct rf_connection *connection);

/* Whether there are replies or TLS records that no send has taken yet. */
static inline bool rf_connection_has_output(const struct rf_connection *connection)
{
    const struct rf_connection_tls *tls = connection->tls;
    return connection->filling != nullptr ||
           (tls != nullptr && (tls->session.output != nullptr ||
                               (tls->can_write && connection->phase == RF_CONNECTION_DRAINING)));
}

/* Starts to send that output, or closes the connection if there is no buffer to encrypt it into. No
 * other send may be pending. `is_awaited`: the worker must run again as soon as the send completes.
 */
void rf_connection_send_filled(struct rf_worker *worker, struct rf_connection *connection,
                               bool is_awaited);

/* Passes the rest of the buffer being sent to the engine. */
void rf_connection_send_more(struct rf_worker *worker, struct rf_connection *connection,
                             bool is_awaited);

/* Announces a close, if the protocol can and there is space. */
void rf_connection_announce_close(struct rf_worker *worker, struct rf_connection *connection);
