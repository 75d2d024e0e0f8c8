/* SPDX-License-Identifier: MIT */
#include "net/server/connection.h"

#include <errno.h>
#include <sys/socket.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/server/input.h"
#include "net/server/lifecycle.h"
#include "net/server/output.h"
#include "net/server/shed.h"
#include "net/server/tls.h"
#include "net/transport/tcp.h"

/* a connection counts as in use for this long after its last input */
constexpr int IN_USE_MS = 1000;

/* A reset is not counted as an error: HAProxy, for example, ends every health check with one. */
static void fail(struct rf_worker *worker, struct rf_connection *connection, int code)
{
    if (code != -ECONNRESET && code != -EPIPE) {
        rf_counter_add(&worker->counters.io_errors, 1);
    } else if (!connection->is_peer_done) {
        connection->peer.client_state.is_closed_by_client = true;
        rf_counter_add(&worker->counters.connections_closed_by_peer, 1);
    }
    rf_connection_abort(worker, connection, nullptr);
}

void rf_connection_received(struct rf_worker *worker, struct rf_connection *connection,
                            const struct rf_event *event)
{
    if (connection->phase == RF_CONNECTION_CLOSED) {
        return;
    }
    if (event->result < 0) {
        fail(worker, connection, event->result);
        return;
    }
    if (event->result == 0) {
        rf_connection_take_end(worker, connection);
    } else {
        size_t size = (size_t)event->result;
        rf_counter_add(&worker->counters.bytes_received, size);
        connection->last_input_ns = worker->now_ns;
        connection->received_bytes += (uint32_t)size;
        connection->drain_bytes_left -=
            size < connection->drain_bytes_left ? (uint32_t)size : connection->drain_bytes_left;
        if (connection->timer_kind == RF_TIMER_IDLE) {
            rf_connection_start_timer(worker, connection, RF_TIMER_IDLE);
        }
        if (connection->tls != nullptr ||
            rf_connection_begins_tls(worker, connection, event->data)) {
            rf_connection_take_records(worker, connection, event->data, size);
        } else {
            rf_connection_take_input(worker, connection, event->data, size);
        }
    }
    rf_connection_mark_dirty(worker, connection);
}

/* Unblocks a connection that has no send pending. */
static void resume_after_send(struct rf_worker *worker, struct rf_connection *connection)
{
    const bool was_blocked = connection->phase == RF_CONNECTION_BLOCKED;
    if (was_blocked) {
        connection->phase = RF_CONNECTION_SERVING;
        connection->last_turn_ms = (uint32_t)(worker->now_ns / RF_MS);
    }
    rf_connection_notify_overdue(worker, connection);
    if (was_blocked) {
        rf_connection_resume(worker, connection);
    }
}

/* While the worker is busy, a blocked connection joins the queue, or keeps its place. */
static bool waits_for_turn(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->phase != RF_CONNECTION_BLOCKED || !rf_worker_is_busy(worker)) {
        return false;
    }
    if (!rf_alarm_is_due(&worker->alarms, &connection->alarm, worker->now_ns)) {
        rf_alarm_set(&worker->alarms, &connection->alarm, worker->now_ns);
    }
    return true;
}

void rf_connection_sent(struct rf_worker *worker, struct rf_connection *connection, int result)
{
    if (connection->phase == RF_CONNECTION_CLOSED) {
        return;
    }
    if (result < 0) {
        fail(worker, connection, result);
        return;
    }
    struct rf_buffer *buffer = connection->sending;
    RF_ASSERT(buffer != nullptr && (size_t)result <= rf_buffer_used(buffer));
    buffer->begin += (uint32_t)result;
    rf_counter_add(&worker->counters.bytes_sent, (uint64_t)result);
    rf_connection_send_more(worker, connection, true);
    if (connection->sending == nullptr && !waits_for_turn(worker, connection)) {
        resume_after_send(worker, connection);
    }
    rf_connection_mark_dirty(worker, connection);
}

/* Whether all requests are answered, no more will be read, and the protocol has nothing to send. */
static bool is_finished(const struct rf_worker *worker, struct rf_connection *connection)
{
    const bool is_drained = worker->is_stopping && connection->drain_bytes_left == 0;
    if (!(connection->is_peer_done || is_drained) || connection->phase >= RF_CONNECTION_BLOCKED) {
        return false;
    }
    if (connection->protocol == nullptr) {
        const bool is_queued = connection->tls != nullptr && connection->tls->handshake.is_queued;
        return connection->is_peer_done || !(is_queued || rf_alarm_is_set(&connection->alarm));
    }
    return connection->protocol->finish == nullptr
               ? connection->is_peer_done
               : connection->protocol->finish(&connection->peer, is_drained);
}

void rf_connections_flush(struct rf_worker *worker)
{
    struct rf_connection *connection;
    while ((connection = RF_LIST_FIRST(&worker->dirty, struct rf_connection, in_dirty)) !=
           nullptr) {
        rf_connection_check(connection);
        if (is_finished(worker, connection)) {
            rf_connection_begin_draining(worker, connection);
        }
        rf_list_set(&worker->dirty, &connection->in_dirty, false);
        if (connection->sending == nullptr && rf_connection_has_output(connection)) {
            bool is_awaited = connection->phase != RF_CONNECTION_SERVING || worker->is_stopping ||
                              connection->peer.client_state.due_watches.first != nullptr;
            rf_connection_send_filled(worker, connection, is_awaited);
        }
        if (connection->phase == RF_CONNECTION_DRAINING && connection->sending == nullptr &&
            connection->filling == nullptr) {
            rf_connection_finish_draining(worker, connection);
        }
    }
}

/* ---- deadlines ---- */

/* The connection whose timer of this kind expires first, or NULL. */
static struct rf_connection *first_of_timer(const struct rf_worker *worker, int kind)
{
    return RF_LIST_FIRST(&worker->timers[kind].connections, struct rf_connection, in_timer);
}

uint64_t rf_connections_deadline_ns(const struct rf_worker *worker)
{
    uint64_t deadline_ns = rf_earlier(rf_alarms_deadline_ns(&worker->alarms),
                                      rf_handshakes_deadline_ns(&worker->handshakes));
    deadline_ns = rf_earlier(deadline_ns, rf_alarms_deadline_ns(&worker->leases_ends));
    for (int i = 0; i < RF_TIMER_KINDS_COUNT; i++) {
        const struct rf_connection *next = first_of_timer(worker, i);
        if (next != nullptr && next->timer_deadline_ns < deadline_ns) {
            deadline_ns = next->timer_deadline_ns;
        }
    }
    return deadline_ns;
}

void rf_connections_wake(struct rf_worker *worker)
{
    /* Replies are sent at the next wait, so let them leave before the expensive work. */
    worker->has_skipped_backlog =
        worker->has_backlog && worker->round_answered > 0 && !worker->has_skipped_backlog;
    if (worker->has_backlog && !worker->has_skipped_backlog) {
        worker->round_work = 0;
    }
    for (int i = 0; i < RF_WAKE_ROUND_MAX && !rf_worker_is_busy(worker) &&
                    rf_alarms_deadline_ns(&worker->alarms) <= worker->now_ns;
         i++) {
        struct rf_connection *connection =
            RF_CONTAINER(rf_alarms_take(&worker->alarms), struct rf_connection, alarm);
        if (connection->phase == RF_CONNECTION_BLOCKED && connection->sending == nullptr) {
            /* Its next turn. If a watch became due meanwhile, it must be queued again. */
            rf_watches_resume(&worker->watches, &connection->peer.client_state);
            resume_after_send(worker, connection);
        } else {
            rf_connection_resume(worker, connection);
        }
        rf_connection_mark_dirty(worker, connection);
        rf_worker_make_room(worker);
    }
    worker->has_backlog =
        rf_worker_is_busy(worker) && rf_alarms_deadline_ns(&worker->alarms) <= worker->now_ns + 1;
}

/* Bytes that the kernel has received and the connection has not seen yet. FIONREAD would miss some:
 * an io_uring without deferred task work removes data from the socket early. */
static uint32_t unread_size(const struct rf_connection *connection)
{
    struct rf_tcp_bytes bytes;
    return rf_tcp_bytes(connection->socket.fd, &bytes) ? bytes.received - connection->received_bytes
                                                       : 0;
}

/* Whether to keep waiting for a blocked send. The peer may be reading slowly, since the kernel
 * reports a socket as writable only when tens of KiB are free. But while the pool is critical, such
 * a peer must not hold its buffers indefinitely. */
static bool keeps_waiting(struct rf_worker *worker, struct rf_connection *connection)
{
    struct rf_tcp_bytes bytes;
    const uint32_t acked_bytes = rf_tcp_bytes(connection->socket.fd, &bytes) ? bytes.acked : 0;
    const bool is_progressing =
        acked_bytes != connection->acked_bytes && !rf_buffer_pool_is_critical(&worker->pool);
    if (connection->stall_polls == 0 || is_progressing) {
        connection->stall_polls = 0;
        connection->acked_bytes = acked_bytes;
    }
    connection->stall_polls++;
    if (connection->stall_polls > RF_STALL_POLLS) {
        return false;
    }
    rf_connection_start_timer(worker, connection, RF_TIMER_STALL);
    return true;
}

/* Closes connections with an overdue partial request, for as long as the pool is critical. */
static void close_partial_requests(struct rf_worker *worker)
{
    const uint64_t timeout_ns = (uint64_t)worker->config.stall_timeout_ms * RF_MS;
    worker->partial_scan_ns = worker->now_ns + (uint64_t)RF_PARTIAL_SCAN_MS * RF_MS;
    for (struct rf_connection *connection =
             RF_LIST_FIRST(&worker->all, struct rf_connection, in_all);
         connection != nullptr && rf_buffer_pool_is_critical(&worker->pool);
         connection = RF_LIST_NEXT(connection, struct rf_connection, in_all)) {
        if (connection->partial_since_ns > 0 &&
            worker->now_ns - connection->partial_since_ns >= timeout_ns &&
            unread_size(connection) == 0) {
            rf_connection_abort(worker, connection, &worker->counters.connections_closed_memory);
        }
    }
}

/* An idle client may be waiting for a reply or for its next renewal. And after this process was
 * paused, its data may still be unread. */
static bool may_stay_idle(const struct rf_connection *connection)
{
    return (connection->protocol != nullptr && connection->protocol->has_no_idle_timeout) ||
           connection->peer.client_state.held_leases != nullptr ||
           rf_alarm_is_set(&connection->alarm) || unread_size(connection) > 0;
}

void rf_connections_expire(struct rf_worker *worker)
{
    struct rf_server_counters *counters = &worker->counters;
    struct rf_counter *const counted[RF_TIMER_KINDS_COUNT] = {
        [RF_TIMER_DETECT] = &counters->connections_closed_idle,
        [RF_TIMER_IDLE] = &counters->connections_closed_idle,
        [RF_TIMER_STALL] = &counters->connections_closed_slow,
    };
    for (int i = 0; i < RF_TIMER_KINDS_COUNT; i++) {
        struct rf_connection *connection;
        while ((connection = first_of_timer(worker, i)) != nullptr &&
               connection->timer_deadline_ns <= worker->now_ns) {
            if (i == RF_TIMER_STALL && keeps_waiting(worker, connection)) {
                continue;
            }
            if ((i == RF_TIMER_IDLE || i == RF_TIMER_DETECT) && may_stay_idle(connection)) {
                rf_connection_start_timer(worker, connection, (enum rf_timer_kind)i);
                continue;
            }
            rf_connection_abort(worker, connection, counted[i]);
        }
    }
    if (rf_buffer_pool_is_critical(&worker->pool) && worker->now_ns >= worker->partial_scan_ns) {
        close_partial_requests(worker);
    }
}

/* Whether a connection must stay open although its leases have ended. One that holds none may
 * belong to a pool or a proxy, and carry other requests. */
static bool is_needed(const struct rf_worker *worker, const struct rf_connection *connection)
{
    const struct rf_client_state *client_state = &connection->peer.client_state;
    const bool is_in_use = client_state->watches_count > 0 || rf_alarm_is_set(&connection->alarm) ||
                           connection->sending != nullptr ||
                           worker->now_ns - connection->last_input_ns < IN_USE_MS * RF_MS;
    /* If this process was paused or is overloaded, a renewal may have arrived in time. */
    return (client_state->held_leases == nullptr && is_in_use) || client_state->writes_count > 0 ||
           connection->phase == RF_CONNECTION_BLOCKED || unread_size(connection) > 0;
}

void rf_connections_close_silent(struct rf_worker *worker)
{
    struct rf_alarms *ends = &worker->leases_ends;
    for (int i = 0; i < RF_WAKE_ROUND_MAX && rf_alarms_deadline_ns(ends) <= worker->now_ns; i++) {
        struct rf_connection *connection =
            RF_CONTAINER(rf_alarms_take(ends), struct rf_connection, leases_end);
        const uint64_t end_ns = rf_writes_leases_end_ns(&connection->peer.client_state);
        if (end_ns == 0 || end_ns > worker->now_ns) {
            rf_alarm_set(ends, &connection->leases_end, end_ns);
        } else if (is_needed(worker, connection)) {
            rf_alarm_set(ends, &connection->leases_end, worker->now_ns + IN_USE_MS * RF_MS);
        } else {
            rf_counter_add(&worker->counters.connections_closed_silent, 1);
            rf_connection_announce_close(worker, connection);
            rf_connection_begin_draining(worker, connection);
        }
    }
}

/* ---- stopping ---- */

void rf_connections_drain(struct rf_worker *worker)
{
    RF_LIST_EACH(connection, &worker->all, struct rf_connection, in_all) {
        if (connection->phase >= RF_CONNECTION_DRAINING) {
            continue;
        }
        connection->drain_bytes_left = connection->is_peer_done ? 0 : unread_size(connection);
        if (connection->protocol == nullptr) {
            rf_connection_await_first_bytes(worker, connection, connection->last_input_ns);
        } else if (connection->protocol->finish == nullptr) {
            rf_alarm_set(&worker->alarms, &connection->alarm, worker->now_ns);
        }
        rf_connection_mark_dirty(worker, connection);
    }
}

unsigned rf_connections_drop(struct rf_worker *worker)
{
    unsigned waiting_count = 0;
    RF_LIST_EACH(connection, &worker->all, struct rf_connection, in_all) {
        if (connection->phase == RF_CONNECTION_CLOSED) {
            continue;
        }
        if (connection->sending != nullptr || connection->filling != nullptr ||
            connection->drain_bytes_left > 0) {
            waiting_count++;
        }
        rf_connection_abort(worker, connection, nullptr);
    }
    return waiting_count;
}

void rf_connections_shutdown(struct rf_worker *worker)
{
    RF_LIST_EACH(connection, &worker->all, struct rf_connection, in_all) {
        if (connection->socket.fd >= 0) {
            (void)shutdown(connection->socket.fd, SHUT_RDWR); /* fails if it is already closed */
        }
    }
}
