/* SPDX-License-Identifier: MIT */
#include "net/server/input.h"

#include <sys/param.h>
#include <sys/socket.h>

#include "core/base/assert.h"
#include "core/encoding/address.h"
#include "net/protocol/detect.h"
#include "net/protocol/gossip/gossip.h"
#include "net/server/admission.h"
#include "net/server/lifecycle.h"
#include "net/server/output.h"
#include "net/service/work.h"
#include "net/transport/unix.h"

/* Blocks the connection, and sets its alarm to resume it at `next_ns`. */
static void block_until(struct rf_worker *worker, struct rf_connection *connection,
                        uint64_t next_ns)
{
    connection->phase = RF_CONNECTION_BLOCKED;
    rf_alarm_set(&worker->alarms, &connection->alarm, next_ns);
}

/* Queues the connection for a turn. One that seldom needs a turn, such as that of a large renewal
 * or a scrape, gets a head start over those that always do. */
static void end_turn(struct rf_worker *worker, struct rf_connection *connection)
{
    const uint32_t now_ms = (uint32_t)(worker->now_ns / RF_MS);
    const bool is_sparse = now_ms - connection->last_turn_ms > RF_SPARSE_TURN_MS;
    const uint64_t head_start_ns =
        is_sparse ? rf_earlier(RF_HEAD_START_MS * RF_MS, worker->now_ns) : 0;
    connection->last_turn_ms = now_ms;
    /* The + 1 defers a connection without a head start to a later round. It also avoids 0, which
     * would clear the alarm. */
    block_until(worker, connection, worker->now_ns - head_start_ns + 1);
}

/* Input that is expensive to answer is received one buffer per round. Otherwise it would take all
 * receive buffers, only to be held. */
static void adapt_receiving(struct rf_connection *connection,
                            const struct rf_protocol_result *result)
{
    if (result->is_turn_over || result->work > RF_LIGHT_WORK_SIZE + result->consumed / 2) {
        connection->socket.wants_bulk = false;
    } else if (result->consumed > RF_ENGINE_BUFFER_SIZE / 2) {
        connection->socket.wants_bulk = connection->protocol->wants_bulk;
    }
}

/* Passes data to the protocol until the connection blocks or ends. Returns the bytes consumed.
 * rf_detect has chosen the protocol's own `feed`, such as that in net/protocol/binary/binary.c. */
static size_t feed(struct rf_worker *worker, struct rf_connection *connection,
                   const struct rf_service_context *context, const uint8_t *data, size_t size)
{
    size_t consumed = 0;
    struct rf_protocol_result result = {.need = 1};
    enum rf_protocol_status status;
    do {
        struct rf_buffer *out = rf_connection_reserve_output(worker, connection, result.need);
        if (out == nullptr) {
            return consumed;
        }
        const uint64_t pool_size = worker->pool.size;
        status =
            connection->protocol->feed(&connection->peer, context, data + consumed, size - consumed,
                                       out->data + out->end, rf_buffer_space(out), &result);
        connection->peer.client_state.buffered_size += (uint32_t)(worker->pool.size - pool_size);
        consumed += result.consumed;
        rf_connection_take_output(worker, connection, status, &result);
        adapt_receiving(connection, &result);
        RF_ASSERT(!result.is_turn_over || status == RF_PROTOCOL_NEED_OUTPUT);
        /* If the socket accepts each full buffer at once, the connection never blocks. So a busy
         * worker ends the turn here. */
        const bool has_done_enough =
            status == RF_PROTOCOL_NEED_OUTPUT && result.written > 0 && rf_worker_is_busy(worker);
        if (result.is_turn_over && result.deadline_ns != 0) {
            block_until(worker, connection, result.deadline_ns);
            return consumed;
        }
        if (result.is_turn_over || has_done_enough) {
            end_turn(worker, connection);
            return consumed;
        }
    } while (status == RF_PROTOCOL_NEED_OUTPUT);
    connection->needed_input_size = (uint32_t)result.need;
    return consumed;
}

/* Feeds the buffered input. */
static void feed_held(struct rf_worker *worker, struct rf_connection *connection,
                      const struct rf_service_context *context)
{
    struct rf_buffer *input = connection->input;
    if (input == nullptr) {
        (void)feed(worker, connection, context, (const uint8_t *)"", 0);
        return;
    }
    size_t consumed =
        feed(worker, connection, context, input->data + input->begin, rf_buffer_used(input));
    if (connection->input == nullptr) { /* closing the connection has freed it */
        return;
    }
    input->begin += (uint32_t)consumed;
    if (rf_buffer_used(input) == 0) {
        rf_buffer_put(&worker->pool, input);
        connection->input = nullptr;
    }
}

/* Buffers input that the protocol cannot consume yet. This may pause receiving, or close the
 * connection for lack of memory. */
static void hold(struct rf_worker *worker, struct rf_connection *connection, const uint8_t *data,
                 size_t size)
{
    if (size == 0) {
        return;
    }
    /* Data that was in flight before the pause can still be large, and other connections need the
     * buffers. */
    const bool is_blocked = connection->phase == RF_CONNECTION_BLOCKED;
    const size_t critical_max =
        RF_INPUT_HELD_CRITICAL_MAX + (connection->tls != nullptr ? RF_TLS_RECORD_SIZE_MAX : 0);
    bool is_too_much = is_blocked && !connection->peer.client_state.is_writer &&
                       rf_buffer_pool_is_critical(&worker->pool) &&
                       rf_buffer_used(connection->input) + size > critical_max;
    if (is_too_much || !rf_buffer_append(&worker->pool, &connection->input, data, size)) {
        rf_connection_abort(worker, connection, &worker->counters.connections_closed_memory);
        return;
    }
    const size_t held_max = rf_worker_is_busy(worker) ? RF_ENGINE_BUFFER_SIZE : RF_INPUT_HELD_MAX;
    if (is_blocked && !connection->is_receive_paused &&
        (rf_buffer_used(connection->input) >= held_max || rf_buffer_pool_is_low(&worker->pool))) {
        connection->is_receive_paused = true;
        rf_engine_receive_pause(worker->engine, &connection->socket);
    }
}

/* Processes new data. Its first bytes complete any partial request; the rest is parsed in place. A
 * partial request at the end is buffered. */
static void take(struct rf_worker *worker, struct rf_connection *connection,
                 const struct rf_service_context *context, const uint8_t *data, size_t size)
{
    /* Ending the turn blocks the connection, so that all the data is buffered below. To answer only
     * the start of a pipeline would cost an extra send. */
    if (context->is_busy && size > RF_LIGHT_SIZE_MAX && !connection->protocol->wants_bulk &&
        !rf_buffer_pool_is_low(&worker->pool)) {
        end_turn(worker, connection);
    }
    while (size > 0 && connection->input != nullptr && connection->phase == RF_CONNECTION_SERVING) {
        size_t held = rf_buffer_used(connection->input);
        RF_ASSERT(connection->needed_input_size == 0 || connection->needed_input_size > held);
        size_t missing =
            connection->needed_input_size == 0 ? size : connection->needed_input_size - held;
        size_t part = MIN(missing, size);
        hold(worker, connection, data, part);
        data += part;
        size -= part;
        if (part == missing && connection->phase == RF_CONNECTION_SERVING) {
            feed_held(worker, connection, context);
        }
    }
    if (size > 0 && connection->phase == RF_CONNECTION_SERVING) {
        size_t consumed = feed(worker, connection, context, data, size);
        data += consumed;
        size -= consumed;
    }
    if (connection->phase <= RF_CONNECTION_BLOCKED) {
        hold(worker, connection, data, size);
    }
}

static void count_batch(struct rf_worker *worker)
{
    rf_counter_add(&worker->counters.batches, 1);
    worker->round_answered += worker->batch_answered;
    worker->batch_answered = 0;
}

void rf_connection_track_partial(const struct rf_worker *worker, struct rf_connection *connection)
{
    const bool has_partial = connection->input != nullptr ||
                             (connection->tls != nullptr && connection->tls->input != nullptr);
    if (!has_partial || connection->phase == RF_CONNECTION_BLOCKED) {
        connection->partial_since_ns = 0;
    } else if (connection->partial_since_ns == 0 || worker->batch_answered > 0) {
        connection->partial_since_ns = worker->now_ns;
    }
}

/* `principal` is zeroed. */
static void identify(const struct rf_worker *worker, const struct rf_connection *connection,
                     struct rf_principal *principal)
{
    if (worker->config.is_admin) {
        const struct ucred peer = rf_unix_peer(connection->socket.fd);
        *principal =
            (struct rf_principal){.is_admin = true, .uid = peer.uid, .pid = (uint32_t)peer.pid};
    }
    principal->address = connection->address;
    principal->is_tls = connection->tls != nullptr;
}

void rf_connections_reauthorize(struct rf_worker *worker)
{
    RF_LIST_EACH(connection, &worker->all, struct rf_connection, in_all) {
        if (connection->phase >= RF_CONNECTION_DRAINING || connection->protocol == nullptr ||
            connection->protocol->reauthorize == nullptr) {
            continue;
        }
        struct rf_service_context context = rf_worker_enter(worker);
        identify(worker, connection, &context.principal);
        if (connection->protocol->reauthorize(&connection->peer, &context)) {
            rf_alarm_set(&worker->alarms, &connection->alarm, worker->now_ns);
        }
        rf_reader_leave(&worker->reader);
    }
}

/* Processes new data, or the buffered input if `data` is NULL, in one epoch section. */
static void answer(struct rf_worker *worker, struct rf_connection *connection, const uint8_t *data,
                   size_t size)
{
    struct rf_service_context context = rf_worker_enter(worker);
    identify(worker, connection, &context.principal);
    if (data == nullptr) {
        feed_held(worker, connection, &context);
    } else {
        take(worker, connection, &context, data, size);
    }
    rf_reader_leave(&worker->reader);
    if (RF_UNLIKELY(worker->ring_waits.is_requested)) {
        worker->ring_waits.is_requested = false;
        rf_connection_set_ring_wait(worker, connection, true);
    }
    struct rf_client_state *client_state = &connection->peer.client_state;
    if (RF_UNLIKELY(client_state->has_new_lease) && connection->phase < RF_CONNECTION_DRAINING) {
        client_state->has_new_lease = false;
        rf_alarm_set(&worker->leases_ends, &connection->leases_end,
                     rf_writes_leases_end_ns(client_state));
    }
    rf_connection_track_partial(worker, connection);
    rf_connection_classify(worker, connection);
    count_batch(worker);
    rf_connection_drop_unfilled(worker, connection);
}

/* Rate-limited: the node retries indefinitely, and logs our reply itself. */
static void log_gossip(struct rf_worker *worker, const struct rf_connection *connection)
{
    if (!rf_log_admit(&worker->gossip_join_log, worker->now_ns, 1, RF_GOSSIP_LOG_PAUSE_S)) {
        return;
    }
    char text[RF_ADDRESS_TEXT_SIZE];
    const char *gossip = atomic_load_explicit(&worker->config.info->gossip, memory_order_acquire);
    rf_log(worker->config.log, RF_LOG_INFO,
           "join_at_client_address from=%s text=\"a node tried to join the cluster at the client "
           "address; if it does not find the gossip address by itself, give it %s\"",
           rf_address_format(&connection->address, text),
           gossip != nullptr ? gossip : "that of -bind");
}

/* Detects the protocol. The first bytes may arrive one at a time, so they are buffered. */
static void detect(struct rf_worker *worker, struct rf_connection *connection, const uint8_t *data,
                   size_t size)
{
    uint8_t first[RF_DETECT_SIZE_MAX];
    size_t held = rf_buffer_used(connection->input);
    size_t part = MIN(sizeof(first) - held, size);
    for (size_t i = 0; i < held; i++) {
        first[i] = connection->input->data[connection->input->begin + i];
    }
    for (size_t i = 0; i < part; i++) {
        first[held + i] = data[i];
    }
    if (!rf_detect(first, held + part, &connection->protocol)) {
        hold(worker, connection, data, size);
        return;
    }
    if (connection->protocol == nullptr) {
        rf_connection_abort(worker, connection, &worker->counters.connections_closed_unknown);
        return;
    }
    if (connection->protocol == &rf_gossip_protocol) {
        log_gossip(worker, connection);
    }
    connection->phase = RF_CONNECTION_SERVING;
    connection->socket.wants_bulk = connection->protocol->wants_bulk;
    /* `take` feeds any buffered bytes with one more. The protocol then says how many it needs. */
    connection->needed_input_size = (uint32_t)held + 1;
    rf_connection_start_timer(worker, connection, RF_TIMER_IDLE);
    answer(worker, connection, data, size);
}

void rf_connection_take_input(struct rf_worker *worker, struct rf_connection *connection,
                              const uint8_t *data, size_t size)
{
    if (connection->phase == RF_CONNECTION_DETECTING) {
        detect(worker, connection, data, size);
    } else if (connection->phase == RF_CONNECTION_SERVING) {
        answer(worker, connection, data, size);
    } else if (connection->phase == RF_CONNECTION_BLOCKED) {
        hold(worker, connection, data, size);
    } /* otherwise the connection is closing, and input is discarded */
}

void rf_connection_resume(struct rf_worker *worker, struct rf_connection *connection)
{
    if (connection->phase == RF_CONNECTION_SERVING) {
        answer(worker, connection, nullptr, 0);
    }
    if (connection->phase == RF_CONNECTION_SERVING && connection->is_receive_paused) {
        connection->is_receive_paused = false;
        rf_engine_receive_resume(worker->engine, &connection->socket);
    }
}
