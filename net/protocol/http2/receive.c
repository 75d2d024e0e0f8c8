/* SPDX-License-Identifier: MIT */
#include "net/protocol/http2/receive.h"

#include "core/base/assert.h"
#include "core/encoding/bytes.h"
#include "net/api/api.h"
#include "net/protocol/http2/block.h"

constexpr int FIELD_OVERHEAD = 32; /* RFC 9113, 6.5.2 */
/* Decoded size. Above RF_RPC_HEAD_SIZE_MAX the call fails; above this, the connection. */
constexpr int BLOCK_SIZE_MAX = 4 * RF_RPC_HEAD_SIZE_MAX;
/* Costs charged to the turn. A full receive buffer of any frames except large DATA ends it. */
constexpr int WORK_PER_FRAME = 32;
constexpr int WORK_PER_BYTE = 2;
/* it may change the window of each stream */
constexpr int WORK_PER_SETTINGS = RF_HTTP2_STREAMS_MAX;
constexpr int HEADER_BYTES_PER_WORK = 16; /* of decoded bytes; one input byte can expand to 4 KiB */

static int on_begin_headers(nghttp2_session *, const nghttp2_frame *frame, void *user)
{
    struct rf_http2_session *session = user;
    session->block =
        (struct rf_http2_block){.is_trailer = frame->headers.cat != NGHTTP2_HCAT_REQUEST};
    if (!session->block.is_trailer && !rf_http2_open(session, frame->hd.stream_id)) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE; /* resets the stream */
    }
    return 0;
}

static int on_header(nghttp2_session *, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t value_size, uint8_t, void *user)
{
    struct rf_http2_session *session = user;
    const size_t size = name_size + value_size + FIELD_OVERHEAD;
    session->work += size / HEADER_BYTES_PER_WORK;
    session->block.size += size;
    if (session->block.size > BLOCK_SIZE_MAX) {
        rf_http2_fail(session, NGHTTP2_ENHANCE_YOUR_CALM, "the header block is too large");
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    struct rf_http2_stream *stream = rf_http2_find(session, frame->hd.stream_id);
    if (stream != nullptr) {
        rf_http2_block_add(&session->block, stream, rf_slice(name, name_size),
                           rf_slice(value, value_size));
    }
    return 0;
}

static int on_data(nghttp2_session *, uint8_t, int32_t id, const uint8_t *data, size_t size,
                   void *user)
{
    struct rf_http2_session *session = user;
    struct rf_http2_stream *stream = rf_http2_find(session, id);
    if (stream != nullptr) {
        const struct rf_buffer *body = stream->call.request.body.buffer;
        const bool will_move = body != nullptr && rf_buffer_space(body) < size;
        session->other_work +=
            (size + (will_move ? rf_buffer_used(body) : 0)) / RF_RPC_COPIED_PER_WORK;
        stream->received_size += size;
        rf_rpc_add_body(&stream->call, data, size);
    }
    return 0;
}

/* Takes the end of a header block or of a DATA frame. False: the request is malformed. */
static bool end_part(const struct rf_http2_session *session, struct rf_http2_stream *stream,
                     const nghttp2_frame_hd *head)
{
    const bool is_last = (head->flags & NGHTTP2_FLAG_END_STREAM) != 0;
    if (head->type == NGHTTP2_HEADERS) {
        if (!rf_http2_block_is_valid(&session->block, is_last)) {
            return false;
        }
        if (session->block.size > RF_RPC_HEAD_SIZE_MAX) {
            rf_rpc_refuse_head(&stream->call, 431);
        }
        if (!is_last) {
            rf_api_admit(&stream->call, session->context);
        }
    }
    /* curl truncates a body when it receives an error reply. */
    const bool is_partial =
        is_last && stream->received_size < stream->content_length && !stream->is_submitted;
    if (is_partial ||
        (stream->has_content_length && stream->received_size > stream->content_length)) {
        return false;
    }
    if (is_last) {
        rf_rpc_end_request(&stream->call);
    }
    return true;
}

/* For HEADERS it is called once, after the last CONTINUATION. */
static int on_frame(nghttp2_session *nghttp2, const nghttp2_frame *frame, void *user)
{
    struct rf_http2_session *session = user;
    struct rf_http2_stream *stream = rf_http2_find(session, frame->hd.stream_id);
    const uint8_t type = frame->hd.type;
    if (type == NGHTTP2_RST_STREAM) { /* a client may end each finished call with NO_ERROR */
        const bool is_routine =
            stream == nullptr && frame->rst_stream.error_code == NGHTTP2_NO_ERROR;
        return is_routine ? 0 : rf_http2_count_reset(session);
    }
    if (type == NGHTTP2_SETTINGS) {
        session->work += WORK_PER_SETTINGS;
    } else if (stream != nullptr && (type == NGHTTP2_HEADERS || type == NGHTTP2_DATA) &&
               !end_part(session, stream, &frame->hd)) {
        return nghttp2_submit_rst_stream(nghttp2, NGHTTP2_FLAG_NONE, stream->id,
                                         NGHTTP2_PROTOCOL_ERROR);
    }
    return 0;
}

void rf_http2_set_receive_callbacks(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
}

size_t rf_http2_need(const struct rf_http2_session *session, const uint8_t *in, size_t size)
{
    if (!session->has_preface) {
        return NGHTTP2_CLIENT_MAGIC_LEN;
    }
    /* libnghttp2 refuses an oversized frame by its head alone. */
    const size_t payload_size = size < RF_HTTP2_HEAD_SIZE ? 0 : rf_load_be32(in) >> 8;
    return RF_HTTP2_HEAD_SIZE + (payload_size > RF_HTTP2_PAYLOAD_SIZE_MAX ? 0 : payload_size);
}

struct rf_http2_stream *rf_http2_receive(struct rf_http2_session *session, const uint8_t *in,
                                         size_t size)
{
    RF_ASSERT(rf_http2_can_continue(session));
    int32_t id = 0;
    if (session->has_preface) { /* no callback reports the frames that libnghttp2 ignores */
        session->has_settings = true;
        const uint8_t type = in[3];
        const bool is_block = type == NGHTTP2_HEADERS || type == NGHTTP2_CONTINUATION;
        id = (int32_t)(rf_load_be32(in + 5) & INT32_MAX);
        session->block_stream_id = is_block && (in[4] & NGHTTP2_FLAG_END_HEADERS) == 0 ? id : 0;
        session->work += WORK_PER_FRAME +
                         (type == NGHTTP2_DATA ? 0 : (size - RF_HTTP2_HEAD_SIZE) * WORK_PER_BYTE);
        if (type == NGHTTP2_PRIORITY && id == 0) { /* RFC 9113, 6.3 */
            rf_http2_fail(session, NGHTTP2_PROTOCOL_ERROR, "PRIORITY needs a stream");
            return nullptr;
        }
    }
    session->has_preface = true;
    rf_http2_flush(session, nghttp2_session_mem_recv(session->nghttp2, in, size));
    return session->has_failed ? nullptr : rf_http2_find(session, id);
}
