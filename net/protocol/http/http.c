/* SPDX-License-Identifier: MIT */
#include "net/protocol/http/http.h"

#include <stdio.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/encoding/digits.h"
#include "net/api/api.h"
#include "net/base/scan.h"
#include "net/rpc/access.h"

/* Output space that is enough for any step: the reply's head and part of its body. */
constexpr int STEP_SPACE = RF_RPC_FIELDS_SIZE_MAX + 256;
constexpr int CHUNK_FRAME_SIZE = 32; /* the framing of a chunk, plus the last chunk */
constexpr int WORK_PER_BYTE = 2;     /* parsing a byte costs more than writing one */

/* The state of a connection, from the first byte of a request to the last of its reply. */
struct exchange {
    struct rf_rpc call;
    struct rf_http_parser parser;
    bool has_sent_head;
    bool is_chunked; /* of the reply */
    bool is_last;
};

/* One call of feed. */
struct run {
    struct rf_peer *peer;
    const struct rf_service_context *context;
    const uint8_t *in, *in_end;
    char *out, *out_end;
    size_t answered;
    size_t work; /* of this turn */
    uint64_t deadline_ns;
};

/* YIELD ends the turn; HOLD also leaves the input to the connection until the call is woken. */
enum next { CONTINUE, YIELD, HOLD, WAIT, CLOSE };

static void end(struct rf_peer *peer)
{
    struct exchange *exchange = peer->state;
    if (exchange != nullptr) {
        rf_rpc_fini(&exchange->call);
        free(exchange);
        peer->state = nullptr;
    }
}

static void put(struct run *run, const char *text)
{
    run->out = mempcpy(run->out, text, strlen(text));
}

static void put_head(struct run *run, struct exchange *exchange)
{
    struct rf_rpc *call = &exchange->call;
    const bool is_http10 = exchange->parser.is_http10;
    const bool has_length = call->reply.is_complete;
    exchange->has_sent_head = true;
    exchange->is_chunked = !has_length && !is_http10 && call->request.method != RF_HTTP_HEAD;
    const bool can_reuse = has_length || (call->reply.has_parts && !is_http10);
    exchange->is_last = exchange->parser.wants_close || !call->request.is_complete || !can_reuse ||
                        run->context->is_stopping;
    put(run, "HTTP/1.1 ");
    run->out = rf_decimal(run->out, call->reply.status);
    put(run, " ");
    put(run, rf_status_reason(call->reply.status));
    struct rf_rpc_fields fields;
    rf_rpc_fields(call, &fields);
    for (size_t i = 0; i < fields.count; i++) {
        put(run, "\r\n");
        put(run, fields.list[i].name);
        put(run, ": ");
        put(run, fields.list[i].value);
    }
    if (exchange->is_chunked) {
        put(run, "\r\nTransfer-Encoding: chunked");
    }
    if (exchange->is_last || is_http10) {
        put(run, exchange->is_last ? "\r\nConnection: close" : "\r\nConnection: keep-alive");
    }
    if (call->reply.keep_alive_s != 0 && !exchange->is_last) {
        put(run, "\r\nKeep-Alive: timeout=");
        run->out = rf_decimal(run->out, call->reply.keep_alive_s);
    }
    put(run, "\r\n\r\n");
    rf_rpc_end_head(call);
}

static void put_body(struct run *run, struct exchange *exchange)
{
    struct rf_rpc *call = &exchange->call;
    RF_ASSERT(run->out_end - run->out > CHUNK_FRAME_SIZE);
    const size_t space = (size_t)(run->out_end - run->out) - CHUNK_FRAME_SIZE;
    const size_t size = rf_size_min(rf_rpc_unsent_size(call), space);
    if (size == 0) {
        rf_rpc_discard_unsent(call);
        return;
    }
    if (exchange->is_chunked) {
        run->out += snprintf(run->out, CHUNK_FRAME_SIZE, "%zx\r\n", size);
    }
    run->work += rf_rpc_take_unsent(call, run->out, size);
    run->out += size;
    if (exchange->is_chunked) {
        put(run, "\r\n");
    }
}

/* Runs between two requests. While the server stops, a request may still be in flight; its reply
 * has "Connection: close". */
static enum next begin(struct run *run)
{
    const struct rf_service_context *context = run->context;
    const struct rf_slice first = {run->in,
                                   run->in_end - run->in < 2 ? (size_t)(run->in_end - run->in) : 2};
    if (rf_scan_is(first, "\r\n")) { /* old clients send an extra CRLF after a body */
        run->in += first.size;
        run->work += first.size;
        return CONTINUE;
    }
    if (first.size == 0 || rf_scan_is(first, "\r")) {
        run->deadline_ns = context->is_stopping ? context->drain_end_ns : 0;
        return context->is_stopping && context->now_ns >= context->drain_end_ns ? CLOSE : WAIT;
    }
    struct exchange *exchange = calloc(1, sizeof(*exchange));
    if (exchange == nullptr) {
        rf_counter_add(&context->counters->connections_closed_memory, 1);
        return CLOSE;
    }
    rf_rpc_init(&exchange->call, &run->peer->client_state, context);
    run->peer->state = exchange;
    return CONTINUE;
}

static enum next read_request(struct run *run, struct exchange *exchange)
{
    struct rf_rpc *call = &exchange->call;
    const size_t body_size = rf_writer_size(&call->request.body);
    const size_t used =
        rf_http_parse(&exchange->parser, call, run->in, (size_t)(run->in_end - run->in));
    run->in += used;
    if (!call->reply.is_complete) { /* a body is charged when it is decoded */
        run->work += WORK_PER_BYTE * (used - (rf_writer_size(&call->request.body) - body_size));
    }
    if (exchange->parser.awaits_body) {
        rf_api_admit(call, run->context);
        if (exchange->parser.wants_continue && !call->reply.is_complete) {
            put(run, "HTTP/1.1 100 Continue\r\n\r\n");
        }
        exchange->parser.awaits_body = exchange->parser.wants_continue = false;
        return CONTINUE;
    }
    if (call->request.is_complete) {
        return CONTINUE;
    }
    const bool is_partial = used < RF_HTTP_STEP_SIZE; /* the connection buffers the rest */
    if (is_partial && run->in_end - run->in > RF_WRITER_CRITICAL_SIZE_MAX &&
        rf_buffer_pool_is_critical(run->context->pool)) {
        rf_rpc_fail_memory(call);
    }
    run->deadline_ns = rf_rpc_await_request(call, run->context);
    rf_counter_add(&run->context->counters->connections_closed_malformed, call->reply.is_complete);
    return call->reply.is_complete || !is_partial ? CONTINUE : WAIT;
}

static enum next write_reply(struct run *run, struct exchange *exchange)
{
    struct rf_rpc *call = &exchange->call;
    if (rf_rpc_is_due(call, run->context)) {
        run->work += rf_api_answer(call, run->context);
        if (call->is_deferred) {
            return YIELD;
        }
    }
    if (run->context->is_busy && call->reply.shared_size > RF_LIGHT_SIZE_MAX) {
        return YIELD;
    }
    if (call->reply.status != 0 && !exchange->has_sent_head) {
        put_head(run, exchange);
        run->answered++;
    }
    put_body(run, exchange);
    if (rf_rpc_unsent_size(call) > 0 || rf_rpc_is_due(call, run->context)) {
        return CONTINUE;
    }
    if (call->ring.is_waiting) {
        run->deadline_ns = call->wake_ns;
        return HOLD;
    }
    if (!call->reply.is_complete) { /* the connection buffers pipelined requests */
        const bool is_flooded = run->in_end - run->in > RF_RPC_HEAD_SIZE_MAX;
        run->deadline_ns = call->wake_ns;
        if (is_flooded && rf_rpc_awaits_body(call)) {
            return HOLD;
        }
        rf_counter_add(&run->context->counters->connections_closed_malformed, is_flooded);
        return is_flooded ? CLOSE : WAIT;
    }
    /* A client recognizes a broken reply by the lack of the last chunk (RFC 9112, section 8). */
    if (exchange->is_chunked && !call->reply.is_broken) {
        put(run, "0\r\n\r\n");
    }
    const bool is_last = exchange->is_last || call->reply.is_broken;
    end(run->peer);
    return is_last ? CLOSE : CONTINUE;
}

static enum rf_protocol_status feed(struct rf_peer *peer, const struct rf_service_context *context,
                                    const uint8_t *in, size_t in_size, uint8_t *out,
                                    size_t out_size, struct rf_protocol_result *ret_result)
{
    struct run run = {.peer = peer,
                      .context = context,
                      .in = in,
                      .in_end = in + in_size,
                      .out = (char *)out,
                      .out_end = (char *)out + out_size};
    const size_t turn_size = context->is_busy ? RF_LIGHT_WORK_SIZE : RF_RPC_TURN_SIZE;
    enum next next = CONTINUE;
    while (next == CONTINUE && run.out_end - run.out >= STEP_SPACE && run.work < turn_size) {
        struct exchange *exchange = peer->state;
        if (exchange == nullptr) {
            next = begin(&run);
        } else if (exchange->call.request.is_complete || exchange->call.reply.is_complete) {
            next = write_reply(&run, exchange);
        } else {
            next = read_request(&run, exchange);
        }
    }
    if (next == CONTINUE && run.work >= turn_size) {
        next = YIELD;
    }
    *ret_result = (struct rf_protocol_result){
        .consumed = (size_t)(run.in - in),
        .written = (size_t)(run.out - (char *)out),
        .answered = run.answered,
        .need = next < WAIT ? STEP_SPACE : 0,
        .deadline_ns = next == WAIT || next == HOLD ? run.deadline_ns : 0,
        .work = run.work,
        .is_turn_over = next == YIELD || next == HOLD,
    };
    return next < WAIT    ? RF_PROTOCOL_NEED_OUTPUT
           : next == WAIT ? RF_PROTOCOL_NEED_INPUT
                          : RF_PROTOCOL_CLOSE;
}

enum rf_protocol_status rf_http_notify(struct rf_peer *peer,
                                       const struct rf_service_context *context, uint8_t *, size_t,
                                       struct rf_protocol_result *ret_result)
{
    rf_rpcs_wake(&peer->client_state, context->watches);
    *ret_result = (struct rf_protocol_result){.deadline_ns = context->now_ns};
    return RF_PROTOCOL_NEED_INPUT;
}

static bool reauthorize(struct rf_peer *peer, const struct rf_service_context *context)
{
    struct exchange *exchange = peer->state;
    return exchange != nullptr && rf_rpc_reauthorize(&exchange->call, context);
}

const struct rf_protocol rf_http_protocol = {
    .feed = feed, .notify = rf_http_notify, .reauthorize = reauthorize, .end = end};
