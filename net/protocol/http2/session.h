/* SPDX-License-Identifier: MIT
 *
 * session.h - one HTTP/2 connection: its libnghttp2 session, its streams, and its output.
 *
 * Each call of rf_protocol.feed is one "turn" of the connection, with a limited amount of "work"
 * (net/service/work.h). Its first half reads frames. Its second half makes "passes" over the active
 * streams, which serve them and enforce their timeouts. An idle watch or long poll is "parked":
 * passes skip it. Points in time are from rf_clock_ns.
 */
#pragma once

#include <nghttp2/nghttp2.h>

#include "core/base/list.h"
#include "net/rpc/call.h"

/* A connection at its watch limit can still make as many other calls. */
constexpr int RF_HTTP2_STREAMS_MAX = 2 * RF_WATCHES_CONNECTION_MAX;
/* The rate limit on stream resets. Each missed deadline is a reset, and a busy channel misses
 * thousands in one bad second. */
constexpr int RF_HTTP2_RESETS_BURST = 10000;
constexpr int RF_HTTP2_RESETS_PER_S = 1000;

constexpr int RF_HTTP2_HEAD_SIZE = 9;            /* a frame's header */
constexpr int RF_HTTP2_PAYLOAD_SIZE_MAX = 16384; /* the default of SETTINGS_MAX_FRAME_SIZE */
/* Output space that holds any frame except DATA, which is split to fit. HPACK adds a few
 * bytes to each field, and uses Huffman coding only where that is shorter. */
constexpr int RF_HTTP2_STEP_SPACE = RF_RPC_FIELDS_SIZE_MAX + 512;
/* The work of each half of a turn, about 60 lookups. One connection carries the calls of many
 * threads. */
constexpr int RF_HTTP2_TURN_SIZE = 2 * RF_RPC_TURN_SIZE;

struct rf_http2_stream {
    struct rf_rpc call;
    struct rf_list_link link;      /* in rf_http2_session.streams */
    struct rf_list_link in_active; /* in rf_http2_session.active, unless it is parked */
    int32_t id;
    bool has_content_length;
    uint64_t content_length; /* from the request's header */
    uint64_t received_size;  /* bytes of the request's body so far */
    bool is_submitted;       /* libnghttp2 has the headers of the reply */
    bool is_data_deferred;   /* libnghttp2 has run out of the reply's body, and must be resumed */

    /* The reply's unsent bytes, as they count in the session's `unsent_size`. A shared body counts
     * as one large buffer at most. */
    size_t unsent_size;

    uint64_t progress_ns; /* when its handler last ran, or part of its reply was sent */
};

/* The header block that is being decoded. */
struct rf_http2_block {
    size_t size;   /* decoded bytes so far, with the overhead per field of RFC 9113, 6.5.2 */
    unsigned seen; /* a bit for each pseudo-header so far, and one for any regular field */
    bool is_trailer;
    bool is_malformed;
};

struct rf_http2_session {
    nghttp2_session *nghttp2;
    struct rf_list streams;      /* the open streams, oldest first */
    struct rf_list active;       /* the open streams that are not parked, oldest first */
    uint64_t parked_until_ns;    /* when to make all streams active again; UINT64_MAX: never */
    size_t parked_requests_size; /* the sum of rf_http2_request_size over the parked streams */

    /* The stream that the current pass visits next. If that stream closes, this advances. */
    struct rf_http2_stream *next_in_pass;

    int32_t block_stream_id; /* the stream whose header block is incomplete; 0: none */
    struct rf_http2_block block;
    uint64_t resets_ns;   /* when the leaky bucket that limits stream resets is empty again */
    size_t unsent_size;   /* the sum of `unsent_size` over all streams */
    uint64_t progress_ns; /* when DATA was last sent on any stream */

    /* Since when the session has waited for the rest of a frame or header block, or for the
     * client's first SETTINGS. 0: it does not wait. */
    uint64_t partial_since_ns;

    unsigned goaways_count; /* sent so far, of the two in a graceful shutdown */
    bool has_preface;       /* The client's connection preface has been read. */
    bool has_settings;      /* The client's first frame, which must be SETTINGS, has been read. */
    bool has_failed; /* a GOAWAY with an error was written; `nghttp2` must not be used any more */

    /* These are valid during one call of feed. */
    const struct rf_service_context *context;
    struct rf_client_state *client_state;
    uint8_t *out, *out_end; /* the free part of the output buffer */
    size_t answered;        /* replies that have begun */
    size_t work;            /* done in the current half of the turn, and limits that half */

    /* Work that is charged to the worker, but does not end the turn: that of the finished first
     * half, of copying bodies, and of visiting streams. */
    size_t other_work;

    bool has_yielded; /* The turn ends early, because the worker is busy or a call was deferred. */

    /* No DATA is sent while frames are read, so that earlier replies cannot fill the output ahead
     * of resets and PINGs. It is set only if such replies exist. */
    bool is_data_paused;
};

/* Adds the callbacks for output and for closed streams to `callbacks`, which is only borrowed. Each
 * callback gets the session as its user data. Our SETTINGS are queued. NULL: out of memory. */
struct rf_http2_session *rf_http2_session_new(nghttp2_session_callbacks *callbacks);
void rf_http2_session_free(struct rf_http2_session *session); /* NULL is allowed */

/* Creates the call of a stream that libnghttp2 has opened. False: out of memory. */
bool rf_http2_open(struct rf_http2_session *session, int32_t id);

/* Leaves a stream whose call is idle (rf_rpc_is_idle) out of the passes over the streams. */
void rf_http2_park(struct rf_http2_session *session, struct rf_http2_stream *stream);

/* Makes all streams active again. Cost: O(streams). */
void rf_http2_unpark_all(struct rf_http2_session *session);

/* The bytes that the stream keeps of its request. */
static inline size_t rf_http2_request_size(const struct rf_http2_stream *stream)
{
    return rf_writer_size(&stream->call.request.head) + rf_writer_size(&stream->call.request.body);
}

/* Returns the stream with this id, or NULL if it is not open. */
static inline struct rf_http2_stream *rf_http2_find(const struct rf_http2_session *session,
                                                    int32_t id)
{
    return nghttp2_session_get_stream_user_data(session->nghttp2, id);
}

static inline bool rf_http2_has_space(const struct rf_http2_session *session)
{
    return session->out_end - session->out >= RF_HTTP2_STEP_SPACE;
}

/* Whether another frame may be written. If this is true after rf_http2_flush, libnghttp2 holds only
 * DATA that is paused or waits for a window. */
static inline bool rf_http2_can_continue(const struct rf_http2_session *session)
{
    return !session->has_failed && rf_http2_has_space(session);
}

static inline bool rf_http2_is_turn_over(const struct rf_http2_session *session)
{
    return session->has_yielded ||
           session->work >= (session->context->is_busy ? RF_LIGHT_WORK_SIZE : RF_HTTP2_TURN_SIZE);
}

/* Takes the result of the libnghttp2 call that may have queued frames: a negative one fails the
 * session. Writes as many frames as fit. This may close and free any stream. */
void rf_http2_flush(struct rf_http2_session *session, ssize_t result);

/* Counts a reset by either side. A flood of them fails the session. Returns 0, or the error that
 * the calling callback must return. */
int rf_http2_count_reset(struct rf_http2_session *session);

/* A stream error: sends RST_STREAM, discards what is unsent, and frees the stream. */
void rf_http2_reset(struct rf_http2_session *session, struct rf_http2_stream *stream,
                    uint32_t code);

/* Encodes a last GOAWAY without libnghttp2, which sends nothing after a fatal error. Returns its
 * size, or 0 if it does not fit. */
size_t rf_http2_write_goaway(const struct rf_http2_session *session, uint32_t code,
                             const char *text, uint8_t *out, size_t out_size);

/* A connection error: sends GOAWAY with a short text, and sets `has_failed`. Only the first counts.
 * A callback then returns NGHTTP2_ERR_CALLBACK_FAILURE. */
void rf_http2_fail(struct rf_http2_session *session, uint32_t code, const char *text);
