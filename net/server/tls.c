/* SPDX-License-Identifier: MIT */
#include "net/server/tls.h"

#include <errno.h>
#include <stdlib.h>

#include "net/protocol/http/parser.h"
#include "net/server/input.h"
#include "net/server/lifecycle.h"
#include "net/transport/tcp.h"

constexpr int HANDSHAKES_ROUND_MAX = 2;
/* After those, rounds with events run none for this long. io_uring may deliver only a few
   events per round, so a lookup can be many rounds behind a burst. */
constexpr int EVENTS_FIRST_MS = 1;
/* Input that waits in the queue. A ClientHello has about 2 KiB with post-quantum keys. */
constexpr int HELLO_SIZE_MAX = RF_TLS_RECORD_SIZE_MAX + RF_ENGINE_BUFFER_SIZE;

static const struct rf_tls_context *context_of(const struct rf_worker *worker)
{
    return worker->security.current != nullptr ? worker->security.current->tls : nullptr;
}

static struct rf_connection *connection_of(struct rf_handshake *handshake)
{
    return RF_CONTAINER(handshake, struct rf_connection_tls, handshake)->connection;
}

bool rf_connection_begins_tls(const struct rf_worker *worker,
                              const struct rf_connection *connection, const uint8_t *data)
{
    return connection->phase == RF_CONNECTION_DETECTING && connection->input == nullptr &&
           data[0] == RF_TLS_HANDSHAKE && context_of(worker) != nullptr;
}

static void run_out_of_memory(struct rf_worker *worker, struct rf_connection *connection)
{
    rf_connection_abort(worker, connection, &worker->counters.connections_closed_memory);
}

static void log_failure(struct rf_worker *worker, const struct rf_connection *connection,
                        const char *reason)
{
    if (rf_log_admit(&worker->failed_handshake_log, worker->now_ns, 1, RF_LOG_PAUSE_S)) {
        char text[RF_ADDRESS_TEXT_SIZE];
        rf_log(worker->config.log, RF_LOG_WARN, "tls_handshake_failed from=%s error=\"%s\"",
               rf_address_format(&connection->address, text), reason);
    }
}

static void report(struct rf_worker *worker, struct rf_connection *connection,
                   struct rf_counter *outcome, const char *reason)
{
    rf_connection_end_handshake(worker, connection, outcome);
    log_failure(worker, connection, reason);
}

/* Sends the alert, and closes. Replies can no longer be encrypted. */
static void fail(struct rf_worker *worker, struct rf_connection *connection, int code)
{
    if (code == -ENOMEM) {
        run_out_of_memory(worker, connection);
        return;
    }
    connection->tls->can_write = false;
    rf_buffer_put(&worker->pool, connection->filling);
    connection->filling = nullptr;
    rf_connection_begin_draining(worker, connection);
}

static void continue_handshake(struct rf_worker *worker, struct rf_connection *connection)
{
    struct rf_error err;
    const int code = rf_tls_handshake(&connection->tls->session, &err);
    if (code < 0 && code != RF_EMORE) {
        report(worker, connection, &worker->counters.handshakes_failed, err.text);
        fail(worker, connection, code);
        return;
    }
    if (code == 0) {
        rf_connection_end_handshake(worker, connection, &worker->counters.handshakes_completed);
        connection->tls->can_write = true;
        /* We send no session ticket that would carry the ACK, and a client with Nagle's algorithm
           holds back its first request until it has one. */
        if (connection->tls->session.records.size == 0) {
            rf_tcp_ack_now(connection->socket.fd);
        }
    }
    if (worker->is_stopping) {
        rf_connection_await_first_bytes(worker, connection, worker->now_ns);
    }
}

/* The protocol gets at most one receive buffer at a time, as it does without TLS. */
static void decrypt(struct rf_worker *worker, struct rf_connection *connection)
{
    uint8_t plaintext[RF_ENGINE_BUFFER_SIZE];
    int code;
    do {
        size_t size;
        code = rf_tls_read(&connection->tls->session, plaintext, sizeof(plaintext), &size);
        if (code == RF_EMALFORMED || code == -ENOMEM) {
            rf_counter_add(&worker->counters.connections_closed_malformed, code == RF_EMALFORMED);
            fail(worker, connection, code);
        } else if (size > 0) {
            connection->tls->overhead_size -= (uint32_t)size;
            rf_connection_take_input(worker, connection, plaintext, size);
        }
    } while (code == 0 && connection->phase < RF_CONNECTION_DRAINING);
    if (code == -ESHUTDOWN) {
        rf_connection_take_end(worker, connection);
    }
}

/* Processes the complete records of `input`. Returns the bytes consumed. */
static size_t take(struct rf_worker *worker, struct rf_connection *connection,
                   struct rf_slice input)
{
    struct rf_connection_tls *tls = connection->tls;
    const size_t size = rf_tls_records_size(input);
    tls->session.records = rf_slice(input.data, size);
    if (size > 0 && !tls->can_write) {
        continue_handshake(worker, connection);
    }
    if (tls->can_write) {
        decrypt(worker, connection);
    }
    tls->session.records = (struct rf_slice){};
    return size;
}

static void take_held(struct rf_worker *worker, struct rf_connection *connection)
{
    struct rf_buffer *input = connection->tls->input;
    const size_t consumed =
        take(worker, connection, rf_slice(input->data + input->begin, rf_buffer_used(input)));
    if (connection->tls->input == nullptr) { /* closing the connection has freed it */
        return;
    }
    input->begin += (uint32_t)consumed;
    if (rf_buffer_used(input) == 0) {
        rf_buffer_put(&worker->pool, input);
        connection->tls->input = nullptr;
    }
}

/* Returns whether it holds the data. */
static bool hold(struct rf_worker *worker, struct rf_connection *connection, struct rf_slice data)
{
    if (data.size == 0 || connection->phase >= RF_CONNECTION_DRAINING) {
        return false;
    }
    if (!rf_buffer_append(&worker->pool, &connection->tls->input, data.data, data.size)) {
        run_out_of_memory(worker, connection);
        return false;
    }
    return true;
}

static void take_hello(struct rf_worker *worker, struct rf_connection *connection,
                       struct rf_slice data)
{
    struct rf_connection_tls *tls = connection->tls;
    if (rf_buffer_used(tls->input) + data.size > HELLO_SIZE_MAX) {
        report(worker, connection, &worker->counters.handshakes_failed,
               "the ClientHello is too large");
        rf_connection_abort(worker, connection, nullptr);
    } else if (hold(worker, connection, data) &&
               rf_tls_records_size(rf_slice(tls->input->data + tls->input->begin,
                                            rf_buffer_used(tls->input))) > 0) {
        rf_handshakes_enqueue(&worker->handshakes, &tls->handshake);
    }
}

static bool set_up(struct rf_worker *worker, struct rf_connection *connection)
{
    struct rf_connection_tls *tls = calloc(1, sizeof(*tls));
    if (tls == nullptr) {
        run_out_of_memory(worker, connection);
        return false;
    }
    tls->session.pool = &worker->pool;
    tls->connection = connection;
    connection->tls = tls;
    rf_handshakes_add(&worker->handshakes, &tls->handshake,
                      rf_prefixes_find(&worker->prefixes, &connection->address), worker->now_ns);
    if (worker->is_stopping) {
        rf_connection_await_first_bytes(worker, connection, worker->now_ns);
    }
    return true;
}

void rf_connection_take_records(struct rf_worker *worker, struct rf_connection *connection,
                                const uint8_t *data, size_t size)
{
    if (connection->phase >= RF_CONNECTION_DRAINING || connection->is_peer_done ||
        (connection->tls == nullptr && !set_up(worker, connection))) {
        return;
    }
    struct rf_connection_tls *tls = connection->tls;
    const struct rf_slice input = rf_slice(data, size);
    if (connection->phase != RF_CONNECTION_BLOCKED) {
        tls->overhead_size = (uint32_t)rf_buffer_used(tls->input);
    }
    tls->overhead_size += (uint32_t)size;
    if (!tls->can_write && rf_tls_awaits_hello(&tls->session)) {
        take_hello(worker, connection, input);
    } else if (tls->input == nullptr) {
        (void)hold(worker, connection, rf_slice_after(input, take(worker, connection, input)));
    } else if (hold(worker, connection, input)) {
        take_held(worker, connection);
    }
    rf_connection_track_partial(worker, connection);
}

static void answer_hello(struct rf_worker *worker, struct rf_connection *connection)
{
    struct rf_tls_session *session = &connection->tls->session;
    if (session->ssl == nullptr &&
        context_of(worker) == nullptr) { /* a reload has turned TLS off */
        rf_connection_abort(worker, connection, nullptr);
    } else if (session->ssl == nullptr && !rf_tls_begin(session, context_of(worker))) {
        run_out_of_memory(worker, connection);
    } else {
        take_held(worker, connection);
        rf_connection_track_partial(worker, connection);
        rf_connection_mark_dirty(worker, connection);
    }
}

void rf_connections_run_handshakes(struct rf_worker *worker, bool has_events)
{
    struct rf_handshakes *handshakes = &worker->handshakes;
    if (rf_handshakes_deadline_ns(handshakes) > worker->now_ns ||
        (has_events && worker->now_ns < worker->handshakes_at_ns)) {
        return;
    }
    struct rf_handshake *ended;
    for (int i = 0; i < HANDSHAKES_ROUND_MAX; i++) {
        struct rf_handshake *next = rf_handshakes_next(handshakes, worker->now_ns, &ended);
        if (ended != nullptr) {
            rf_counter_add(&worker->counters.handshakes_dropped, 1);
            log_failure(worker, connection_of(ended),
                        "too many handshakes are unfinished, and this address has the most");
            rf_connection_abort(worker, connection_of(ended), nullptr);
        }
        if (next != nullptr) {
            answer_hello(worker, connection_of(next));
        }
    }
    while ((ended = rf_handshakes_expired(handshakes, worker->now_ns)) != nullptr) {
        report(worker, connection_of(ended), &worker->counters.handshakes_timed_out,
               ended->is_queued ? "timed out in the queue: too many clients are connecting"
                                : "timed out waiting for the client");
        rf_connection_abort(worker, connection_of(ended), nullptr);
    }
    worker->handshakes_at_ns = rf_clock_ns() + EVENTS_FIRST_MS * RF_MS;
}
