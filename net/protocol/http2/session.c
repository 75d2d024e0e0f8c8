/* SPDX-License-Identifier: MIT */
#include "net/protocol/http2/session.h"

#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/encoding/bytes.h"

/* Our windows never block a client: each frame is consumed at once, and bodies have limits. */
constexpr int WINDOW_SIZE = 1 << 30;
constexpr int DEFLATE_TABLE_SIZE = 512; /* enough for the headers that replies repeat */
constexpr int WORK_PER_RESET = RF_HTTP2_TURN_SIZE / 16; /* resets shorten the turn */

static_assert(sizeof(struct rf_http2_stream) <= RF_RPC_WATCH_SIZE / 2,
              "a watch counts its stream, and as much again for its other parts");

/* ---- streams ---- */

bool rf_http2_open(struct rf_http2_session *session, int32_t id)
{
    struct rf_http2_stream *stream = calloc(1, sizeof(*stream));
    if (stream == nullptr ||
        nghttp2_session_set_stream_user_data(session->nghttp2, id, stream) != 0) {
        free(stream);
        return false;
    }
    stream->id = id;
    rf_rpc_init(&stream->call, session->client_state, session->context);
    stream->call.request.is_http2 = true;
    rf_list_append(&session->streams, &stream->link);
    rf_list_append(&session->active, &stream->in_active);
    return true;
}

void rf_http2_park(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    rf_list_remove(&session->active, &stream->in_active);
    session->parked_requests_size += rf_http2_request_size(stream);
    session->parked_until_ns = rf_earlier(session->parked_until_ns, stream->call.wake_ns);
}

void rf_http2_unpark_all(struct rf_http2_session *session)
{
    session->active = (struct rf_list){};
    RF_LIST_EACH(stream, &session->streams, struct rf_http2_stream, link) {
        rf_list_append(&session->active, &stream->in_active);
    }
    session->parked_requests_size = 0;
    session->parked_until_ns = UINT64_MAX;
}

static void stream_free(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    RF_ASSERT(session->unsent_size >= stream->unsent_size);
    session->unsent_size -= stream->unsent_size;
    if (session->next_in_pass == stream) {
        session->next_in_pass = RF_LIST_NEXT(stream, struct rf_http2_stream, in_active);
    }
    if (rf_list_has(&session->active, &stream->in_active)) {
        rf_list_remove(&session->active, &stream->in_active);
    } else {
        session->parked_requests_size -= rf_http2_request_size(stream);
    }
    rf_list_remove(&session->streams, &stream->link);
    rf_rpc_fini(&stream->call);
    free(stream);
}

static int on_stream_close(nghttp2_session *, int32_t id, uint32_t, void *user)
{
    struct rf_http2_stream *stream = rf_http2_find(user, id);
    if (stream != nullptr) {
        stream_free(user, stream);
    }
    return 0;
}

/* ---- errors ---- */

static void set_failed(struct rf_http2_session *session, uint32_t code)
{
    session->has_failed = true;
    rf_counter_add(code == NGHTTP2_INTERNAL_ERROR
                       ? &session->context->counters->connections_closed_memory
                       : &session->context->counters->connections_closed_malformed,
                   1);
}

size_t rf_http2_write_goaway(const struct rf_http2_session *session, uint32_t code,
                             const char *text, uint8_t *out, size_t out_size)
{
    const size_t size = 8 + strlen(text);
    if (RF_HTTP2_HEAD_SIZE + size > out_size) {
        return 0;
    }
    memset(out, 0, RF_HTTP2_HEAD_SIZE);
    rf_store_be32(out, (uint32_t)size << 8 | NGHTTP2_GOAWAY);
    uint8_t *payload = out + RF_HTTP2_HEAD_SIZE;
    rf_store_be32(payload, (uint32_t)nghttp2_session_get_last_proc_stream_id(session->nghttp2));
    rf_store_be32(payload + 4, code);
    memcpy(payload + 8, text, size - 8);
    return RF_HTTP2_HEAD_SIZE + size;
}

void rf_http2_fail(struct rf_http2_session *session, uint32_t code, const char *text)
{
    if (session->has_failed) {
        return;
    }
    set_failed(session, code);
    session->out += rf_http2_write_goaway(session, code, text, session->out,
                                          (size_t)(session->out_end - session->out));
}

int rf_http2_count_reset(struct rf_http2_session *session)
{
    const uint64_t now_ns = session->context->now_ns;
    const uint64_t each_ns = RF_S / RF_HTTP2_RESETS_PER_S;
    session->work += WORK_PER_RESET;
    session->resets_ns = MAX(session->resets_ns, now_ns) + each_ns;
    if (session->resets_ns - now_ns <= RF_HTTP2_RESETS_BURST * each_ns) {
        return 0;
    }
    rf_http2_fail(session, NGHTTP2_ENHANCE_YOUR_CALM, "too many streams were reset");
    return NGHTTP2_ERR_CALLBACK_FAILURE;
}

void rf_http2_reset(struct rf_http2_session *session, struct rf_http2_stream *stream, uint32_t code)
{
    rf_http2_flush(
        session, nghttp2_submit_rst_stream(session->nghttp2, NGHTTP2_FLAG_NONE, stream->id, code));
}

/* ---- output ---- */

static ssize_t on_send(nghttp2_session *, const uint8_t *frame, size_t size, int, void *user)
{
    struct rf_http2_session *session = user;
    if (!rf_http2_can_continue(session)) {
        return NGHTTP2_ERR_WOULDBLOCK;
    }
    RF_ASSERT(size <= RF_HTTP2_STEP_SPACE);
    session->out = mempcpy(session->out, frame, size);
    return (ssize_t)size;
}

/* Also sees the errors that libnghttp2 answers by itself. */
static int on_frame_send(nghttp2_session *, const nghttp2_frame *frame, void *user)
{
    if (frame->hd.type == NGHTTP2_GOAWAY && frame->goaway.error_code != NGHTTP2_NO_ERROR) {
        set_failed(user, frame->goaway.error_code);
    }
    return frame->hd.type == NGHTTP2_RST_STREAM ? rf_http2_count_reset(user) : 0;
}

void rf_http2_flush(struct rf_http2_session *session, ssize_t result)
{
    if (result >= 0 && !session->has_failed) {
        result = nghttp2_session_send(session->nghttp2);
    }
    if (result < 0) { /* the others are floods, such as too many CONTINUATION frames */
        const uint32_t code = result == NGHTTP2_ERR_BAD_CLIENT_MAGIC ? NGHTTP2_PROTOCOL_ERROR
                              : result == NGHTTP2_ERR_NOMEM          ? NGHTTP2_INTERNAL_ERROR
                                                                     : NGHTTP2_ENHANCE_YOUR_CALM;
        rf_http2_fail(session, code, nghttp2_strerror((int)result));
    }
}

/* ---- the session ---- */

static bool start(struct rf_http2_session *session, nghttp2_session_callbacks *callbacks,
                  nghttp2_option *option)
{
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, RF_HTTP2_STREAMS_MAX},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_SIZE},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1}, /* no dependency tree to keep */
    };
    nghttp2_session_callbacks_set_send_callback(callbacks, on_send);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_send);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    nghttp2_option_set_no_closed_streams(option, 1);
    nghttp2_option_set_max_deflate_dynamic_table_size(option, DEFLATE_TABLE_SIZE);
    nghttp2_option_set_no_http_messaging(option, 1); /* see block.h */
    /* At its own limit libnghttp2 keeps the connection and ignores new calls. rf_http2_count_reset
     * closes it instead. */
    nghttp2_option_set_stream_reset_rate_limit(option, UINT32_MAX, UINT32_MAX);
#ifdef RF_HAVE_NGHTTP2_GLITCH_LIMIT
    /* libnghttp2 counts frames that it ignores, in some versions also DATA in flight to a stream
     * that we have reset. Allow one maximum-size message per stream. */
    constexpr int GLITCHES_BURST =
        RF_HTTP2_STREAMS_MAX * (RF_GRPC_MESSAGE_SIZE_MAX / RF_HTTP2_PAYLOAD_SIZE_MAX);
    constexpr int GLITCHES_PER_S = 10000;
    nghttp2_option_set_glitch_rate_limit(option, GLITCHES_BURST, GLITCHES_PER_S);
#endif
    nghttp2_session *nghttp2;
    if (nghttp2_session_server_new2(&nghttp2, callbacks, session, option) != 0) {
        return false;
    }
    session->nghttp2 = nghttp2;
    return nghttp2_submit_settings(nghttp2, NGHTTP2_FLAG_NONE, settings, RF_COUNTOF(settings)) ==
               0 &&
           nghttp2_session_set_local_window_size(nghttp2, NGHTTP2_FLAG_NONE, 0, WINDOW_SIZE) == 0;
}

struct rf_http2_session *rf_http2_session_new(nghttp2_session_callbacks *callbacks)
{
    struct rf_http2_session *session = calloc(1, sizeof(*session));
    nghttp2_option *option = nullptr;
    if (session == nullptr || nghttp2_option_new(&option) != 0 ||
        !start(session, callbacks, option)) {
        rf_http2_session_free(session);
        session = nullptr;
    }
    nghttp2_option_del(option);
    return session;
}

void rf_http2_session_free(struct rf_http2_session *session)
{
    if (session == nullptr) {
        return;
    }
    nghttp2_session_del(session->nghttp2); /* does not call on_stream_close */
    while (session->streams.first != nullptr) {
        stream_free(session, RF_CONTAINER(session->streams.first, struct rf_http2_stream, link));
    }
    RF_ASSERT(session->unsent_size == 0);
    free(session);
}
