/* SPDX-License-Identifier: MIT */
#include "net/server/lifecycle.h"

#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"

constexpr int FRONT_OF_QUEUE_NS = 1; /* The earliest deadline; 0 would clear the alarm. */

void rf_connection_check(const struct rf_connection *connection)
{
    const enum rf_connection_phase phase = connection->phase;
    const bool is_sending = connection->sending != nullptr;
    RF_ASSERT(is_sending || phase != RF_CONNECTION_BLOCKED || rf_alarm_is_set(&connection->alarm));
    RF_ASSERT(!is_sending || phase != RF_CONNECTION_LINGERING);
    RF_ASSERT(is_sending == (connection->timer_kind == RF_TIMER_STALL));
    RF_ASSERT((phase == RF_CONNECTION_LINGERING) == (connection->timer_kind == RF_TIMER_LINGER));
    RF_ASSERT(connection->protocol != nullptr || phase != RF_CONNECTION_SERVING);
    RF_ASSERT(!connection->is_receive_paused || phase == RF_CONNECTION_BLOCKED ||
              phase == RF_CONNECTION_DRAINING);
    if (phase >= RF_CONNECTION_DRAINING) {
        RF_ASSERT(connection->input == nullptr && connection->peer.client_state.watches_count == 0);
        RF_ASSERT(!rf_alarm_is_set(&connection->alarm));
    }
}

static void timer_stop(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->timer_kind == RF_TIMER_NONE) {
        return;
    }
    rf_list_remove(&worker->timers[connection->timer_kind].connections, &connection->in_timer);
    connection->timer_kind = RF_TIMER_NONE;
}

void rf_connection_start_timer(struct rf_worker *worker, struct rf_connection *connection,
                               enum rf_timer_kind kind)
{
    timer_stop(worker, connection);
    struct rf_timer_list *list = &worker->timers[kind];
    if (list->timeout_ns == 0) {
        return;
    }
    connection->timer_kind = (uint8_t)kind;
    connection->timer_deadline_ns = worker->now_ns + list->timeout_ns;
    rf_list_append(&list->connections, &connection->in_timer);
}

void rf_connection_mark_dirty(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->phase != RF_CONNECTION_CLOSED) {
        rf_list_set(&worker->dirty, &connection->in_dirty, true);
    }
}

void rf_connection_wake(void *context, struct rf_client_state *client_state)
{
    struct rf_worker *worker = context;
    struct rf_connection *connection =
        RF_CONTAINER(client_state, struct rf_connection, peer.client_state);
    rf_alarm_set(&worker->alarms, &connection->alarm, worker->now_ns);
}

void rf_connection_wake_first(void *context, struct rf_client_state *client_state)
{
    struct rf_worker *worker = context;
    struct rf_connection *connection =
        RF_CONTAINER(client_state, struct rf_connection, peer.client_state);
    /* One that has used up its turn gets no extra turns by writing. */
    const bool is_blocked = connection->phase == RF_CONNECTION_BLOCKED;
    rf_alarm_set(&worker->alarms, &connection->alarm,
                 is_blocked ? worker->now_ns : FRONT_OF_QUEUE_NS);
}

void rf_connection_set_ring_wait(struct rf_worker *worker, struct rf_connection *connection,
                                 bool is_waiting)
{
    rf_alarm_set(&worker->ring_waiters, &connection->ring_wait,
                 is_waiting && connection->phase < RF_CONNECTION_DRAINING);
}

void rf_connections_wake_ring_waiters(struct rf_worker *worker)
{
    atomic_store(&worker->ring_waits.is_active, false);
    worker->ring_wakes_count++;
    while (rf_alarms_deadline_ns(&worker->ring_waiters) != UINT64_MAX) {
        struct rf_connection *connection =
            RF_CONTAINER(rf_alarms_take(&worker->ring_waiters), struct rf_connection, ring_wait);
        rf_alarm_set(&worker->alarms, &connection->alarm, worker->now_ns);
    }
}

void rf_connection_open(struct rf_worker *worker, int fd, const struct rf_address *address)
{
    const size_t count = rf_counter_get(&worker->counters.connections_open);
    const bool has_alarm = rf_alarms_reserve(&worker->alarms, count) &&
                           rf_alarms_reserve(&worker->ring_waiters, count) &&
                           rf_alarms_reserve(&worker->leases_ends, count);
    struct rf_connection *connection = has_alarm ? calloc(1, sizeof(*connection)) : nullptr;
    const enum rf_client_class client_class =
        worker->authorizer.tokens != nullptr ? RF_CLIENT_NEW : RF_CLIENT_TRUSTED;
    if (connection == nullptr ||
        !rf_prefixes_add(&worker->prefixes, address, client_class, &connection->in_prefix)) {
        free(connection);
        rf_counter_add(&worker->counters.connections_refused, 1);
        (void)close(fd);
        return;
    }
    connection->phase = RF_CONNECTION_DETECTING;
    connection->client_class = client_class;
    connection->last_input_ns = worker->now_ns;
    connection->address = *address;
    rf_list_append(&worker->all, &connection->in_all);
    rf_counter_add(&worker->counters.connections_accepted, 1);
    rf_counter_add(&worker->counters.connections_open, 1);
    rf_engine_open(worker->engine, &connection->socket, fd);
    rf_connection_start_timer(worker, connection, RF_TIMER_DETECT);
}

void rf_connection_take_end(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->is_peer_done) {
        return;
    }
    connection->is_peer_done = true;
    connection->peer.client_state.is_closed_by_client = true;
    connection->drain_bytes_left = 0;
    rf_counter_add(&worker->counters.connections_closed_by_peer, 1);
    if (connection->phase == RF_CONNECTION_LINGERING) {
        rf_connection_abort(worker, connection, nullptr);
    }
}

void rf_connection_end_handshake(struct rf_worker *worker, struct rf_connection *connection,
                                 struct rf_counter *outcome)
{
    if (rf_connection_is_in_handshake(connection)) {
        rf_handshakes_remove(&worker->handshakes, &connection->tls->handshake);
        rf_counter_add(outcome, 1);
    }
}

void rf_connection_await_first_bytes(struct rf_worker *worker, struct rf_connection *connection,
                                     uint64_t since_ns)
{
    const uint64_t timeout_ms = rf_connection_is_in_handshake(connection)
                                    ? RF_HANDSHAKE_AT_STOP_MS
                                    : RF_FIRST_BYTES_AT_STOP_MS;
    rf_alarm_set(&worker->alarms, &connection->alarm, since_ns + timeout_ms * RF_MS);
}

/* Frees the protocol's state, the watches and the input. */
static void end_requests(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->protocol != nullptr && connection->protocol->end != nullptr) {
        connection->protocol->end(&connection->peer);
    }
    connection->peer.client_state.buffered_size = 0;
    rf_alarm_set(&worker->alarms, &connection->alarm, 0);
    rf_alarm_set(&worker->leases_ends, &connection->leases_end, 0);
    rf_connection_set_ring_wait(worker, connection, false);
    rf_writes_end_held(&connection->peer.client_state, worker->is_stopping);
    rf_watches_end(&worker->watches, &connection->peer.client_state);
    rf_buffer_put(&worker->pool, connection->input);
    connection->input = nullptr;
    if (connection->tls != nullptr) {
        rf_connection_end_handshake(worker, connection, &worker->counters.handshakes_abandoned);
        rf_buffer_put(&worker->pool, connection->tls->input);
        connection->tls->input = nullptr;
    }
}

void rf_connection_abort(struct rf_worker *worker, struct rf_connection *connection,
                         struct rf_counter *counter)
{
    if (connection->phase == RF_CONNECTION_CLOSED) {
        return;
    }
    if (counter != nullptr) {
        rf_counter_add(counter, 1);
    }
    if (counter == &worker->counters.connections_closed_memory) {
        worker->last_shed_address = connection->address;
        rf_writes_extend_held(&connection->peer.client_state);
    }
    if (connection->phase < RF_CONNECTION_DRAINING) {
        end_requests(worker, connection);
    }
    connection->phase = RF_CONNECTION_CLOSED;
    rf_prefixes_remove(&worker->prefixes, &connection->address, connection->client_class,
                       &connection->in_prefix);
    timer_stop(worker, connection);
    rf_list_set(&worker->dirty, &connection->in_dirty, false);
    rf_buffer_put(&worker->pool, connection->filling);
    connection->filling = nullptr;
    /* The kernel may read it until the next round, but others need the room in this one. */
    rf_buffer_disown(&worker->pool, connection->sending);
    rf_engine_close(worker->engine, &connection->socket);
}

void rf_connection_closed(struct rf_worker *worker, struct rf_connection *connection)
{
    RF_ASSERT(connection->phase == RF_CONNECTION_CLOSED);
    free(connection->sending);
    if (connection->tls != nullptr) {
        rf_tls_fini(&connection->tls->session);
        free(connection->tls);
    }
    rf_list_remove(&worker->all, &connection->in_all);
    rf_counter_subtract(&worker->counters.connections_open, 1);
    free(connection);
}

void rf_connection_begin_draining(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->phase < RF_CONNECTION_DRAINING) {
        connection->phase = RF_CONNECTION_DRAINING;
        end_requests(worker, connection);
        rf_connection_mark_dirty(worker, connection);
    }
}

void rf_connection_finish_draining(struct rf_worker *worker, struct rf_connection *connection)
{
    bool is_idle =
        worker->now_ns - connection->last_input_ns >= (uint64_t)RF_LINGER_TIMEOUT_MS * RF_MS;
    if (connection->is_peer_done || (worker->is_stopping && is_idle)) {
        /* No input can be in flight, so closing cannot cause a reset that destroys replies. */
        rf_connection_abort(worker, connection, nullptr);
        return;
    }
    connection->phase = RF_CONNECTION_LINGERING;
    (void)shutdown(connection->socket.fd, SHUT_WR); /* an error shows up in the next receive */
    if (connection->is_receive_paused) {
        connection->is_receive_paused = false;
        rf_engine_receive_resume(worker->engine, &connection->socket);
    }
    rf_connection_start_timer(worker, connection, RF_TIMER_LINGER);
}
