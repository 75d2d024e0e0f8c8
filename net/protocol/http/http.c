/* SPDX-License-Identifier: MIT */
#include "net/protocol/http/http.h"

#include <stdio.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/api/api.h"
#include "net/base/scan.h"

enum {
    /* Free output with which any step can be taken: a head, and a part of the body. */
    STEP_ROOM = 2 * RF_RPC_FIELDS_SIZE_MAX,
    CHUNK_FRAME_SIZE = 32, /* around a chunk, and the last chunk behind it */
    WORK_PER_BYTE = 2,     /* of lines: parsing costs more than writing */
};

/* The state of a connection, from the first byte of a request to the last of its reply. */
struct exchange {
    struct rf_rpc call;
    struct rf_http_parser parser;
    bool has_sent_head;
    bool is_chunked; /* the reply is */
    bool is_last;
};

/* One call of feed. */
struct run {
    struct rf_peer *peer;
    const struct rf_service_context *context;
    const uint8_t *in, *in_end;
    char *out, *out_end;
    size_t answered;
    size_t work_size; /* of this turn */
    uint64_t deadline_ns;
};

enum next { GO_ON, WAIT, CLOSE };

static void end(struct rf_peer *peer)
{
    struct exchange *exchange = peer->state;
    if (exchange != NULL) {
        rf_rpc_fini(&exchange->call);
        free(exchange);
        peer->state = NULL;
    }
}

static void put(struct run *run, const char *text)
{
    run->out = mempcpy(run->out, text, strlen(text));
}

static void put_head(struct run *run, struct exchange *exchange)
{
    const struct rf_rpc *call = &exchange->call;
    const bool is_old = exchange->parser.is_old;
    exchange->has_sent_head = true;
    exchange->is_chunked = !call->reply.is_complete && !is_old;
    exchange->is_last = exchange->parser.wants_close || !call->request.is_complete ||
                        !call->reply.is_complete || run->context->is_stopping;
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
    if (exchange->is_last || is_old) {
        put(run, exchange->is_last ? "\r\nConnection: close" : "\r\nConnection: keep-alive");
    }
    put(run, "\r\n\r\n");
}

static void put_body(struct run *run, struct exchange *exchange)
{
    struct rf_writer *body = &exchange->call.reply.body;
    RF_ASSERT(run->out_end - run->out > CHUNK_FRAME_SIZE);
    const size_t room = (size_t)(run->out_end - run->out) - CHUNK_FRAME_SIZE;
    const size_t size = rf_writer_size(body) < room ? rf_writer_size(body) : room;
    if (size == 0 || exchange->call.request.method == RF_HTTP_HEAD) {
        rf_writer_clear(body);
        return;
    }
    if (exchange->is_chunked) {
        run->out += snprintf(run->out, CHUNK_FRAME_SIZE, "%zx\r\n", size);
    }
    run->out = mempcpy(run->out, rf_writer_data(body), size);
    rf_writer_consume(body, size);
    if (exchange->is_chunked) {
        put(run, "\r\n");
    }
}

/* Between two requests. When the server stops, a request may be on its way: its reply says goodbye.
 */
static enum next begin(struct run *run)
{
    const struct rf_service_context *context = run->context;
    const struct rf_slice first = {run->in,
                                   run->in_end - run->in < 2 ? (size_t)(run->in_end - run->in) : 2};
    if (rf_scan_is(first, "\r\n")) { /* old clients send it after a body; it begins no request */
        run->in += first.size;
        run->work_size += first.size;
        return GO_ON;
    }
    if (first.size == 0 || rf_scan_is(first, "\r")) {
        run->deadline_ns = context->is_stopping ? context->goodbye_ns : 0;
        return context->is_stopping && context->now_ns >= context->goodbye_ns ? CLOSE : WAIT;
    }
    struct exchange *exchange = calloc(1, sizeof(*exchange));
    if (exchange == NULL) {
        rf_counter_add(&context->counters->connections_closed_memory, 1);
        return CLOSE;
    }
    rf_rpc_init(&exchange->call, &run->peer->watcher, context);
    run->peer->state = exchange;
    return GO_ON;
}

static enum next read_request(struct run *run, struct exchange *exchange)
{
    struct rf_rpc *call = &exchange->call;
    const size_t body_size = rf_writer_size(&call->request.body);
    const size_t used =
        rf_http_parse(&exchange->parser, call, run->in, (size_t)(run->in_end - run->in));
    run->in += used;
    if (!call->reply
             .is_complete) { /* a refusal goes out at once; a body counts when it is decoded */
        run->work_size +=
            WORK_PER_BYTE * (used - (rf_writer_size(&call->request.body) - body_size));
    }
    if (exchange->parser.wants_continue) {
        exchange->parser.wants_continue = false;
        put(run, "HTTP/1.1 100 Continue\r\n\r\n");
    }
    if (call->request.is_complete) {
        return GO_ON;
    }
    const bool is_cut = used < RF_HTTP_STEP_SIZE; /* the connection keeps the rest of the input */
    if (is_cut && run->in_end - run->in > RF_WRITER_SHORT_SIZE_MAX &&
        rf_buffer_pool_is_short(run->context->pool)) {
        rf_rpc_fail_memory(call);
    }
    run->deadline_ns = rf_rpc_await_request(call, run->context);
    rf_counter_add(&run->context->counters->connections_closed_malformed, call->reply.is_complete);
    return call->reply.is_complete || !is_cut ? GO_ON : WAIT;
}

static enum next write_reply(struct run *run, struct exchange *exchange)
{
    struct rf_rpc *call = &exchange->call;
    if (rf_rpc_is_due(call, run->context)) {
        run->work_size += rf_api_answer(call, run->context);
    }
    if (call->reply.status != 0 && !exchange->has_sent_head) {
        put_head(run, exchange);
        run->answered++;
    }
    put_body(run, exchange);
    if (rf_writer_size(&call->reply.body) > 0 || rf_rpc_is_due(call, run->context)) {
        return GO_ON;
    }
    if (!call->reply.is_complete) { /* the connection keeps what comes meanwhile */
        const bool is_flooded = run->in_end - run->in > RF_RPC_HEAD_SIZE_MAX;
        rf_counter_add(&run->context->counters->connections_closed_malformed, is_flooded);
        run->deadline_ns = call->wake_ns;
        return is_flooded ? CLOSE : WAIT;
    }
    if (exchange->is_chunked) {
        put(run, "0\r\n\r\n");
    }
    const bool is_last = exchange->is_last;
    end(run->peer);
    return is_last ? CLOSE : GO_ON;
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
    enum next next = GO_ON;
    while (next == GO_ON && run.out_end - run.out >= STEP_ROOM &&
           run.work_size < RF_RPC_TURN_SIZE) {
        struct exchange *exchange = peer->state;
        if (exchange == NULL) {
            next = begin(&run);
        } else if (exchange->call.request.is_complete || exchange->call.reply.is_complete) {
            next = write_reply(&run, exchange);
        } else {
            next = read_request(&run, exchange);
        }
    }
    *ret_result = (struct rf_protocol_result){
        .consumed = (size_t)(run.in - in),
        .written = (size_t)(run.out - (char *)out),
        .answered = run.answered,
        .need = next == GO_ON ? STEP_ROOM : 0,
        .deadline_ns = next == WAIT ? run.deadline_ns : 0,
        .is_turn_over = next == GO_ON && run.work_size >= RF_RPC_TURN_SIZE,
    };
    return next == GO_ON ? RF_PROTOCOL_ROOM : next == WAIT ? RF_PROTOCOL_MORE : RF_PROTOCOL_CLOSE;
}

enum rf_protocol_status rf_http_tell(struct rf_peer *peer, const struct rf_service_context *context,
                                     uint8_t *out, size_t out_size,
                                     struct rf_protocol_result *ret_result)
{
    (void)out;
    (void)out_size;
    rf_rpcs_wake(&peer->watcher, context->watches);
    *ret_result = (struct rf_protocol_result){.deadline_ns = context->now_ns};
    return RF_PROTOCOL_MORE;
}

const struct rf_protocol rf_http_protocol = {.feed = feed, .tell = rf_http_tell, .end = end};
