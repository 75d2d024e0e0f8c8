/* SPDX-License-Identifier: MIT */
#include "net/protocol/http2/session.h"

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/grow.h"
#include "core/value/bytes.h"

enum { WORK_PER_RESET = RF_HTTP2_TURN_SIZE / 16 }; /* calls that are given up get short turns */

struct rf_http2_session *rf_http2_session_new(void)
{
    struct rf_http2_session *session = calloc(1, sizeof(*session));
    if (session == NULL || nghttp2_hd_inflate_new(&session->inflater) != 0) {
        free(session);
        return NULL;
    }
    session->window = NGHTTP2_INITIAL_CONNECTION_WINDOW_SIZE;
    session->initial_window = NGHTTP2_INITIAL_WINDOW_SIZE;
    return session;
}

void rf_http2_session_free(struct rf_http2_session *session)
{
    if (session == NULL) {
        return;
    }
    while (session->streams_count > 0) {
        rf_http2_close(session, session->streams[session->streams_count - 1]->id);
    }
    RF_ASSERT(session->unsent_size == 0);
    nghttp2_hd_inflate_del(session->inflater);
    free(session->streams);
    free(session);
}

/* ---- streams ---- */

void rf_http2_open(struct rf_http2_session *session)
{
    RF_ASSERT(session->last_id > session->taken_id);
    if (session->streams_count == RF_HTTP2_STREAMS_MAX || session->goaways_count == 2 ||
        !RF_GROW(session->streams, session->streams_count, session->streams_capacity)) {
        return;
    }
    struct rf_http2_stream *stream = calloc(1, sizeof(*stream));
    if (stream != NULL) {
        stream->id = session->taken_id = session->last_id;
        rf_rpc_init(&stream->call, session->watcher, session->context);
        session->streams[session->streams_count++] = stream;
    }
}

static int compare_id(const void *id, const void *place)
{
    return (int)*(const uint32_t *)id - (int)(*(struct rf_http2_stream *const *)place)->id;
}

static struct rf_http2_stream **find_place(const struct rf_http2_session *session, uint32_t id)
{
    return session->streams_count == 0 ? NULL
                                       : bsearch(&id, session->streams, session->streams_count,
                                                 sizeof(session->streams[0]), compare_id);
}

struct rf_http2_stream *rf_http2_find(const struct rf_http2_session *session, uint32_t id)
{
    struct rf_http2_stream **place = find_place(session, id);
    return place == NULL ? NULL : *place;
}

void rf_http2_close(struct rf_http2_session *session, uint32_t id)
{
    struct rf_http2_stream **place = find_place(session, id);
    if (place == NULL) {
        return;
    }
    RF_ASSERT(session->unsent_size >= (*place)->unsent_size);
    session->unsent_size -= (*place)->unsent_size;
    rf_rpc_fini(&(*place)->call);
    free(*place);
    session->streams_count--;
    memmove(place, place + 1,
            (size_t)(session->streams + session->streams_count - place) * sizeof(*place));
}

/* ---- frames ---- */

uint8_t *rf_http2_put(struct rf_http2_session *session, uint8_t type, uint8_t flags, uint32_t id,
                      size_t size)
{
    uint8_t *head = session->out;
    RF_ASSERT(RF_HTTP2_HEAD_SIZE + size <= (size_t)(session->out_end - head));
    rf_store_be32(head, (uint32_t)size << 8 | type);
    head[4] = flags;
    rf_store_be32(head + 5, id);
    session->out += RF_HTTP2_HEAD_SIZE + size;
    return head + RF_HTTP2_HEAD_SIZE;
}

void rf_http2_put_goaway(struct rf_http2_session *session, uint32_t last_id, uint32_t code,
                         const char *text)
{
    uint8_t *payload = rf_http2_put(session, NGHTTP2_GOAWAY, 0, 0, 8 + strlen(text));
    rf_store_be32(payload, last_id);
    rf_store_be32(payload + 4, code);
    memcpy(payload + 8, text, strlen(text));
}

void rf_http2_count_reset(struct rf_http2_session *session)
{
    const uint64_t now_ns = session->context->now_ns;
    const uint64_t each_ns = RF_S / RF_HTTP2_RESETS_PER_S;
    session->work_size += WORK_PER_RESET;
    session->resets_ns = (session->resets_ns > now_ns ? session->resets_ns : now_ns) + each_ns;
    if (session->resets_ns - now_ns > RF_HTTP2_RESETS_BURST * each_ns) {
        rf_http2_fail(session, NGHTTP2_ENHANCE_YOUR_CALM, "too many streams were reset");
    }
}

void rf_http2_reset(struct rf_http2_session *session, uint32_t id, uint32_t code)
{
    RF_ASSERT(id != 0 && id <= session->last_id);
    rf_store_be32(rf_http2_put(session, NGHTTP2_RST_STREAM, 0, id, 4), code);
    session->reset_id = id > session->reset_id ? id : session->reset_id;
    rf_http2_close(session, id);
    rf_http2_count_reset(session);
}

void rf_http2_fail(struct rf_http2_session *session, uint32_t code, const char *text)
{
    RF_ASSERT(!session->has_failed);
    session->has_failed = true;
    rf_counter_add(&session->context->counters->connections_closed_malformed, 1);
    rf_http2_put_goaway(session, session->taken_id, code, text);
}
