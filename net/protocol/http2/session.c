/* SPDX-License-Identifier: MIT */
#include "net/protocol/http2/session.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "net/api/scan.h"

enum { FIELD_OVERHEAD = 32 }; /* RFC 9113, 6.5.2 */

static void stream_free(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    rf_list_remove(&session->streams, &stream->link);
    rf_rpc_fini(&stream->call);
    free(stream);
}

/* ---- requests ---- */

static int on_begin_headers(nghttp2_session *frames, const nghttp2_frame *frame, void *user)
{
    struct rf_http2_session *session = user;
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0;
    }
    struct rf_http2_stream *stream = calloc(1, sizeof(*stream));
    if (stream == NULL) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE; /* resets the stream */
    }
    stream->id = frame->hd.stream_id;
    rf_rpc_init(&stream->call, session->watcher, session->context);
    rf_list_append(&session->streams, &stream->link);
    return nghttp2_session_set_stream_user_data(frames, stream->id, stream);
}

static int on_header(nghttp2_session *frames, const nghttp2_frame *frame, const uint8_t *name_data,
                     size_t name_size, const uint8_t *value_data, size_t value_size, uint8_t flags,
                     void *user)
{
    (void)flags;
    (void)user;
    struct rf_http2_stream *stream =
        nghttp2_session_get_stream_user_data(frames, frame->hd.stream_id);
    const struct rf_wire_bytes name = {name_data, name_size};
    const struct rf_wire_bytes value = {value_data, value_size};
    if (stream == NULL) {
        return 0;
    }
    stream->head_size += name_size + value_size + FIELD_OVERHEAD;
    if (stream->head_size >
        4 * RF_RPC_HEAD_SIZE_MAX) { /* one byte can stand for 4 KiB of HPACK's table */
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    if (stream->has_head) { /* trailers mean nothing to us */
        return 0;
    }
    if (rf_scan_is(name, ":method")) {
        rf_rpc_set_method(&stream->call, value);
    } else if (rf_scan_is(name, ":path")) {
        rf_rpc_set_target(&stream->call, value);
    } else {
        rf_rpc_add_header(&stream->call, name, value);
    }
    return 0;
}

static int on_data(nghttp2_session *frames, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t size, void *user)
{
    (void)flags;
    (void)user;
    struct rf_http2_stream *stream = nghttp2_session_get_stream_user_data(frames, id);
    if (stream != NULL) {
        rf_rpc_add_body(&stream->call, data, size);
    }
    return 0;
}

static int on_frame(nghttp2_session *frames, const nghttp2_frame *frame, void *user)
{
    (void)user;
    struct rf_http2_stream *stream =
        nghttp2_session_get_stream_user_data(frames, frame->hd.stream_id);
    if (stream == NULL || (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA)) {
        return 0;
    }
    stream->has_head = true;
    if (stream->head_size > RF_RPC_HEAD_SIZE_MAX) {
        rf_rpc_refuse_head(&stream->call, 431);
    }
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
        rf_rpc_end_request(&stream->call);
    }
    return 0;
}

static int on_close(nghttp2_session *frames, int32_t id, uint32_t error, void *user)
{
    (void)error;
    struct rf_http2_stream *stream = nghttp2_session_get_stream_user_data(frames, id);
    if (stream != NULL) {
        stream_free(user, stream);
    }
    return 0;
}

/* ---- replies ---- */

struct headers {
    nghttp2_nv list[RF_RPC_FIELDS_MAX + 3];
    size_t count;
    char status[RF_DECIMAL_SIZE];
    char grpc_status[RF_DECIMAL_SIZE];
};

/* libnghttp2 copies both, and makes the name lower case. */
static void add_header(struct headers *headers, const char *name, const void *value, size_t size)
{
    headers->list[headers->count++] = (nghttp2_nv){.name = (uint8_t *)name,
                                                   .namelen = strlen(name),
                                                   .value = (uint8_t *)value,
                                                   .valuelen = size};
}

static void add_grpc_status(struct headers *headers, const struct rf_rpc_reply *reply)
{
    (void)rf_decimal(headers->grpc_status, reply->grpc_code);
    add_header(headers, "grpc-status", headers->grpc_status, strlen(headers->grpc_status));
    if (rf_writer_size(&reply->grpc_message) > 0) {
        add_header(headers, "grpc-message", rf_writer_data(&reply->grpc_message),
                   rf_writer_size(&reply->grpc_message));
    }
}

static ssize_t read_body(nghttp2_session *frames, int32_t id, uint8_t *out, size_t room,
                         uint32_t *flags, nghttp2_data_source *source, void *user)
{
    const struct rf_http2_session *session = user;
    struct rf_http2_stream *stream = source->ptr;
    struct rf_rpc_reply *reply = &stream->call.reply;
    const size_t size = rf_writer_size(&reply->body) < room ? rf_writer_size(&reply->body) : room;
    memcpy(out, rf_writer_data(&reply->body), size);
    rf_writer_consume(&reply->body, size);
    stream->moved_ns = session->context->now_ns;
    if (!reply->is_whole || rf_writer_size(&reply->body) > 0) {
        stream->is_deferred = size == 0;
        return size == 0 ? NGHTTP2_ERR_DEFERRED : (ssize_t)size;
    }
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (rf_rpc_is_grpc(&stream->call)) {
        struct headers trailers;
        trailers.count = 0;
        add_grpc_status(&trailers, reply);
        *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
        if (nghttp2_submit_trailer(frames, id, trailers.list, trailers.count) != 0) {
            return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
        }
    }
    return (ssize_t)size;
}

static int submit_head(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    struct rf_rpc *call = &stream->call;
    struct rf_rpc_fields fields;
    struct headers headers;
    headers.count = 0;
    (void)rf_decimal(headers.status, call->reply.status);
    add_header(&headers, ":status", headers.status, strlen(headers.status));
    rf_rpc_fields(call, &fields);
    for (size_t i = 0; i < fields.count; i++) {
        add_header(&headers, fields.list[i].name, fields.list[i].value,
                   strlen(fields.list[i].value));
    }
    if (call->request.method == RF_METHOD_HEAD) {
        rf_writer_clear(&call->reply.body);
    }
    const bool has_body = !call->reply.is_whole || rf_writer_size(&call->reply.body) > 0;
    if (!has_body && rf_rpc_is_grpc(call)) {
        add_grpc_status(&headers, &call->reply);
    }
    const nghttp2_data_provider body = {.source.ptr = stream, .read_callback = read_body};
    return nghttp2_submit_response(session->frames, stream->id, headers.list, headers.count,
                                   has_body ? &body : NULL);
}

int rf_http2_submit(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    RF_ASSERT(rf_http2_has_news(stream));
    stream->moved_ns = session->context->now_ns;
    stream->is_deferred = false;
    if (stream->is_submitted) {
        return nghttp2_session_resume_data(session->frames, stream->id);
    }
    stream->is_submitted = true;
    return submit_head(session, stream);
}

/* ---- the session ---- */

static bool open_frames(struct rf_http2_session *session, nghttp2_session_callbacks *callbacks,
                        nghttp2_option *option)
{
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, RF_HTTP2_STREAMS_MAX},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1}, /* no tree of streams to keep */
    };
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    nghttp2_option_set_no_closed_streams(option, 1);
    nghttp2_option_set_stream_reset_rate_limit(option, RF_HTTP2_RESETS_BURST,
                                               RF_HTTP2_RESETS_PER_S);
    nghttp2_session *frames;
    if (nghttp2_session_server_new2(&frames, callbacks, session, option) != 0) {
        return false;
    }
    session->frames = frames;
    return nghttp2_submit_settings(frames, NGHTTP2_FLAG_NONE, settings,
                                   sizeof(settings) / sizeof(settings[0])) == 0;
}

struct rf_http2_session *rf_http2_session_new(struct rf_watcher *watcher)
{
    struct rf_http2_session *session = calloc(1, sizeof(*session));
    nghttp2_session_callbacks *callbacks = NULL;
    nghttp2_option *option = NULL;
    if (session != NULL && nghttp2_session_callbacks_new(&callbacks) == 0 &&
        nghttp2_option_new(&option) == 0 && open_frames(session, callbacks, option)) {
        session->watcher = watcher;
    } else {
        rf_http2_session_free(session);
        session = NULL;
    }
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(callbacks);
    return session;
}

void rf_http2_session_free(struct rf_http2_session *session)
{
    if (session == NULL) {
        return;
    }
    nghttp2_session_del(session->frames);
    while (session->streams.first != NULL) {
        stream_free(session, RF_CONTAINER(session->streams.first, struct rf_http2_stream, link));
    }
    free(session);
}
