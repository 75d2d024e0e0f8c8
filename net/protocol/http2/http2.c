/* SPDX-License-Identifier: MIT */
#include "net/protocol/http2/http2.h"

#include "core/base/clock.h"
#include "net/protocol/http/http.h"
#include "net/protocol/http2/receive.h"
#include "net/protocol/http2/send.h"
#include "net/rpc/access.h"
#include "net/rpc/wait.h"
#include "net/service/lookup.h"

constexpr int REQUESTS_SIZE_MAX = 2 * RF_GRPC_MESSAGE_SIZE_MAX; /* buffered per connection */
constexpr int STREAMS_CRITICAL_MAX = 8; /* open per connection while the pool is critical */
/* from the start; clients of the Go registry time out after 5 s */
constexpr int JOIN_WAIT_MS = 2000;
constexpr int JOIN_POLL_MS = 20;
constexpr int WORK_PER_STREAM = 8; /* that a pass visits */

/* One pass over the streams that stay open. */
struct pass {
    size_t count;
    size_t requests_size;
    uint64_t deadline_ns; /* 0: another pass is needed at once */
};

/* Resets a stream whose client has timed out. Returns the stream's next deadline. */
static uint64_t expire(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    const struct rf_service_context *context = session->context;
    struct rf_rpc *call = &stream->call;
    /* Also without unsent bytes: libnghttp2 ends no reply while its window is 0. */
    if (call->reply.is_complete || stream->unsent_size > 0) {
        nghttp2_session *nghttp2 = session->nghttp2;
        const bool is_sent = nghttp2_session_get_stream_local_close(nghttp2, stream->id) == 1;
        /* If its own window is open, it is only waiting for other streams. */
        const bool is_queued =
            !is_sent && session->progress_ns > stream->progress_ns &&
            nghttp2_session_get_stream_remote_window_size(nghttp2, stream->id) > 0;
        const uint64_t end_ns =
            (is_queued ? session->progress_ns : stream->progress_ns) + context->timeout_ns;
        if (context->now_ns < end_ns) {
            return end_ns;
        }
        rf_http2_reset(session, stream, is_sent ? NGHTTP2_NO_ERROR : NGHTTP2_CANCEL);
        return UINT64_MAX;
    }
    if (!call->request.is_complete && call->reply.status == 0) {
        /* The format of the error depends on headers that may not have arrived yet. */
        return session->block_stream_id == stream->id ? UINT64_MAX
                                                      : rf_rpc_await_request(call, context);
    }
    return call->wake_ns > context->now_ns ? call->wake_ns
                                           : UINT64_MAX; /* other replies go first */
}

static void limit(struct rf_http2_session *session, struct rf_http2_stream *stream,
                  struct pass *pass)
{
    const size_t size = rf_http2_request_size(stream);
    /* No watch starts while buffers are low. A write holds none once it has begun, and cannot be
     * recognized before. */
    const bool is_over_limit = stream->call.watch == nullptr && !session->client_state->is_writer &&
                               ++pass->count > STREAMS_CRITICAL_MAX &&
                               rf_buffer_pool_is_critical(session->context->pool);
    if (is_over_limit || pass->requests_size + size > REQUESTS_SIZE_MAX) {
        stream->call.reply.code = RF_CODE_RESOURCE_EXHAUSTED;
        rf_http2_reset(session, stream,
                       stream->is_submitted ? NGHTTP2_ENHANCE_YOUR_CALM : NGHTTP2_REFUSED_STREAM);
        return;
    }
    pass->requests_size += size;
    if (rf_rpc_is_idle(&stream->call, session->context)) {
        rf_http2_park(session, stream);
    } else {
        pass->deadline_ns = rf_earlier(pass->deadline_ns, expire(session, stream));
    }
}

/* Serves the active streams, oldest first, and enforces the limits. Returns the next deadline, or 0
 * if another pass is needed. */
static uint64_t serve_streams(struct rf_http2_session *session)
{
    struct pass pass = {.requests_size = session->parked_requests_size, .deadline_ns = UINT64_MAX};
    session->next_in_pass = RF_LIST_FIRST(&session->active, struct rf_http2_stream, in_active);
    while (session->next_in_pass != nullptr && rf_http2_can_continue(session)) {
        struct rf_http2_stream *stream = session->next_in_pass;
        session->next_in_pass = RF_LIST_NEXT(stream, struct rf_http2_stream, in_active);
        session->other_work += WORK_PER_STREAM;
        const size_t unsent_size = session->unsent_size;
        if (rf_http2_serve(session, stream) && rf_http2_can_continue(session)) {
            limit(session, stream, &pass);
        }
        if (session->unsent_size < unsent_size) { /* an older call may have waited for that */
            pass.deadline_ns = 0;
        }
    }
    return rf_earlier(pass.deadline_ns, session->parked_until_ns);
}

/* Graceful shutdown (RFC 9113, 6.8). The first GOAWAY refuses no stream, because some clients do
 * not retry refused ones. The second names the last stream. Returns the next deadline. */
static uint64_t send_goaways(struct rf_http2_session *session)
{
    const struct rf_service_context *context = session->context;
    nghttp2_session *nghttp2 = session->nghttp2;
    if (session->goaways_count == 0 && rf_http2_can_continue(session)) {
        rf_http2_flush(session, nghttp2_submit_shutdown_notice(nghttp2));
        session->goaways_count++;
    }
    if (session->goaways_count == 1 && context->now_ns >= context->drain_end_ns &&
        rf_http2_can_continue(session)) {
        const int32_t last_id = nghttp2_session_get_last_proc_stream_id(nghttp2);
        rf_http2_flush(session, nghttp2_submit_goaway(nghttp2, NGHTTP2_FLAG_NONE, last_id,
                                                      NGHTTP2_NO_ERROR, nullptr, 0));
        session->goaways_count++;
    }
    return session->goaways_count == 1 ? context->drain_end_ns : UINT64_MAX;
}

/* A client that stalls within a frame or header block holds memory and blocks all its streams. One
 * without SETTINGS has not begun HTTP/2. Returns the deadline for the rest. */
static uint64_t await_partial_frame(struct rf_http2_session *session)
{
    const struct rf_service_context *context = session->context;
    if (session->partial_since_ns == 0) {
        session->partial_since_ns = context->now_ns;
    }
    const uint64_t end_ns = session->partial_since_ns + context->timeout_ns;
    if (context->now_ns >= end_ns) {
        rf_http2_fail(session, NGHTTP2_ENHANCE_YOUR_CALM,
                      session->has_settings ? "timed out in a frame or header block"
                                            : "timed out waiting for SETTINGS");
    }
    return end_ns;
}

/* Processes frames and answers their calls, until the output is full or the turn is over. Returns a
 * deadline. */
static uint64_t take_frames(struct rf_http2_session *session, const uint8_t *in, size_t in_size,
                            struct rf_protocol_result *result)
{
    while (rf_http2_can_continue(session) && !rf_http2_is_turn_over(session)) {
        const size_t left = in_size - result->consumed;
        result->need = rf_http2_need(session, in + result->consumed, left);
        if (result->need > left) {
            const bool is_partial =
                left > 0 || session->block_stream_id != 0 || !session->has_settings;
            return is_partial ? await_partial_frame(session) : UINT64_MAX;
        }
        if (session->context->is_busy && result->need > RF_LIGHT_SIZE_MAX) {
            session->has_yielded = true;
            break;
        }
        struct rf_http2_stream *stream =
            rf_http2_receive(session, in + result->consumed, result->need);
        result->consumed += result->need;
        if (session->block_stream_id == 0) {
            session->partial_since_ns = 0;
        }
        if (stream != nullptr) {
            (void)rf_http2_serve(session, stream);
        }
    }
    return UINT64_MAX;
}

static enum rf_protocol_status serve_session(struct rf_http2_session *session, const uint8_t *in,
                                             size_t in_size, struct rf_protocol_result *result)
{
    if (session->context->now_ns >= session->parked_until_ns || session->context->is_stopping) {
        rf_http2_unpark_all(session);
    }
    /* A backlog of DATA would fill the output, and keep resets, PINGs and our GOAWAY waiting. */
    session->is_data_paused = session->unsent_size > 0;
    rf_http2_flush(session, 0); /* our SETTINGS, or what did not fit before */
    /* Before streams end, so that their clients start the next ones elsewhere. */
    const uint64_t drain_end_ns =
        session->context->is_stopping ? send_goaways(session) : UINT64_MAX;
    const uint64_t rest_ns = take_frames(session, in, in_size, result);
    const bool has_read_enough = rf_http2_is_turn_over(session);
    session->is_data_paused = false;
    rf_http2_flush(session, 0);
    session->other_work += session->work;
    session->work = 0; /* new calls must not starve the streams that wait */
    uint64_t deadline_ns;
    do {
        deadline_ns = serve_streams(session);
    } while (deadline_ns == 0);
    /* libnghttp2 stops reading when no stream is left after a final GOAWAY of either side. */
    if (rf_http2_can_continue(session) && !nghttp2_session_want_read(session->nghttp2)) {
        if (session->goaways_count < 2) {
            rf_http2_flush(session,
                           nghttp2_session_terminate_session(session->nghttp2, NGHTTP2_NO_ERROR));
        }
        return RF_PROTOCOL_CLOSE;
    }
    if (session->has_failed) {
        return RF_PROTOCOL_CLOSE;
    }
    result->is_turn_over = has_read_enough || rf_http2_is_turn_over(session);
    if (result->is_turn_over || !rf_http2_has_space(session)) {
        result->need = RF_HTTP2_STEP_SPACE;
        return RF_PROTOCOL_NEED_OUTPUT;
    }
    deadline_ns = rf_earlier(deadline_ns, rf_earlier(drain_end_ns, rest_ns));
    result->deadline_ns = deadline_ns == UINT64_MAX ? 0 : deadline_ns;
    return RF_PROTOCOL_NEED_INPUT;
}

/* A gRPC client uses a connection as soon as it has our SETTINGS, and does not retry UNAVAILABLE.
 * So the SETTINGS are delayed until the join, which keeps the client on other registries. Its input
 * is buffered meanwhile, as long as it is small. */
static bool waits_for_join(const struct rf_service_context *context, size_t in_size)
{
    return rf_service_is_starting(context, JOIN_WAIT_MS * RF_MS) &&
           in_size < RF_HTTP2_PAYLOAD_SIZE_MAX;
}

/* NULL: out of memory. */
static struct rf_http2_session *begin(void)
{
    nghttp2_session_callbacks *callbacks;
    if (nghttp2_session_callbacks_new(&callbacks) != 0) {
        return nullptr;
    }
    rf_http2_set_receive_callbacks(callbacks);
    rf_http2_set_send_callbacks(callbacks);
    struct rf_http2_session *session = rf_http2_session_new(callbacks);
    nghttp2_session_callbacks_del(callbacks);
    return session;
}

static enum rf_protocol_status feed(struct rf_peer *peer, const struct rf_service_context *context,
                                    const uint8_t *in, size_t in_size, uint8_t *out,
                                    size_t out_size, struct rf_protocol_result *ret_result)
{
    if (peer->state == nullptr && waits_for_join(context, in_size)) {
        *ret_result =
            (struct rf_protocol_result){.deadline_ns = context->now_ns + JOIN_POLL_MS * RF_MS};
        return RF_PROTOCOL_NEED_INPUT;
    }
    *ret_result = (struct rf_protocol_result){.need = RF_HTTP2_STEP_SPACE};
    if (out_size < RF_HTTP2_STEP_SPACE) {
        return RF_PROTOCOL_NEED_OUTPUT;
    }
    if (peer->state == nullptr && (peer->state = begin()) == nullptr) {
        rf_counter_add(&context->counters->connections_closed_memory, 1);
        return RF_PROTOCOL_CLOSE;
    }
    struct rf_http2_session *session = peer->state;
    session->context = context;
    session->client_state = &peer->client_state;
    session->out = out;
    session->out_end = out + out_size;
    session->answered = session->work = session->other_work = 0;
    session->has_yielded = false;
    const enum rf_protocol_status status = serve_session(session, in, in_size, ret_result);
    ret_result->written = (size_t)(session->out - out);
    ret_result->answered = session->answered;
    ret_result->work = session->work + session->other_work;
    return status;
}

static enum rf_protocol_status notify(struct rf_peer *peer,
                                      const struct rf_service_context *context, uint8_t *out,
                                      size_t out_size, struct rf_protocol_result *ret_result)
{
    struct rf_http2_session *session = peer->state;
    session->parked_until_ns = 0;
    return rf_http_notify(peer, context, out, out_size, ret_result);
}

static bool reauthorize(struct rf_peer *peer, const struct rf_service_context *context)
{
    struct rf_http2_session *session = peer->state;
    bool is_due = false;
    if (session != nullptr) {
        session->parked_until_ns = 0;
        RF_LIST_EACH(stream, &session->streams, struct rf_http2_stream, link) {
            is_due |= rf_rpc_reauthorize(&stream->call, context);
        }
    }
    return is_due;
}

static size_t write_close_notice(struct rf_peer *peer, uint8_t *out)
{
    return rf_http2_write_goaway(peer->state, NGHTTP2_NO_ERROR, "no lease was renewed", out,
                                 RF_CLOSE_NOTICE_SIZE_MAX);
}

static void end(struct rf_peer *peer)
{
    rf_http2_session_free(peer->state);
    peer->state = nullptr;
}

const struct rf_protocol rf_http2_protocol = {.feed = feed,
                                              .notify = notify,
                                              .reauthorize = reauthorize,
                                              .write_close_notice = write_close_notice,
                                              .end = end,
                                              .has_no_idle_timeout = true};
