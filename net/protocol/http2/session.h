/* SPDX-License-Identifier: MIT
 *
 * session.h - the state of one HTTP/2 connection, and the frames that end a stream or all of it.
 */
#ifndef RF_NET_PROTOCOL_HTTP2_SESSION_H
#define RF_NET_PROTOCOL_HTTP2_SESSION_H

#include <nghttp2/nghttp2.h>

#include "net/api/rpc.h"

enum {
    /* A connection that has all the watches that it may have can make as many other calls. */
    RF_HTTP2_STREAMS_MAX = 2 * RF_WATCHES_CONNECTION_MAX,
    /* Each missed deadline is a reset, and a busy channel misses thousands in one bad second. */
    RF_HTTP2_RESETS_BURST = 10000,
    RF_HTTP2_RESETS_PER_S = 1000,

    RF_HTTP2_HEAD_SIZE = 9,            /* of a frame */
    RF_HTTP2_PAYLOAD_SIZE_MAX = 16384, /* what every peer takes (4.2) */
    /* Free output with which any step can be taken: headers, trailers, and some small frames. */
    RF_HTTP2_STEP_ROOM = 4 * RF_RPC_FIELDS_SIZE_MAX,
    /* Some 60 lookups: one connection carries the calls of many threads. */
    RF_HTTP2_TURN_SIZE = 2 * RF_RPC_TURN_SIZE,
};

struct rf_http2_stream {
    struct rf_rpc call;
    uint32_t id;
    bool has_length;
    bool has_sent_head;
    bool has_sent_end;
    uint64_t length_left; /* of content-length */
    int64_t credit;       /* its window for replies, less the session's `initial_window` */
    size_t unsent_size;   /* its part of the session's */
    uint64_t moved_ns;    /* when its reply last grew or was sent */
};

/* The headers that are being read. */
struct rf_http2_block {
    uint32_t id; /* of their stream; 0: none are */
    unsigned frames_count;
    unsigned seen; /* bits for the kinds of fields */
    size_t size;
    bool is_trailer;
    bool ends_stream;
    bool is_malformed;
};

struct rf_http2_session {
    nghttp2_hd_inflater *inflater;
    struct rf_http2_block block;
    struct rf_http2_stream **streams; /* the open ones, by id */
    size_t streams_count;
    size_t streams_capacity;
    uint32_t last_id;  /* that the client has used */
    uint32_t taken_id; /* the last one that became a call */
    uint32_t
        reset_id; /* the highest that we have reset: frames up to it may still be on their way */
    uint64_t resets_ns; /* when all resets so far are forgiven */
    int64_t window;     /* for replies */
    int64_t initial_window;
    size_t received_size; /* of DATA, since our last WINDOW_UPDATE */
    size_t unsent_size;   /* of all replies */
    uint64_t moved_ns;    /* when DATA was last sent */
    uint64_t cut_ns;      /* since when the rest of a frame or of headers is missing; 0: none is */
    unsigned goaways_count; /* of the two that a stop sends */
    bool has_preface;
    bool has_settings;
    bool owes_table_size; /* the client has made its table smaller (RFC 7541, 4.2) */
    bool has_failed;

    /* Of one call of feed. */
    const struct rf_answer_context *context;
    struct rf_watcher *watcher;
    uint8_t *out, *out_end;
    size_t answered;
    size_t work_size; /* of this turn */
};

/* NULL: out of memory. */
struct rf_http2_session *rf_http2_session_new(void);
void rf_http2_session_free(struct rf_http2_session *session); /* NULL is allowed */

/* Opens the stream `last_id`. At a limit, or after the last GOAWAY, it stays closed. */
void rf_http2_open(struct rf_http2_session *session);

/* NULL: it is not open. */
struct rf_http2_stream *rf_http2_find(const struct rf_http2_session *session, uint32_t id);

/* Frees the stream, if it is open. */
void rf_http2_close(struct rf_http2_session *session, uint32_t id);

static inline bool rf_http2_has_room(const struct rf_http2_session *session)
{
    return session->out_end - session->out >= RF_HTTP2_STEP_ROOM;
}

static inline bool rf_http2_is_turn_over(const struct rf_http2_session *session)
{
    return session->work_size >= RF_HTTP2_TURN_SIZE;
}

/* Writes the head of a frame. Returns where its `size` bytes of payload belong. */
uint8_t *rf_http2_put(struct rf_http2_session *session, uint8_t type, uint8_t flags, uint32_t id,
                      size_t size);

void rf_http2_put_goaway(struct rf_http2_session *session, uint32_t last_id, uint32_t code,
                         const char *text);

/* Counts a reset by either side. A flood of them fails the session. */
void rf_http2_count_reset(struct rf_http2_session *session);

/* An error of a stream (5.4.2): sends RST_STREAM, and closes it. */
void rf_http2_reset(struct rf_http2_session *session, uint32_t id, uint32_t code);

/* An error of the connection (5.4.1): sends GOAWAY with a short text, and sets `has_failed`. */
void rf_http2_fail(struct rf_http2_session *session, uint32_t code, const char *text);

#endif
