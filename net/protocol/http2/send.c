/* SPDX-License-Identifier: MIT */
#include "net/protocol/http2/send.h"

#include "core/base/assert.h"
#include "net/api/api.h"

/* First bytes of fields in HPACK (RFC 7541, section 6 and appendix A). */
enum { LITERAL = 0x00, STATUS = 0x08, TABLE_SIZE_0 = 0x20, STATUS_200 = 0x88, LONG_STRING = 0x7f };

/* What nearly every gRPC reply has: status 200 and content-type, then grpc-status 0. */
static const char grpc_head[] = "\x88\x0f\x10\020application/grpc";
static const char grpc_ok[] = "\0\013grpc-status\0010";

static uint8_t *encode_string(uint8_t *at, const void *data, size_t size)
{
    RF_ASSERT(size <= RF_RPC_FIELDS_SIZE_MAX);
    size_t rest = size;
    if (size >= LONG_STRING) {
        *at++ = LONG_STRING;
        for (rest -= LONG_STRING; rest >= 0x80; rest >>= 7) {
            *at++ = (uint8_t)(rest | 0x80);
        }
    }
    *at++ = (uint8_t)rest;
    return mempcpy(at, data, size);
}

static uint8_t *encode_number(uint8_t *at, unsigned number)
{
    char text[RF_DECIMAL_SIZE];
    return encode_string(at, text, (size_t)(rf_decimal(text, number) - text));
}

/* A short name of letters and '-', in lower case. */
static uint8_t *encode_name(uint8_t *at, const char *name)
{
    *at++ = LITERAL;
    *at++ = (uint8_t)strlen(name);
    while (*name != '\0') {
        *at++ = (uint8_t)(*name++ | 0x20);
    }
    return at;
}

static uint8_t *encode_head(uint8_t *at, const struct rf_rpc *call)
{
    if (rf_rpc_is_grpc(call) && !call->reply.is_stale && call->reply.field.name == NULL) {
        return mempcpy(at, grpc_head, sizeof(grpc_head) - 1);
    }
    if (call->reply.status == 200) {
        *at++ = STATUS_200;
    } else {
        *at++ = STATUS;
        at = encode_number(at, call->reply.status);
    }
    struct rf_rpc_fields fields;
    rf_rpc_fields(call, &fields);
    for (size_t i = 0; i < fields.count; i++) {
        at = encode_string(encode_name(at, fields.list[i].name), fields.list[i].value,
                           strlen(fields.list[i].value));
    }
    return at;
}

static uint8_t *encode_grpc_status(uint8_t *at, const struct rf_rpc_reply *reply)
{
    const struct rf_writer *message = &reply->grpc_message;
    if (reply->grpc_code == RF_GRPC_OK) {
        return mempcpy(at, grpc_ok, sizeof(grpc_ok) - 1);
    }
    at = encode_number(encode_name(at, "grpc-status"), reply->grpc_code);
    return rf_writer_size(message) == 0
               ? at
               : encode_string(encode_name(at, "grpc-message"), rf_writer_data(message),
                               rf_writer_size(message));
}

/* The head of a reply, gRPC's trailers, or both in one. */
static void send_headers(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    struct rf_rpc *call = &stream->call;
    uint8_t *const block = session->out + RF_HTTP2_HEAD_SIZE;
    uint8_t *at = block;
    if (session->owes_table_size) {
        session->owes_table_size = false;
        *at++ = TABLE_SIZE_0;
    }
    if (!stream->has_sent_head) {
        stream->has_sent_head = true;
        session->answered++;
        at = encode_head(at, call);
    }
    if (call->request.method == RF_METHOD_HEAD) {
        rf_writer_clear(&call->reply.body);
    }
    stream->has_sent_end = call->reply.is_whole && rf_writer_size(&call->reply.body) == 0;
    if (stream->has_sent_end && rf_rpc_is_grpc(call)) {
        at = encode_grpc_status(at, &call->reply);
    }
    const uint8_t flags =
        NGHTTP2_FLAG_END_HEADERS | (stream->has_sent_end ? NGHTTP2_FLAG_END_STREAM : 0);
    (void)rf_http2_put(session, NGHTTP2_HEADERS, flags, stream->id, (size_t)(at - block));
}

static size_t at_most(size_t size, int64_t limit)
{
    return limit < 0 ? 0 : (size_t)limit < size ? (size_t)limit : size;
}

/* False: there is nothing to send, or a window is shut. */
static bool send_data(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    struct rf_rpc_reply *reply = &stream->call.reply;
    size_t size = at_most(rf_writer_size(&reply->body), RF_HTTP2_PAYLOAD_SIZE_MAX);
    size = at_most(size, session->out_end - session->out - RF_HTTP2_HEAD_SIZE);
    size = at_most(size, session->window);
    size = at_most(size, session->initial_window + stream->credit);
    stream->has_sent_end =
        reply->is_whole && size == rf_writer_size(&reply->body) && !rf_rpc_is_grpc(&stream->call);
    if (size == 0 && !stream->has_sent_end) {
        return false;
    }
    const uint8_t flags = stream->has_sent_end ? NGHTTP2_FLAG_END_STREAM : 0;
    memcpy(rf_http2_put(session, NGHTTP2_DATA, flags, stream->id, size),
           rf_writer_data(&reply->body), size);
    rf_writer_consume(&reply->body, size);
    session->window -= (int64_t)size;
    stream->credit -= (int64_t)size;
    session->moved_ns = session->context->now_ns;
    return true;
}

/* Returns whether there was something to do. */
static bool step(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    const struct rf_answer_context *context = session->context;
    struct rf_rpc *call = &stream->call;
    if (rf_rpc_is_due(call, context)) {
        if (rf_http2_is_turn_over(session) ||
            session->unsent_size >=
                (rf_buffer_pool_is_scarce(context->pool) ? 1 : RF_HTTP2_UNSENT_SIZE_MAX)) {
            return false;
        }
        session->work_size += rf_api_answer(call, context);
    } else if (call->reply.status == 0) {
        return false;
    } else if (!stream->has_sent_head || (rf_rpc_is_grpc(call) && call->reply.is_whole &&
                                          rf_writer_size(&call->reply.body) == 0)) {
        send_headers(session, stream);
    } else {
        return send_data(session, stream);
    }
    return true;
}

void rf_http2_serve(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    RF_ASSERT(session->unsent_size >= stream->unsent_size);
    session->unsent_size -= stream->unsent_size;
    while (!stream->has_sent_end && rf_http2_has_room(session) && step(session, stream)) {
        stream->moved_ns = session->context->now_ns;
    }
    stream->unsent_size = rf_writer_size(&stream->call.reply.body);
    session->unsent_size += stream->unsent_size;
    if (stream->has_sent_end && stream->call.request.is_whole) {
        rf_http2_close(session, stream->id);
    }
}
