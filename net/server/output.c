/* SPDX-License-Identifier: MIT
 *
 * Output is double-buffered: the engine sends one buffer while the protocol fills the other. If a
 * reply fits in neither, the connection blocks until a send completes. Its input is buffered up to
 * a limit, and then receiving pauses. So a peer that does not read costs two output buffers and a
 * bounded amount of input, whatever it requests.
 */
#include "net/server/output.h"

#include <sys/param.h>

#include "core/base/assert.h"
#include "net/server/lifecycle.h"

constexpr int ENCRYPTED_PER_WORK = 16; /* bytes; see work.h */

void rf_connection_send_more(struct rf_worker *worker, struct rf_connection *connection,
                             bool is_awaited)
{
    struct rf_buffer *buffer = connection->sending;
    while (rf_buffer_used(buffer) > 0) {
        int taken =
            rf_engine_send(worker->engine, &connection->socket, buffer->data + buffer->begin,
                           rf_buffer_used(buffer), is_awaited);
        if (taken == 0) {
            connection->stall_polls = 0;
            rf_connection_start_timer(worker, connection, RF_TIMER_STALL);
            return;
        }
        RF_ASSERT((size_t)taken <= rf_buffer_used(buffer));
        buffer->begin += (uint32_t)taken;
        rf_counter_add(&worker->counters.bytes_sent, (uint64_t)taken);
    }
    rf_buffer_put(&worker->pool, buffer);
    connection->sending = nullptr;
    rf_connection_start_timer(worker, connection,
                              connection->protocol != nullptr ? RF_TIMER_IDLE : RF_TIMER_DETECT);
    rf_watches_resume(&worker->watches, &connection->peer.client_state);
}

/* Replaces the filled buffer with its records. False: out of memory. */
static bool encrypt(struct rf_worker *worker, struct rf_connection *connection)
{
    struct rf_connection_tls *tls = connection->tls;
    struct rf_buffer *filling = connection->filling;
    if (tls->can_write) {
        const bool is_last = connection->phase == RF_CONNECTION_DRAINING;
        const struct rf_slice data =
            rf_slice(filling != nullptr ? filling->data : nullptr, rf_buffer_used(filling));
        if (!rf_tls_write(&tls->session, data, is_last)) {
            return false;
        }
        tls->can_write = !is_last;
        worker->round_work += data.size / ENCRYPTED_PER_WORK;
    }
    rf_buffer_put(&worker->pool, filling);
    connection->filling = tls->session.output;
    tls->session.output = nullptr;
    return true;
}

void rf_connection_send_filled(struct rf_worker *worker, struct rf_connection *connection,
                               bool is_awaited)
{
    RF_ASSERT(connection->sending == nullptr);
    if (connection->tls != nullptr && !encrypt(worker, connection)) {
        rf_connection_abort(worker, connection, &worker->counters.connections_closed_memory);
        return;
    }
    connection->sending = connection->filling;
    connection->filling = nullptr;
    rf_connection_send_more(worker, connection, is_awaited);
}

/* SPACE_BLOCKED lasts until a send completes. */
enum space { SPACE_READY, SPACE_BLOCKED, SPACE_NO_MEMORY };

static enum space make_space(struct rf_worker *worker, struct rf_connection *connection,
                             size_t need)
{
    if (rf_buffer_used(connection->filling) > 0) {
        if (connection->sending != nullptr) {
            return SPACE_BLOCKED;
        }
        rf_connection_send_filled(worker, connection, true);
        if (connection->phase == RF_CONNECTION_CLOSED) {
            return SPACE_NO_MEMORY;
        }
    }
    /* Leave the remaining buffers to connections whose peers read. */
    if (connection->sending != nullptr && rf_buffer_pool_is_low(&worker->pool)) {
        return SPACE_BLOCKED;
    }
    if (connection->filling != nullptr) { /* empty and too small */
        rf_buffer_put(&worker->pool, connection->filling);
        connection->filling = nullptr;
    }
    const bool is_short = connection->protocol->wants_bulk
                              ? rf_buffer_pool_is_critical(&worker->pool)
                              : rf_buffer_pool_is_low(&worker->pool);
    /* In small buffers, the metrics would need hundreds of turns. */
    const bool is_minimal = is_short && !connection->peer.client_state.is_monitor;
    size_t size = is_minimal ? need : RF_BUFFER_LARGE_SIZE - sizeof(struct rf_buffer);
    connection->filling = rf_buffer_get(&worker->pool, MAX(need, size));
    return connection->filling == nullptr ? SPACE_NO_MEMORY : SPACE_READY;
}

struct rf_buffer *rf_connection_reserve_output(struct rf_worker *worker,
                                               struct rf_connection *connection, size_t need)
{
    if (connection->filling != nullptr && rf_buffer_space(connection->filling) >= need) {
        return connection->filling;
    }
    switch (make_space(worker, connection, need)) {
    case SPACE_READY:
        return connection->filling;
    case SPACE_BLOCKED:
        connection->phase = RF_CONNECTION_BLOCKED;
        break;
    case SPACE_NO_MEMORY:
        rf_connection_abort(worker, connection, &worker->counters.connections_closed_memory);
        break;
    }
    return nullptr;
}

void rf_connection_drop_unfilled(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->filling != nullptr && rf_buffer_used(connection->filling) == 0) {
        rf_buffer_put(&worker->pool, connection->filling);
        connection->filling = nullptr;
    }
}

void rf_connection_take_output(struct rf_worker *worker, struct rf_connection *connection,
                               enum rf_protocol_status status,
                               const struct rf_protocol_result *result)
{
    RF_ASSERT(result->written <= rf_buffer_space(connection->filling));
    const bool needs_send = result->written > 0 && rf_buffer_used(connection->filling) == 0;
    connection->filling->end += (uint32_t)result->written;
    worker->batch_answered += result->answered;
    worker->round_work += result->work + (needs_send ? RF_SEND_WORK_SIZE : 0);
    rf_alarm_set(&worker->alarms, &connection->alarm, result->deadline_ns);
    if (status == RF_PROTOCOL_CLOSE) {
        rf_connection_begin_draining(worker, connection);
    }
}

void rf_connection_announce_close(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->protocol->write_close_notice == nullptr) {
        return;
    }
    struct rf_buffer *out =
        rf_connection_reserve_output(worker, connection, RF_CLOSE_NOTICE_SIZE_MAX);
    if (out != nullptr) {
        out->end += (uint32_t)connection->protocol->write_close_notice(&connection->peer,
                                                                       out->data + out->end);
    }
}

/* Returns a buffer with `need` free bytes for a watch update. NULL: a send is pending, or the
 * connection has been closed. */
static struct rf_buffer *reserve_for_notify(struct rf_worker *worker,
                                            struct rf_connection *connection, size_t need)
{
    if (connection->phase != RF_CONNECTION_SERVING || connection->sending != nullptr) {
        return nullptr;
    }
    if (connection->filling == nullptr) {
        connection->filling = rf_buffer_get(&worker->pool, need);
    } else if (rf_buffer_space(connection->filling) < need &&
               make_space(worker, connection, need) == SPACE_BLOCKED) {
        return nullptr;
    }
    if (connection->filling == nullptr) {
        rf_connection_abort(worker, connection, &worker->counters.connections_closed_memory);
    }
    return connection->filling;
}

/* Lets the protocol write one page of a watch update, unless a send is pending. */
static void notify(struct rf_worker *worker, struct rf_connection *connection,
                   const struct rf_service_context *context)
{
    struct rf_protocol_result result = {.need = 1};
    enum rf_protocol_status status;
    do {
        struct rf_buffer *out = reserve_for_notify(worker, connection, result.need);
        if (out == nullptr) {
            return;
        }
        status = connection->protocol->notify(&connection->peer, context, out->data + out->end,
                                              rf_buffer_space(out), &result);
        rf_connection_take_output(worker, connection, status, &result);
    } while (status == RF_PROTOCOL_NEED_OUTPUT);
    if (result.written > 0) {
        worker->round_work += result.written / 2;
        connection->is_watch_late = false;
        rf_connection_mark_dirty(worker, connection);
    }
    rf_connection_drop_unfilled(worker, connection);
}

void rf_connections_notify(struct rf_worker *worker)
{
    struct rf_watches *watches = &worker->watches;
    if (rf_watches_deadline_ns(watches) > worker->now_ns) {
        return;
    }
    const struct rf_service_context context = rf_worker_enter(worker);
    rf_watches_scan(watches, context.catalog, worker->now_ns);
    if (watches->queue.first != nullptr) {
        worker->notify_cpu_ns = rf_clock_thread_ns();
    }
    const size_t end_work = worker->round_work + RF_ROUND_WORK_SIZE / 2; /* also if it is busy */
    for (int i = 0; i < RF_WATCH_ROUND_MAX && worker->round_work < end_work; i++) {
        struct rf_client_state *client_state = rf_watches_take(watches);
        if (client_state == nullptr) {
            break;
        }
        notify(worker, RF_CONTAINER(client_state, struct rf_connection, peer.client_state),
               &context);
    }
    rf_reader_leave(&worker->reader);
}

void rf_connection_notify_overdue(struct rf_worker *worker, struct rf_connection *connection)
{
    const bool is_due = rf_watch_first_due(&connection->peer.client_state) != nullptr;
    const bool is_overdue = is_due && connection->is_watch_late && !rf_worker_is_busy(worker);
    connection->is_watch_late = is_due && !is_overdue;
    if (is_overdue) {
        const struct rf_service_context context = rf_worker_enter(worker);
        notify(worker, connection, &context);
        rf_reader_leave(&worker->reader);
    }
}
