/* SPDX-License-Identifier: MIT */
#include "net/protocol/http2/send.h"

#include <sys/param.h>

#include "core/base/assert.h"
#include "core/encoding/digits.h"
#include "net/api/api.h"

struct headers {
    nghttp2_nv list[RF_RPC_FIELDS_MAX + 3];
    size_t count;
    char status[RF_DECIMAL_SIZE];
    char grpc_status[RF_DECIMAL_SIZE];
};

/* On submission libnghttp2 copies both, and converts the name to lower case. */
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

/* Call it when the reply has grown or was sent. */
static void record_progress(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    RF_ASSERT(session->unsent_size >= stream->unsent_size);
    session->unsent_size -= stream->unsent_size;
    /* A shared body takes no buffers, and a long one must not hold up the lookups beside it. */
    stream->unsent_size = rf_writer_size(&stream->call.reply.body) +
                          rf_size_min(stream->call.reply.shared_size, RF_BUFFER_LARGE_SIZE);
    session->unsent_size += stream->unsent_size;
    stream->progress_ns = session->context->now_ns;
}

/* Chooses the size of the next DATA frame, which on_send_data then writes. libnghttp2's own buffer
 * is bypassed, so that its pages do not become resident in each connection. */
static ssize_t on_read_body(nghttp2_session *nghttp2, int32_t id, uint8_t *, size_t window,
                            uint32_t *flags, nghttp2_data_source *source, void *user)
{
    struct rf_http2_session *session = user;
    struct rf_http2_stream *stream = source->ptr;
    const struct rf_rpc_reply *reply = &stream->call.reply;
    const size_t size = rf_rpc_unsent_size(&stream->call);
    if (reply->is_broken) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE; /* resets the stream with INTERNAL_ERROR */
    }
    if (size == 0 && !reply->is_complete) {
        stream->is_data_deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    if (session->is_data_paused || !rf_http2_can_continue(session)) {
        return NGHTTP2_ERR_PAUSE;
    }
    if (session->context->is_busy && reply->shared_size > RF_LIGHT_SIZE_MAX) {
        session->has_yielded = true;
        return NGHTTP2_ERR_PAUSE;
    }
    const size_t space = (size_t)(session->out_end - session->out) - RF_HTTP2_HEAD_SIZE;
    const size_t size_max = MIN(space, window);
    *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    if (size > size_max) {
        return (ssize_t)size_max;
    }
    *flags |= reply->is_complete ? NGHTTP2_DATA_FLAG_EOF : 0;
    if (reply->is_complete && rf_rpc_is_grpc(&stream->call)) {
        /* Trailers that are submitted any earlier overtake the DATA. */
        struct headers trailers;
        trailers.count = 0;
        add_grpc_status(&trailers, reply);
        *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
        if (nghttp2_submit_trailer(nghttp2, id, trailers.list, trailers.count) != 0) {
            return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE; /* resets the stream */
        }
    }
    return (ssize_t)size;
}

static int on_send_data(nghttp2_session *, nghttp2_frame *, const uint8_t *head, size_t size,
                        nghttp2_data_source *source, void *user)
{
    struct rf_http2_session *session = user;
    struct rf_http2_stream *stream = source->ptr;
    RF_ASSERT(RF_HTTP2_HEAD_SIZE + size <= (size_t)(session->out_end - session->out));
    session->out = mempcpy(session->out, head, RF_HTTP2_HEAD_SIZE);
    session->other_work += rf_rpc_take_unsent(&stream->call, session->out, size);
    session->out += size;
    record_progress(session, stream);
    session->progress_ns = session->context->now_ns;
    return 0;
}

void rf_http2_set_send_callbacks(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_send_data_callback(callbacks, on_send_data);
}

/* A gRPC reply without a message is one HEADERS frame, called trailers-only. Returns 0, or an error
 * of libnghttp2. */
static int submit_reply(struct rf_http2_session *session, struct rf_http2_stream *stream)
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
    rf_rpc_end_head(call);
    const bool has_body = !call->reply.is_complete || rf_rpc_unsent_size(call) > 0;
    if (!has_body && rf_rpc_is_grpc(call)) {
        add_grpc_status(&headers, &call->reply);
    }
    stream->is_submitted = true;
    session->answered++;
    const nghttp2_data_provider body = {.source.ptr = stream, .read_callback = on_read_body};
    return nghttp2_submit_response(session->nghttp2, stream->id, headers.list, headers.count,
                                   has_body ? &body : nullptr);
}

static int resume_reply(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    stream->is_data_deferred = false;
    const int result = nghttp2_session_resume_data(session->nghttp2, stream->id);
    return result == NGHTTP2_ERR_INVALID_ARGUMENT ? 0 : result; /* it is queued already */
}

static bool may_answer(const struct rf_http2_session *session)
{
    /* A renewal must not wait for a reply that its client is slow to read. */
    const bool is_low =
        !session->client_state->is_writer && rf_buffer_pool_is_low(session->context->pool);
    return !rf_http2_is_turn_over(session) &&
           session->unsent_size < (is_low ? 1 : RF_HTTP2_UNSENT_SIZE_MAX);
}

bool rf_http2_serve(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    const int32_t id = stream->id;
    while (stream != nullptr && rf_http2_can_continue(session)) {
        const struct rf_rpc_reply *reply = &stream->call.reply;
        const bool has_more = reply->is_complete || rf_rpc_unsent_size(&stream->call) > 0;
        if (stream->is_submitted ? stream->is_data_deferred && has_more : reply->status != 0) {
            int result;
            if (stream->is_submitted) {
                result = resume_reply(session, stream);
            } else {
                result = submit_reply(session, stream);
            }
            record_progress(session, stream);
            rf_http2_flush(session, result);
            stream = session->has_failed ? nullptr : rf_http2_find(session, id);
        } else if (rf_rpc_is_due(&stream->call, session->context) && may_answer(session)) {
            session->work += rf_api_answer(&stream->call, session->context);
            session->has_yielded |= stream->call.is_deferred;
            record_progress(session, stream);
        } else {
            break;
        }
    }
    return stream != nullptr;
}
