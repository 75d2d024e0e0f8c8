/* SPDX-License-Identifier: MIT
 *
 * session.h - one HTTP/2 connection: its libnghttp2 session, its streams, and its output.
 */
#ifndef RF_NET_PROTOCOL_HTTP2_SESSION_H
#define RF_NET_PROTOCOL_HTTP2_SESSION_H

#include <nghttp2/nghttp2.h>

#include "core/base/list.h"
#include "net/rpc/call.h"

enum {
    /* A connection at its watch limit can still make as many other calls. */
    RF_HTTP2_STREAMS_MAX = 2 * RF_WATCHES_CONNECTION_MAX,
    /* Each missed deadline is a reset, and a busy channel misses thousands in one bad second. */
    RF_HTTP2_RESETS_BURST = 10000,
    RF_HTTP2_RESETS_PER_S = 1000,

    RF_HTTP2_HEAD_SIZE = 9,            /* of a frame */
    RF_HTTP2_PAYLOAD_SIZE_MAX = 16384, /* the default of SETTINGS_MAX_FRAME_SIZE */
    /* Output space that holds any frame except DATA, which is split to fit. */
    RF_HTTP2_STEP_SPACE = 2 * RF_RPC_FIELDS_SIZE_MAX + 512,
    /* About 60 lookups: one connection carries the calls of many threads. */
    RF_HTTP2_TURN_SIZE = 2 * RF_RPC_TURN_SIZE,
};

struct rf_http2_stream {
    struct rf_rpc call;
    struct rf_list_link link;
    struct rf_list_link in_active;
    int32_t id;
    bool has_content_length;
    uint64_t content_length; /* content-length */
    uint64_t received_size;  /* of the body */
    bool is_submitted;       /* libnghttp2 has the headers of the reply */
    bool is_data_deferred;   /* libnghttp2 waits for more of the body */
    size_t unsent_size;      /* its share of the session's unsent_size */
    uint64_t progress_ns;    /* when its reply last grew or was sent */
};

/* The header block that is being decoded. */
struct rf_http2_block {
    size_t size;   /* decoded */
    unsigned seen; /* bits for the kinds of fields */
    bool is_trailer;
    bool is_malformed;
};

struct rf_http2_session {
    nghttp2_session *nghttp2;
    struct rf_list streams;      /* the open ones, oldest first */
    struct rf_list active;       /* those that are not parked, in the same order */
    uint64_t parked_until_ns;    /* when the parked streams need a pass; UINT64_MAX: never */
    size_t parked_requests_size; /* of their requests */
    struct rf_http2_stream
        *next_in_pass;       /* of a loop over `active`; it advances if that one closes */
    int32_t block_stream_id; /* the stream whose header block is incomplete; 0: none */
    struct rf_http2_block block;
    uint64_t resets_ns;   /* when the reset rate limiter's bucket is empty again */
    size_t unsent_size;   /* of all replies */
    uint64_t progress_ns; /* when DATA was last sent */
    uint64_t
        partial_since_ns;   /* since when a frame or header block has been incomplete; 0: none is */
    unsigned goaways_count; /* sent so far, of the two in a graceful shutdown */
    bool has_preface;
    bool has_settings; /* libnghttp2 accepts no other first frame */
    bool has_failed;   /* a GOAWAY with an error was written; `nghttp2` must not be used any more */

    /* Of one call of feed. */
    const struct rf_service_context *context;
    struct rf_client_state *client_state;
    uint8_t *out, *out_end;
    size_t answered;
    size_t work;       /* of this half of the turn: reading frames, or serving streams */
    size_t other_work; /* of the turn; it counts only for the worker's round */
    bool has_yielded;  /* to a busy worker */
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

/* NULL: it is not open. */
static inline struct rf_http2_stream *rf_http2_find(const struct rf_http2_session *session,
                                                    int32_t id)
{
    return nghttp2_session_get_stream_user_data(session->nghttp2, id);
}

static inline bool rf_http2_has_space(const struct rf_http2_session *session)
{
    return session->out_end - session->out >= RF_HTTP2_STEP_SPACE;
}

/* If this is true after rf_http2_flush, libnghttp2 holds only DATA that is paused or waits for
 * a window. */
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

#endif
