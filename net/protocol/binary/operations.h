/* SPDX-License-Identifier: MIT
 *
 * operations.h - what the handlers of the binary protocol share. The lookups are in lookups.c, and
 * the other operations are in operations.c.
 *
 * Requests are charged in units of "work" (net/service/work.h). A connection gets a limited amount
 * at a time, its "turn". A worker is "busy" once it has used the budget of its current round.
 */
#pragma once

#include "core/base/clock.h"
#include "net/protocol/binary/status.h"
#include "net/protocol/protocol.h"
#include "net/service/authorize.h"
#include "net/service/lookup.h"
#include "net/service/work.h"

/* The largest error frame. */
constexpr int ERROR_SIZE_MAX = RF_WIRE_HEADER_SIZE + RF_WIRE_ERROR_TEXT_SIZE_MAX;
/* The work of one turn: two pages of a list, or up to 30 000 binary lookups, which cost far
 * less than those over HTTP. */
constexpr int TURN_SIZE = 64 * 1024;
constexpr int REQUEST_WORK_SIZE = 32; /* the fixed work of any request but a successful MATCH */

/* The state of one call of rf_protocol.feed, which answers the requests in `in`. */
struct run {
    struct rf_peer *peer;
    const struct rf_service_context *context;
    const uint8_t *in;
    size_t in_size;
    size_t consumed; /* bytes of `in` whose requests are done */
    uint8_t *out;
    size_t out_size;
    size_t written;    /* bytes of replies in `out` */
    size_t answered;   /* requests that were answered, or whose writes were started */
    size_t need;       /* bytes of input, or of free output, without which it cannot continue */
    size_t work;       /* done so far in this call */
    bool is_turn_over; /* The next request must wait for the connection's next turn. */
    bool awaits_ring;  /* The next request must wait until its group's ring is built. */

    /* The group of the last lookup, so that consecutive lookups find it only once. */
    struct rf_slice group_name; /* points into `in`; empty: none yet */
    struct rf_result found;     /* the group with that name, or the error */

    /* The reply that is being written. */
    enum rf_code code; /* the outcome, for metrics */

    /* How the reply's status must show that the answer is not current: not at all, as alone, or as
     * stale (enum rf_cluster_state). mark_replies applies it after the handler. */
    enum rf_reply_mark mark;
};

/* The result of a handler. */
enum answer {
    ANSWERED,
    STARTED, /* lease.c answers and counts this write when it ends, which may be at once. */
    /* Nothing was written, and the request is passed again later. run->need is set. The cause is a
     * full output buffer, unless run->is_turn_over or run->awaits_ring is set. */
    NO_SPACE,
    CLOSE, /* The connection must close, after the output that was written. */
};

/* A complete request frame. */
struct request {
    struct rf_wire_header header;
    const uint8_t *payload;
};

static inline uint8_t *out_at(const struct run *run)
{
    return run->out + run->written;
}

static inline size_t out_space(const struct run *run)
{
    return run->out_size - run->written;
}

static inline enum answer no_space(struct run *run, size_t need)
{
    run->need = need;
    return NO_SPACE;
}

/* Commits an encoded frame of `size` bytes. 0 means that it did not fit, and needs `need` bytes. */
static inline enum answer wrote(struct run *run, size_t size, size_t need)
{
    if (size == 0) {
        return no_space(run, need);
    }
    run->written += size;
    return ANSWERED;
}

static inline enum answer reply_error(struct run *run, const struct rf_wire_header *header,
                                      enum rf_code code, const char *text)
{
    size_t size = rf_wire_error_encode(out_at(run), out_space(run), header->op,
                                       rf_binary_error_status(code), header->request_id, text);
    run->code = code;
    return wrote(run, size, ERROR_SIZE_MAX);
}

/* Replies with the error in `result`, or waits for up to RF_RING_WAIT_MS if only the ring is
 * missing. The message omits the group name: the client knows it, and it may contain any bytes. */
static inline enum answer reply_result(struct run *run, const struct rf_wire_header *header,
                                       const struct rf_result *result)
{
    const uint16_t waited_s =
        (uint16_t)(run->context->now_ns / RF_S - run->peer->client_state.ring_since_s);
    run->awaits_ring = result->unbuilt != nullptr && waited_s <= RF_RING_WAIT_MS / 1000;
    if (run->awaits_ring) {
        return no_space(run, 1);
    }
    return reply_error(run, header, result->code, result->message);
}

/* Replies to a request that its decoder rejected with `error`. A malformed one ends the connection.
 */
static inline enum answer reply_refused(struct run *run, const struct rf_wire_header *header,
                                        int error, const struct rf_error *err)
{
    const enum rf_code code = error == RF_ELIMIT ? RF_CODE_TOO_LARGE : RF_CODE_INVALID_ARGUMENT;
    const enum answer answer = reply_error(run, header, code, err->text);
    return answer == ANSWERED && code != RF_CODE_TOO_LARGE ? CLOSE : answer;
}

/* Returns whether the request is authorized. If not, *ret_answer is the result of refusing it. */
static inline bool admit(struct run *run, const struct request *request, enum rf_access access,
                         enum answer *ret_answer)
{
    struct rf_wire_match_request head = {}; /* the handler refuses a malformed group */
    if (access == RF_ACCESS_READ &&
        rf_wire_match_request_decode(request->payload, request->header.payload_size, &head,
                                     nullptr) < 0) {
        return true;
    }
    struct rf_error err; /* not cleared, which would cost more than a lookup */
    if (rf_authorize(run->context, run->peer->token, access, head.group, &err) == 0) {
        rf_note_access(&run->peer->client_state, run->peer->token, access);
        return true;
    }
    *ret_answer = reply_error(run, &request->header, rf_code_of_error(err.code), err.text);
    return false;
}

static inline enum answer end_turn(struct run *run)
{
    run->is_turn_over = true;
    return no_space(run, 1);
}

/* Marks the replies from `offset` on as not current. Patching them keeps this off the fast path. */
static inline void mark_replies(const struct run *run, size_t offset, enum rf_reply_mark mark)
{
    for (uint8_t *frame = run->out + offset; frame < out_at(run);) {
        const struct rf_wire_header header = rf_wire_header_load(frame);
        if (header.status == RF_WIRE_OK) {
            rf_wire_set_status(frame, rf_binary_status_of(mark));
        } else if (header.status == RF_WIRE_NOT_FOUND) {
            /* The mark is "alone", because a stale registry replies UNAVAILABLE instead. */
            rf_wire_set_status(frame, RF_WIRE_NOT_FOUND_ALONE);
        }
        frame += RF_WIRE_HEADER_SIZE + header.payload_size;
    }
}

static inline void count_requests(const struct run *run, enum rf_method method, enum rf_code code,
                                  size_t count)
{
    rf_requests_count(&run->context->counters->requests, RF_VIA_BINARY, method, code, count);
}

/* Whether a request is so cheap that even a busy worker answers it at once. */
static inline bool is_light(const struct rf_wire_header *header)
{
    const uint8_t op = header->op;
    return op == RF_WIRE_REGISTER ||
           (op != RF_WIRE_MEMBERS && op != RF_WIRE_GROUPS && op != RF_WIRE_INFO &&
            header->payload_size <= RF_LIGHT_KEYS_SIZE_MAX);
}

/* The work after which the connection's turn ends. */
static inline size_t turn_size(const struct run *run)
{
    return run->context->is_busy ? RF_LIGHT_WORK_SIZE : TURN_SIZE;
}

/* Whether the request `next` must wait for the connection's next turn. */
static inline bool must_yield(const struct run *run, const struct rf_wire_header *next)
{
    return run->work >= turn_size(run) || (run->context->is_busy && !is_light(next));
}

typedef enum answer rf_binary_handler(struct run *run, const struct request *request);

rf_binary_handler rf_binary_answer_members, rf_binary_answer_groups, rf_binary_answer_info,
    rf_binary_answer_ping, rf_binary_answer_watch, rf_binary_answer_lease, rf_binary_answer_auth,
    rf_binary_answer_gossip, rf_binary_answer_unknown;
