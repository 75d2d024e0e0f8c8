/* SPDX-License-Identifier: MIT
 *
 * Output is two buffers: one that the engine is sending, one that is being filled. A reply that
 * does not fit while both are in use blocks the connection: its input is kept, and from a limit on
 * receiving pauses, until a send has completed. So a peer that does not read costs two buffers of
 * output and a bounded piece of input, whatever it asks for.
 */
#include "net/server/output.h"

#include "core/base/assert.h"
#include "net/server/lifecycle.h"

void rf_connection_send_more(struct rf_worker *worker, struct rf_connection *connection,
                             bool is_awaited)
{
    struct rf_buffer *buffer = connection->sending;
    while (rf_buffer_used(buffer) > 0) {
        int taken =
            rf_engine_send(worker->engine, &connection->socket, buffer->data + buffer->begin,
                           rf_buffer_used(buffer), is_awaited);
        if (taken == 0) {
            connection->stall_looks = 0;
            rf_connection_start_timer(worker, connection, RF_TIMER_STALL);
            return;
        }
        RF_ASSERT((size_t)taken <= rf_buffer_used(buffer));
        buffer->begin += (uint32_t)taken;
        rf_counter_add(&worker->counters.bytes_sent, (uint64_t)taken);
    }
    rf_buffer_put(&worker->pool, buffer);
    connection->sending = NULL;
    rf_connection_start_timer(worker, connection, RF_TIMER_IDLE);
    rf_watches_resume(&worker->watches, &connection->peer.watcher);
}

void rf_connection_send_filled(struct rf_worker *worker, struct rf_connection *connection,
                               bool is_awaited)
{
    RF_ASSERT(connection->sending == NULL);
    connection->sending = connection->filling;
    connection->filling = NULL;
    rf_connection_send_more(worker, connection, is_awaited);
}

/* What became of making room for an answer. BLOCKED: until a send has completed. */
enum room { ROOM_MADE, ROOM_BLOCKED, ROOM_NO_MEMORY };

static enum room make_room(struct rf_worker *worker, struct rf_connection *connection, size_t need)
{
    if (rf_buffer_used(connection->filling) > 0) {
        if (connection->sending != NULL) {
            return ROOM_BLOCKED;
        }
        rf_connection_send_filled(worker, connection, true);
    }
    /* Buffers are scarce: the rest is for connections whose peers read. */
    if (connection->sending != NULL && rf_buffer_pool_is_scarce(&worker->pool)) {
        return ROOM_BLOCKED;
    }
    if (connection->filling != NULL) { /* empty and too small */
        rf_buffer_put(&worker->pool, connection->filling);
        connection->filling = NULL;
    }
    const bool is_sparing =
        !connection->protocol->wants_bulk && rf_buffer_pool_is_scarce(&worker->pool);
    size_t size = is_sparing ? need : RF_BUFFER_LARGE_SIZE - sizeof(struct rf_buffer);
    connection->filling = rf_buffer_get(&worker->pool, need > size ? need : size);
    return connection->filling == NULL ? ROOM_NO_MEMORY : ROOM_MADE;
}

struct rf_buffer *rf_connection_room(struct rf_worker *worker, struct rf_connection *connection,
                                     size_t need)
{
    if (connection->filling != NULL && rf_buffer_room(connection->filling) >= need) {
        return connection->filling;
    }
    switch (make_room(worker, connection, need)) {
    case ROOM_MADE:
        return connection->filling;
    case ROOM_BLOCKED:
        connection->phase = RF_CONNECTION_BLOCKED;
        break;
    case ROOM_NO_MEMORY:
        rf_connection_abandon(worker, connection, &worker->counters.connections_closed_memory);
        break;
    }
    return NULL;
}

void rf_connection_drop_unfilled(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->filling != NULL && rf_buffer_used(connection->filling) == 0) {
        rf_buffer_put(&worker->pool, connection->filling);
        connection->filling = NULL;
    }
}

void rf_connection_take_output(struct rf_worker *worker, struct rf_connection *connection,
                               enum rf_protocol_status status,
                               const struct rf_protocol_result *result)
{
    RF_ASSERT(result->written <= rf_buffer_room(connection->filling));
    connection->filling->end += (uint32_t)result->written;
    worker->batch_answered += result->answered;
    rf_alarm_set(&worker->alarms, &connection->alarm, result->deadline_ns);
    if (status == RF_PROTOCOL_CLOSE) {
        rf_connection_begin_draining(worker, connection);
    }
}

/* A buffer with `need` bytes of room for what a client is told. NULL: there is none until the
 * present send is over, or the connection has ended. */
static struct rf_buffer *room_to_tell(struct rf_worker *worker, struct rf_connection *connection,
                                      size_t need)
{
    if (connection->phase != RF_CONNECTION_SERVING || connection->sending != NULL) {
        return NULL;
    }
    if (connection->filling == NULL) {
        connection->filling = rf_buffer_get(&worker->pool, need);
    } else if (rf_buffer_room(connection->filling) < need &&
               make_room(worker, connection, need) == ROOM_BLOCKED) {
        return NULL;
    }
    if (connection->filling == NULL) {
        rf_connection_abandon(worker, connection, &worker->counters.connections_closed_memory);
    }
    return connection->filling;
}

/* Lets the protocol write one page for a client that is due. While something is being sent, the
 * client waits. */
static void tell(struct rf_worker *worker, struct rf_connection *connection,
                 const struct rf_service_context *context)
{
    struct rf_protocol_result result = {.need = 1};
    enum rf_protocol_status status;
    do {
        struct rf_buffer *out = room_to_tell(worker, connection, result.need);
        if (out == NULL) {
            return;
        }
        status = connection->protocol->tell(&connection->peer, context, out->data + out->end,
                                            rf_buffer_room(out), &result);
        rf_connection_take_output(worker, connection, status, &result);
    } while (status == RF_PROTOCOL_ROOM);
    if (result.written > 0) {
        connection->is_watch_late = false;
        rf_connection_mark_dirty(worker, connection);
    }
    rf_connection_drop_unfilled(worker, connection);
}

void rf_connections_tell(struct rf_worker *worker)
{
    struct rf_watches *watches = &worker->watches;
    if (rf_watches_deadline_ns(watches) > worker->now_ns) {
        return;
    }
    const struct rf_service_context context = rf_worker_enter(worker);
    rf_watches_look(watches, context.catalog, worker->now_ns);
    for (int i = 0; i < RF_TELL_ROUND_MAX; i++) {
        struct rf_watcher *watcher = rf_watches_take(watches);
        if (watcher == NULL) {
            break;
        }
        tell(worker, RF_CONTAINER(watcher, struct rf_connection, peer.watcher), &context);
    }
    rf_reader_leave(&worker->reader);
}

void rf_connection_tell_overdue(struct rf_worker *worker, struct rf_connection *connection)
{
    const bool is_due = rf_watcher_first(&connection->peer.watcher) != NULL;
    const bool is_overdue = is_due && connection->is_watch_late;
    connection->is_watch_late = is_due && !is_overdue;
    if (is_overdue) {
        const struct rf_service_context context = rf_worker_enter(worker);
        tell(worker, connection, &context);
        rf_reader_leave(&worker->reader);
    }
}
