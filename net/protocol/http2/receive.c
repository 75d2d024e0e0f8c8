/* SPDX-License-Identifier: MIT */
#include "net/protocol/http2/receive.h"

#include "core/base/assert.h"
#include "core/value/bytes.h"
#include "net/protocol/http2/block.h"

enum {
    /* Our windows never hold a client back: each frame is taken at once, and bodies have limits. */
    WINDOW_SIZE = 1 << 30,
    WINDOW_UPDATE_SIZE = 1 << 20,
    SETTING_SIZE = 6,
    PRIORITY_SIZE = 5,
    /* What counts against the turn. One full receive of any frames but large DATA ends it. */
    WORK_PER_FRAME = 32,
    WORK_PER_BYTE = 2,
    HEADER_BYTES_PER_WORK = 16, /* decoded ones: a byte can stand for 4 KiB */
};

struct frame {
    uint8_t type;
    uint8_t flags;
    uint32_t id;
    const uint8_t *payload;
    size_t size;
};

static uint32_t load_31(const uint8_t *at)
{
    return rf_load_be32(at) & INT32_MAX;
}

static void put_window_update(struct rf_http2_session *session, size_t size)
{
    rf_store_be32(rf_http2_put(session, NGHTTP2_WINDOW_UPDATE, 0, 0, 4), (uint32_t)size);
}

static void store_setting(uint8_t *at, uint8_t name, uint32_t value)
{
    at[0] = 0;
    at[1] = name;
    rf_store_be32(at + 2, value);
}

void rf_http2_greet(struct rf_http2_session *session)
{
    uint8_t *settings = rf_http2_put(session, NGHTTP2_SETTINGS, 0, 0, 2 * SETTING_SIZE);
    store_setting(settings, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, RF_HTTP2_STREAMS_MAX);
    store_setting(settings + SETTING_SIZE, NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_SIZE);
    put_window_update(session, WINDOW_SIZE);
}

/* ---- requests ---- */

/* Removes the padding, and `skipped` bytes before the content. False: the session has failed. */
static bool strip(struct rf_http2_session *session, struct frame *frame, size_t skipped)
{
    const bool is_padded = (frame->flags & NGHTTP2_FLAG_PADDED) != 0;
    skipped += is_padded;
    if (frame->size < skipped) {
        rf_http2_fail(session, NGHTTP2_FRAME_SIZE_ERROR, "a frame is too short for its flags");
        return false;
    }
    const size_t padding = is_padded ? frame->payload[0] : 0;
    if (frame->size < skipped + padding) {
        rf_http2_fail(session, NGHTTP2_PROTOCOL_ERROR, "a frame is shorter than its padding");
        return false;
    }
    frame->payload += skipped;
    frame->size -= skipped + padding;
    return true;
}

static void end_request(struct rf_http2_session *session, struct rf_http2_stream *stream)
{
    if (stream->length_left > 0 &&
        !stream->has_sent_end) { /* curl gives up a body that was refused */
        rf_http2_reset(session, stream->id, NGHTTP2_PROTOCOL_ERROR);
    } else {
        rf_rpc_end_request(&stream->call);
    }
}

static void on_fragment(struct rf_http2_session *session, struct frame *frame)
{
    struct rf_http2_block *block = &session->block;
    struct rf_http2_stream *stream = rf_http2_find(session, frame->id);
    const bool is_last = (frame->flags & NGHTTP2_FLAG_END_HEADERS) != 0;
    RF_ASSERT(block->id == frame->id);
    rf_http2_block_take(session, stream, (struct rf_wire_bytes){frame->payload, frame->size},
                        is_last);
    if (!is_last || session->has_failed) {
        return;
    }
    block->id = 0;
    session->work_size += block->size / HEADER_BYTES_PER_WORK;
    if (stream == NULL) {
        if (!block->is_trailer) {
            rf_http2_reset(session, frame->id, NGHTTP2_REFUSED_STREAM);
        }
    } else if (stream->call.request.is_whole) {
        rf_http2_reset(session, frame->id, NGHTTP2_STREAM_CLOSED);
    } else if (block->is_malformed) {
        rf_http2_reset(session, frame->id, NGHTTP2_PROTOCOL_ERROR);
    } else {
        if (block->size > RF_RPC_HEAD_SIZE_MAX) {
            rf_rpc_refuse_head(&stream->call, 431);
        }
        if (block->ends_stream) {
            end_request(session, stream);
        }
    }
}

static void on_headers(struct rf_http2_session *session, struct frame *frame)
{
    const bool is_new = frame->id > session->last_id;
    const bool has_priority = (frame->flags & NGHTTP2_FLAG_PRIORITY) != 0;
    if (frame->id % 2 == 0 ||
        (!is_new && frame->id > session->reset_id && rf_http2_find(session, frame->id) == NULL)) {
        rf_http2_fail(
            session, frame->id == session->last_id ? NGHTTP2_STREAM_CLOSED : NGHTTP2_PROTOCOL_ERROR,
            "a new stream needs an odd id above all before");
    } else if (strip(session, frame, has_priority ? PRIORITY_SIZE : 0)) {
        session->block = (struct rf_http2_block){
            .id = frame->id,
            .is_trailer = !is_new,
            .ends_stream = (frame->flags & NGHTTP2_FLAG_END_STREAM) != 0,
            .is_malformed = has_priority && load_31(frame->payload - PRIORITY_SIZE) == frame->id,
        };
        if (is_new) {
            session->last_id = frame->id;
            rf_http2_open(session);
        }
        on_fragment(session, frame);
    }
}

static void on_data(struct rf_http2_session *session, struct frame *frame)
{
    session->received_size += frame->size;
    if (session->received_size >= WINDOW_UPDATE_SIZE) {
        put_window_update(session, session->received_size);
        session->received_size = 0;
    }
    struct rf_http2_stream *stream = rf_http2_find(session, frame->id);
    if (!strip(session, frame, 0) || (stream == NULL && frame->id <= session->reset_id)) {
        return;
    }
    if (stream == NULL || stream->call.request.is_whole) {
        rf_http2_reset(session, frame->id, NGHTTP2_STREAM_CLOSED);
    } else if (stream->has_length && frame->size > stream->length_left) {
        rf_http2_reset(session, frame->id, NGHTTP2_PROTOCOL_ERROR);
    } else {
        stream->length_left -= stream->has_length ? frame->size : 0;
        rf_rpc_add_body(&stream->call, frame->payload, frame->size);
        if ((frame->flags & NGHTTP2_FLAG_END_STREAM) != 0) {
            end_request(session, stream);
        }
    }
}

/* ---- the other frames ---- */

static void on_priority(struct rf_http2_session *session, struct frame *frame)
{
    if (load_31(frame->payload) == frame->id) {
        rf_http2_fail(session, NGHTTP2_PROTOCOL_ERROR, "a stream depends on itself");
    }
}

static void on_reset(struct rf_http2_session *session, struct frame *frame)
{
    /* A client may end each call that is over with NO_ERROR. */
    if (rf_load_be32(frame->payload) != NGHTTP2_NO_ERROR ||
        rf_http2_find(session, frame->id) != NULL) {
        rf_http2_close(session, frame->id);
        rf_http2_count_reset(session);
    }
}

static void take_setting(struct rf_http2_session *session, unsigned name, uint32_t value)
{
    if (name == NGHTTP2_SETTINGS_HEADER_TABLE_SIZE) {
        session->owes_table_size |= value < NGHTTP2_DEFAULT_HEADER_TABLE_SIZE;
    } else if (name == NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE && value <= INT32_MAX) {
        session->initial_window = value;
    } else if (name == NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE) {
        rf_http2_fail(session, NGHTTP2_FLOW_CONTROL_ERROR, "INITIAL_WINDOW_SIZE is above 2^31-1");
    } else if (name == NGHTTP2_SETTINGS_ENABLE_PUSH && value > 1) {
        rf_http2_fail(session, NGHTTP2_PROTOCOL_ERROR, "ENABLE_PUSH is neither 0 nor 1");
    } else if (name == NGHTTP2_SETTINGS_MAX_FRAME_SIZE &&
               (value < RF_HTTP2_PAYLOAD_SIZE_MAX || value >= 1 << 24)) {
        rf_http2_fail(session, NGHTTP2_PROTOCOL_ERROR, "MAX_FRAME_SIZE is not in 2^14..2^24-1");
    }
}

static void on_settings(struct rf_http2_session *session, struct frame *frame)
{
    const bool is_ack = (frame->flags & NGHTTP2_FLAG_ACK) != 0;
    if (is_ack ? frame->size != 0 : frame->size % SETTING_SIZE != 0) {
        rf_http2_fail(session, NGHTTP2_FRAME_SIZE_ERROR, "SETTINGS has a wrong size");
    }
    for (size_t at = 0; at < frame->size && !session->has_failed; at += SETTING_SIZE) {
        take_setting(session, rf_load_be32(frame->payload + at) >> 16,
                     rf_load_be32(frame->payload + at + 2));
    }
    if (!is_ack && !session->has_failed) {
        session->has_settings = true;
        (void)rf_http2_put(session, NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0, 0);
    }
}

static void on_ping(struct rf_http2_session *session, struct frame *frame)
{
    if ((frame->flags & NGHTTP2_FLAG_ACK) == 0) {
        memcpy(rf_http2_put(session, NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, frame->size),
               frame->payload, frame->size);
    }
}

/* It is about streams that a server begins, and we begin none. The client closes when it is done.
 */
static void on_goaway(struct rf_http2_session *session, struct frame *frame)
{
    if (frame->size < 8) {
        rf_http2_fail(session, NGHTTP2_FRAME_SIZE_ERROR, "GOAWAY is too short");
    }
}

static void on_window_update(struct rf_http2_session *session, struct frame *frame)
{
    const uint32_t size = load_31(frame->payload);
    struct rf_http2_stream *stream = rf_http2_find(session, frame->id);
    if (size == 0) {
        rf_http2_fail(session, NGHTTP2_PROTOCOL_ERROR, "a window grows by 0");
    } else if (frame->id == 0 && (session->window += size) > INT32_MAX) {
        rf_http2_fail(session, NGHTTP2_FLOW_CONTROL_ERROR, "the window is above 2^31-1");
    } else if (stream != NULL && session->initial_window + (stream->credit += size) > INT32_MAX) {
        rf_http2_reset(session, frame->id, NGHTTP2_FLOW_CONTROL_ERROR);
    }
}

/* What the id of a frame names. */
enum { CONNECTION = 1, USED_STREAM = 2, IDLE_STREAM = 4 };

static const struct kind {
    void (*take)(struct rf_http2_session *session, struct frame *frame);
    unsigned ids; /* that are allowed */
    size_t size;  /* 0: it varies */
} kinds[] = {
    [NGHTTP2_DATA] = {on_data, USED_STREAM, 0},
    [NGHTTP2_HEADERS] = {on_headers, USED_STREAM | IDLE_STREAM, 0},
    [NGHTTP2_PRIORITY] = {on_priority, USED_STREAM | IDLE_STREAM, PRIORITY_SIZE},
    [NGHTTP2_RST_STREAM] = {on_reset, USED_STREAM, 4},
    [NGHTTP2_SETTINGS] = {on_settings, CONNECTION, 0},
    [NGHTTP2_PUSH_PROMISE] = {NULL, 0, 0},
    [NGHTTP2_PING] = {on_ping, CONNECTION, 8},
    [NGHTTP2_GOAWAY] = {on_goaway, CONNECTION, 0},
    [NGHTTP2_WINDOW_UPDATE] = {on_window_update, CONNECTION | USED_STREAM, 4},
    [NGHTTP2_CONTINUATION] = {on_fragment, USED_STREAM, 0},
};

static void take_known(struct rf_http2_session *session, struct frame *frame)
{
    const struct kind *kind = &kinds[frame->type];
    const bool is_used = frame->id % 2 == 1 && frame->id <= session->last_id;
    if ((kind->ids & (frame->id == 0 ? CONNECTION : is_used ? USED_STREAM : IDLE_STREAM)) == 0) {
        rf_http2_fail(session, NGHTTP2_PROTOCOL_ERROR, "a frame is not allowed on its stream");
    } else if (kind->size != 0 && frame->size != kind->size) {
        rf_http2_fail(session, NGHTTP2_FRAME_SIZE_ERROR, "a frame has a wrong size for its type");
    } else {
        kind->take(session, frame);
    }
}

size_t rf_http2_need(const struct rf_http2_session *session, const uint8_t *in, size_t size)
{
    if (!session->has_preface) {
        return NGHTTP2_CLIENT_MAGIC_LEN;
    }
    const size_t payload_size = size < RF_HTTP2_HEAD_SIZE ? 0 : rf_load_be32(in) >> 8;
    return RF_HTTP2_HEAD_SIZE + (payload_size > RF_HTTP2_PAYLOAD_SIZE_MAX ? 0 : payload_size);
}

struct rf_http2_stream *rf_http2_receive(struct rf_http2_session *session, const uint8_t *in)
{
    RF_ASSERT(rf_http2_has_room(session));
    if (!session->has_preface) {
        session->has_preface = true;
        if (memcmp(in, NGHTTP2_CLIENT_MAGIC, NGHTTP2_CLIENT_MAGIC_LEN) != 0) {
            rf_http2_fail(session, NGHTTP2_PROTOCOL_ERROR, "the preface is wrong");
        }
        return NULL;
    }
    struct frame frame = {.size = rf_load_be32(in) >> 8,
                          .type = in[3],
                          .flags = in[4],
                          .id = load_31(in + 5),
                          .payload = in + RF_HTTP2_HEAD_SIZE};
    session->work_size +=
        WORK_PER_FRAME + (frame.type == NGHTTP2_DATA ? 0 : frame.size * WORK_PER_BYTE);
    if (!session->has_settings && frame.type != NGHTTP2_SETTINGS) {
        rf_http2_fail(session, NGHTTP2_PROTOCOL_ERROR, "the first frame must be SETTINGS");
    } else if (frame.size > RF_HTTP2_PAYLOAD_SIZE_MAX) {
        rf_http2_fail(session, NGHTTP2_FRAME_SIZE_ERROR, "a frame has more than 16384 bytes");
    } else if (session->block.id != (frame.type == NGHTTP2_CONTINUATION ? frame.id : 0)) {
        rf_http2_fail(session, NGHTTP2_PROTOCOL_ERROR, "CONTINUATION must follow its HEADERS");
    } else if (frame.type < sizeof(kinds) / sizeof(kinds[0])) { /* others are ignored (5.5) */
        take_known(session, &frame);
    }
    return session->has_failed ? NULL : rf_http2_find(session, frame.id);
}
