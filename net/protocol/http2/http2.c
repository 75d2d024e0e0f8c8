/* SPDX-License-Identifier: MIT
 *
 * Input is read only when all frames that can be sent have found room. So a client that does not
 * read cannot make frames pile up. A client that reads but opens no window holds replies: from a
 * limit on, its other calls wait.
 */
#include "net/protocol/http2/http2.h"

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/value/bytes.h"
#include "net/api/api.h"
#include "net/protocol/http/http.h"
#include "net/protocol/http2/session.h"

enum {
    GOAWAY_SIZE = 9 + 8,            /* without a text; it ends with the last stream and the code */
    INPUT_STEP_SIZE = 8 * 1024,     /* one receive; fewer PINGs than libnghttp2 takes for a flood */
    REPLIES_SIZE_MAX = 1024 * 1024, /* unsent, of one connection; and one more reply */
    REQUESTS_SIZE_MAX = 2 * RF_GRPC_MESSAGE_SIZE_MAX, /* kept, of one connection */
    STREAMS_SHORT_MAX = 8, /* that a connection may keep open while buffers are short */
    JOIN_WAIT_MS = 2000,   /* from the start; clients of the Go registry give a call 5 s */
    JOIN_LOOK_MS = 20,
};

/* One call of feed. */
struct run {
    struct rf_http2_session *session;
    const struct rf_answer_context *context;
    const uint8_t *in, *in_end;
    uint8_t *out, *out_end;
    size_t answered;
    uint64_t deadline_ns;
    int error; /* of libnghttp2: the session cannot go on */
};

static void note(struct run *run, ssize_t result)
{
    if (result < 0 && run->error == 0) {
        run->error = (int)result;
    }
}

static void put_frame(struct run *run, const uint8_t *frame, size_t size)
{
    RF_ASSERT(size <= (size_t)(run->out_end - run->out));
    run->out = mempcpy(run->out, frame, size);
    if (frame[3] == NGHTTP2_GOAWAY && rf_load_be32(frame + GOAWAY_SIZE - 4) != NGHTTP2_NO_ERROR) {
        rf_counter_add(&run->context->counters->connections_closed_malformed, 1);
    }
}

/* Writes all frames that can be sent. False: there is no room. */
static bool send_frames(struct run *run)
{
    while (run->out_end - run->out >= RF_HTTP2_FRAME_SIZE_MAX) {
        const uint8_t *frame;
        const ssize_t size =
            run->error != 0 ? 0 : nghttp2_session_mem_send(run->session->frames, &frame);
        if (size <= 0) {
            note(run, size);
            return true;
        }
        put_frame(run, frame, (size_t)size);
    }
    return false;
}

/* Answers the calls that are due. Returns whether there was one. */
static bool answer_calls(struct run *run)
{
    const struct rf_answer_context *context = run->context;
    const size_t size_max = rf_buffer_pool_is_scarce(context->pool) ? 1 : REPLIES_SIZE_MAX;
    size_t size = 0;
    bool has_answered = false;
    RF_LIST_EACH(stream, &run->session->streams, struct rf_http2_stream, link) {
        size += rf_writer_size(&stream->call.reply.body);
    }
    RF_LIST_EACH(stream, &run->session->streams, struct rf_http2_stream, link) {
        struct rf_rpc *call = &stream->call;
        if (size < size_max && rf_rpc_is_due(call, context)) {
            rf_api_answer(call, context);
            size += rf_writer_size(&call->reply.body);
            stream->moved_ns = context->now_ns;
            has_answered = true;
        }
        if (rf_http2_has_news(stream)) {
            run->answered += !stream->is_submitted;
            has_answered = true;
            note(run, rf_http2_submit(run->session, stream));
        }
    }
    return has_answered;
}

static void reset(struct run *run, struct rf_http2_stream *stream, uint32_t code)
{
    stream->is_reset = true;
    note(run, nghttp2_submit_rst_stream(run->session->frames, NGHTTP2_FLAG_NONE, stream->id, code));
}

/* Ends a stream whose client is late. Returns when to look again; 0: it has ended just now. */
static uint64_t expire(struct run *run, struct rf_http2_stream *stream)
{
    const struct rf_answer_context *context = run->context;
    struct rf_rpc *call = &stream->call;
    if (call->reply.is_whole || rf_writer_size(&call->reply.body) > 0) {
        if (context->now_ns < stream->moved_ns + context->patience_ns) {
            return stream->moved_ns + context->patience_ns;
        }
        const bool is_sent =
            nghttp2_session_get_stream_local_close(run->session->frames, stream->id) == 1;
        reset(run, stream, is_sent ? NGHTTP2_NO_ERROR : NGHTTP2_CANCEL);
        return 0;
    }
    if (!call->request.is_whole && call->reply.status == 0) {
        return rf_rpc_await_request(call, context);
    }
    return call->wake_ns > context->now_ns ? call->wake_ns
                                           : UINT64_MAX; /* it waits for other replies */
}

/* Holds the streams that stay open to the limits, and finds the deadline. Returns whether one has
 * ended. */
static bool limit_streams(struct run *run)
{
    const bool is_short = rf_buffer_pool_is_short(run->context->pool);
    size_t count = 0;
    size_t size = 0;
    run->deadline_ns = UINT64_MAX;
    RF_LIST_EACH(stream, &run->session->streams, struct rf_http2_stream, link) {
        if (stream->is_reset) {
            continue;
        }
        const struct rf_rpc_request *request = &stream->call.request;
        count += stream->call.watch == NULL; /* no watch begins while buffers are scarce */
        size += rf_writer_size(&request->target) + rf_writer_size(&request->body);
        if (size > REQUESTS_SIZE_MAX || (is_short && count > STREAMS_SHORT_MAX)) {
            rf_rpc_count_failure(&stream->call, 429);
            reset(run, stream,
                  stream->is_submitted ? NGHTTP2_ENHANCE_YOUR_CALM : NGHTTP2_REFUSED_STREAM);
            run->deadline_ns = 0;
        } else {
            run->deadline_ns = rf_earlier(run->deadline_ns, expire(run, stream));
        }
    }
    return run->deadline_ns == 0;
}

/* The first GOAWAY refuses no call, since some clients do not repeat a refused one. The second
 * names the last call. Returns whether one is to be sent. */
static bool say_goodbye(struct run *run)
{
    struct rf_http2_session *session = run->session;
    if (!run->context->is_stopping || session->goaways_count == 2) {
        return false;
    }
    if (session->goaways_count == 0) {
        note(run, nghttp2_submit_shutdown_notice(session->frames));
    } else if (run->context->now_ns >= run->context->goodbye_ns) {
        const int32_t last = nghttp2_session_get_last_proc_stream_id(session->frames);
        note(run, nghttp2_submit_goaway(session->frames, NGHTTP2_FLAG_NONE, last, NGHTTP2_NO_ERROR,
                                        NULL, 0));
    } else {
        run->deadline_ns = rf_earlier(run->deadline_ns, run->context->goodbye_ns);
        return false;
    }
    session->goaways_count++;
    return true;
}

/* Returns whether there was input. */
static bool receive(struct run *run)
{
    const size_t left = (size_t)(run->in_end - run->in);
    const size_t size = left < INPUT_STEP_SIZE ? left : INPUT_STEP_SIZE;
    if (size > 0) {
        note(run, nghttp2_session_mem_recv(run->session->frames, run->in, size));
        run->in += size;
    }
    return size > 0;
}

/* A session that has failed writes nothing more, so this GOAWAY is made here. */
static void put_failure(struct run *run)
{
    const uint32_t code = run->error == NGHTTP2_ERR_BAD_CLIENT_MAGIC ? NGHTTP2_PROTOCOL_ERROR
                          : run->error == NGHTTP2_ERR_NOMEM          ? NGHTTP2_INTERNAL_ERROR
                                                                     : NGHTTP2_ENHANCE_YOUR_CALM;
    uint8_t frame[GOAWAY_SIZE] = {0, 0, 8, NGHTTP2_GOAWAY};
    rf_store_be32(frame + GOAWAY_SIZE - 8,
                  (uint32_t)nghttp2_session_get_last_proc_stream_id(run->session->frames));
    rf_store_be32(frame + GOAWAY_SIZE - 4, code);
    put_frame(run, frame, sizeof(frame));
}

static enum rf_protocol_status converse(struct run *run)
{
    nghttp2_session *frames = run->session->frames;
    do {
        if (!send_frames(run)) {
            return RF_PROTOCOL_ROOM;
        }
        if (run->error != 0) {
            put_failure(run);
            return RF_PROTOCOL_CLOSE;
        }
        if (!nghttp2_session_want_read(frames)) {
            return RF_PROTOCOL_CLOSE;
        }
    } while (answer_calls(run) || receive(run) || limit_streams(run) || say_goodbye(run));
    return RF_PROTOCOL_MORE;
}

/* A gRPC client uses a connection as soon as it has our SETTINGS, and does not repeat a call that
 * got UNAVAILABLE. So the SETTINGS wait for the join, and the client stays with other registries.
 * The input waits too, as long as it is small. */
static bool waits_for_join(const struct rf_answer_context *context, size_t in_size)
{
    return context->catalog->contact == RF_CONTACT_UNJOINED && !context->is_stopping &&
           context->now_ns < context->info->started_ns + JOIN_WAIT_MS * RF_MS &&
           in_size < INPUT_STEP_SIZE;
}

static enum rf_protocol_status feed(struct rf_peer *peer, const struct rf_answer_context *context,
                                    const uint8_t *in, size_t in_size, uint8_t *out,
                                    size_t out_size, struct rf_protocol_result *ret_result)
{
    if (peer->state == NULL && waits_for_join(context, in_size)) {
        *ret_result =
            (struct rf_protocol_result){.deadline_ns = context->now_ns + JOIN_LOOK_MS * RF_MS};
        return RF_PROTOCOL_MORE;
    }
    if (peer->state == NULL && (peer->state = rf_http2_session_new(&peer->watcher)) == NULL) {
        rf_counter_add(&context->counters->connections_closed_memory, 1);
        *ret_result = (struct rf_protocol_result){0};
        return RF_PROTOCOL_CLOSE;
    }
    struct run run = {.session = peer->state,
                      .context = context,
                      .in = in,
                      .in_end = in + in_size,
                      .out = out,
                      .out_end = out + out_size};
    run.session->context = context;
    const enum rf_protocol_status status = converse(&run);
    *ret_result = (struct rf_protocol_result){
        .consumed = (size_t)(run.in - in),
        .written = (size_t)(run.out - out),
        .answered = run.answered,
        .need = status == RF_PROTOCOL_ROOM ? RF_HTTP2_FRAME_SIZE_MAX : 0,
        .deadline_ns =
            status == RF_PROTOCOL_MORE && run.deadline_ns != UINT64_MAX ? run.deadline_ns : 0,
    };
    return status;
}

static void end(struct rf_peer *peer)
{
    rf_http2_session_free(peer->state);
    peer->state = NULL;
}

const struct rf_protocol rf_http2_protocol = {
    .feed = feed, .tell = rf_http_tell, .end = end, .has_no_idle_timeout = true};
