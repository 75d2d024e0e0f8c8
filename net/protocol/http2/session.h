/* SPDX-License-Identifier: MIT
 *
 * session.h - one connection of HTTP/2 in libnghttp2: frames become calls, and replies become
 * frames.
 */
#ifndef RF_NET_PROTOCOL_HTTP2_SESSION_H
#define RF_NET_PROTOCOL_HTTP2_SESSION_H

#include <nghttp2/nghttp2.h>

#include "core/base/list.h"
#include "net/api/rpc.h"

enum {
    /* A connection that has all the watches that it may have can make as many other calls. */
    RF_HTTP2_STREAMS_MAX = 2 * RF_WATCHES_CONNECTION_MAX,
    /* Each missed deadline is a reset, and a busy channel misses thousands in one bad second. */
    RF_HTTP2_RESETS_BURST = 10000,
    RF_HTTP2_RESETS_PER_S = 1000,
    RF_HTTP2_FRAME_SIZE_MAX = 9 + 16384, /* that libnghttp2 writes */
};

struct rf_http2_stream {
    struct rf_rpc call;
    struct rf_list_link link;
    int32_t id;
    size_t head_size;
    uint64_t moved_ns; /* when its reply last grew or was taken from */
    bool has_head;     /* all headers of the request have come */
    bool is_submitted; /* libnghttp2 knows of the reply */
    bool is_deferred;  /* libnghttp2 waits for more of the reply */
    bool is_reset;
};

struct rf_http2_session {
    nghttp2_session *frames;
    struct rf_watcher *watcher;
    const struct rf_answer_context *context; /* set it before each use of `frames` */
    struct rf_list streams;                  /* the oldest first */
    unsigned goaways_count;                  /* of the two that a stop sends */
};

/* Our SETTINGS are the first frame that it has to send. NULL: out of memory. */
struct rf_http2_session *rf_http2_session_new(struct rf_watcher *watcher);
void rf_http2_session_free(struct rf_http2_session *session); /* NULL is allowed */

/* Whether a reply has something that libnghttp2 does not know of. */
static inline bool rf_http2_has_news(const struct rf_http2_stream *stream)
{
    const struct rf_rpc_reply *reply = &stream->call.reply;
    if (!stream->is_submitted) {
        return reply->status != 0;
    }
    return stream->is_deferred && (reply->is_whole || rf_writer_size(&reply->body) > 0);
}

/* Hands it to libnghttp2. Returns 0, or its error. */
RF_NODISCARD int rf_http2_submit(struct rf_http2_session *session, struct rf_http2_stream *stream);

#endif
