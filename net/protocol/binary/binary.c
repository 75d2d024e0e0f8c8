/* SPDX-License-Identifier: MIT */
#include "net/protocol/binary/binary.h"

#include <errno.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/protocol/binary/lease.h"
#include "net/protocol/binary/lookups.h"
#include "net/protocol/binary/operations.h"
#include "net/protocol/binary/watch.h"

/* The phase of a peer: what the next input is. */
enum { PREFACE, REQUESTS, NOTHING, REVOKED /* nothing, after the error that is due */ };

/* The payload of each operation with RF_ACCESS_READ begins with its group. Successful lookups of
 * one key bypass this table: rf_binary_answer_lookups answers them, and passes only the failures to
 * answer_one. */
static const struct operation {
    rf_binary_handler *answer;
    enum rf_method method;
    enum rf_access access;
} operations[RF_BINARY_OPERATIONS_COUNT] = {
    [RF_WIRE_NONE] = {rf_binary_answer_unknown, RF_METHOD_UNKNOWN, RF_ACCESS_HEALTH},
    [RF_WIRE_MATCH] = {rf_binary_fail_lookup, RF_METHOD_MATCH, RF_ACCESS_READ},
    [RF_WIRE_MATCH_MANY] = {rf_binary_answer_match_many, RF_METHOD_MATCH_MANY, RF_ACCESS_READ},
    [RF_WIRE_OWNERS] = {rf_binary_fail_lookup, RF_METHOD_OWNERS, RF_ACCESS_READ},
    [RF_WIRE_MEMBERS] = {rf_binary_answer_members, RF_METHOD_MEMBERS, RF_ACCESS_READ},
    [RF_WIRE_GROUPS] = {rf_binary_answer_groups, RF_METHOD_GROUPS, RF_ACCESS_LIST},
    [RF_WIRE_INFO] = {rf_binary_answer_info, RF_METHOD_INFO, RF_ACCESS_MONITOR},
    [RF_WIRE_PING] = {rf_binary_answer_ping, RF_METHOD_PING, RF_ACCESS_HEALTH},
    [RF_WIRE_WATCH] = {rf_binary_answer_watch, RF_METHOD_WATCH, RF_ACCESS_READ},
    [RF_WIRE_REGISTER] = {rf_binary_answer_lease, RF_METHOD_REGISTER, RF_ACCESS_REGISTER},
    [RF_WIRE_DEREGISTER] = {rf_binary_answer_lease, RF_METHOD_DEREGISTER, RF_ACCESS_REGISTER},
    [RF_WIRE_AUTH] = {rf_binary_answer_auth, RF_METHOD_AUTH,
                      RF_ACCESS_HEALTH}, /* it judges the new token */
    [RF_WIRE_GOSSIP] = {rf_binary_answer_gossip, RF_METHOD_GOSSIP, RF_ACCESS_HEALTH},
    [RF_WIRE_REGISTRIES] = {rf_binary_answer_watch, RF_METHOD_WATCH, RF_ACCESS_LIST},
    [RF_WIRE_DEREGISTER_CRASHED] = {rf_binary_answer_lease, RF_METHOD_DEREGISTER,
                                    RF_ACCESS_REGISTER},
    [RF_WIRE_MATCH_WITH] = {rf_binary_fail_lookup, RF_METHOD_MATCH, RF_ACCESS_READ},
    [RF_WIRE_OWNERS_ACROSS_ZONES] = {rf_binary_fail_lookup, RF_METHOD_OWNERS, RF_ACCESS_READ},
};

enum rf_access rf_binary_access(enum rf_wire_op op)
{
    return operations[op].access;
}

static void end_batch(struct rf_peer *peer)
{
    struct rf_binary_state *state = peer->state;
    if (state != nullptr) {
        free(state->batch);
        state->batch = nullptr;
    }
}

static enum answer answer_one(struct run *run, const struct request *request)
{
    const uint8_t op = request->header.op;
    const struct operation *operation =
        &operations[op < RF_BINARY_OPERATIONS_COUNT ? op : RF_WIRE_NONE];
    const size_t offset = run->written;
    run->code = RF_CODE_OK;
    run->mark = RF_REPLY_MARK_NONE;
    enum answer answer = NO_SPACE;
    if (admit(run, request, operation->access, &answer)) {
        answer = operation->answer(run, request);
        rf_count_insecure(run->context, run->peer->token, operation->access, answer != NO_SPACE);
    }
    run->work += REQUEST_WORK_SIZE + (run->written - offset) / 32;
    if (run->mark != RF_REPLY_MARK_NONE) {
        mark_replies(run, offset, run->mark);
    }
    count_requests(run, operation->method, run->code, answer != NO_SPACE && answer != STARTED);
    if (answer == ANSWERED || answer == STARTED) {
        run->answered++;
    }
    if (answer != NO_SPACE) {
        end_batch(run->peer);
        run->consumed += RF_WIRE_HEADER_SIZE + request->header.payload_size;
    }
    return answer == STARTED ? ANSWERED : answer;
}

/* Always closes: after a bad header, the start of the next frame is unknown. */
static enum answer refuse_header(struct run *run, const struct rf_wire_header *header)
{
    struct rf_error err = {};
    int code = rf_wire_request_header_check(header, &err);
    enum answer answer = reply_refused(run, header, code, &err);
    count_requests(run, RF_METHOD_UNKNOWN, run->code, answer != NO_SPACE);
    return answer == ANSWERED ? CLOSE : answer;
}

/* Answers until the input is consumed, the output is full, the turn is over, or the connection must
 * close. */
static enum rf_protocol_status answer_all(struct run *run)
{
    for (;;) {
        size_t left = run->in_size - run->consumed;
        if (left < RF_WIRE_HEADER_SIZE) {
            run->need = RF_WIRE_HEADER_SIZE;
            return RF_PROTOCOL_NEED_INPUT;
        }
        const uint8_t *frame = run->in + run->consumed;
        struct request request = {rf_wire_header_load(frame), frame + RF_WIRE_HEADER_SIZE};
        enum answer answer;
        if (rf_wire_request_header_check(&request.header, nullptr) < 0) {
            answer = refuse_header(run, &request.header);
        } else if (left - RF_WIRE_HEADER_SIZE < request.header.payload_size) {
            run->need = RF_WIRE_HEADER_SIZE + request.header.payload_size;
            return RF_PROTOCOL_NEED_INPUT;
        } else if (RF_UNLIKELY(must_yield(run, &request.header))) {
            answer = end_turn(run);
        } else if (rf_binary_is_lookup(request.header.op)) {
            answer = rf_binary_answer_lookups(run, &request, answer_one);
        } else {
            answer = answer_one(run, &request);
        }
        if (answer != ANSWERED) {
            return answer == CLOSE ? RF_PROTOCOL_CLOSE : RF_PROTOCOL_NEED_OUTPUT;
        }
    }
}

/* Returns whether the preface is complete and valid. */
static bool take_preface(struct run *run, enum rf_protocol_status *ret_status)
{
    struct rf_error err = {};
    int code = rf_wire_preface_check(run->in, run->in_size, &err);
    if (code == 0) {
        run->peer->client_state.binary_phase = REQUESTS;
        run->consumed = RF_WIRE_PREFACE_SIZE;
        return true;
    }
    if (code == RF_EMORE) {
        run->need = RF_WIRE_PREFACE_SIZE;
        *ret_status = RF_PROTOCOL_NEED_INPUT;
        return false;
    }
    *ret_status = RF_PROTOCOL_CLOSE;
    if (code == RF_EVERSION) {
        const struct rf_wire_header none = {.op = RF_WIRE_NONE};
        if (reply_error(run, &none, RF_CODE_UNIMPLEMENTED, err.text) == NO_SPACE) {
            *ret_status = RF_PROTOCOL_NEED_OUTPUT;
        } else {
            count_requests(run, RF_METHOD_UNKNOWN, run->code, 1);
        }
    }
    return false;
}

/* Ends a connection in the phase REVOKED. */
static enum rf_protocol_status announce_revocation(struct run *run)
{
    const struct rf_wire_header none = {.op = RF_WIRE_NONE};
    struct rf_error err = {};
    if (rf_authorize(run->context, run->peer->token, RF_ACCESS_LIST, (struct rf_slice){}, &err) ==
        0) {
        (void)rf_error_set(&err, -EACCES,
                           "the token has lost a grant that a watch or a lease needs; restore "
                           "it in the tokens file of the registries, and send them SIGHUP");
    }
    if (reply_error(run, &none, rf_code_of_error(err.code), err.text) == NO_SPACE) {
        return RF_PROTOCOL_NEED_OUTPUT;
    }
    run->peer->client_state.binary_phase = NOTHING;
    return RF_PROTOCOL_CLOSE;
}

static bool reauthorize(struct rf_peer *peer, const struct rf_service_context *context)
{
    const bool was_valid = rf_token_is_valid(peer->token);
    peer->token = rf_token_after_reload(context, peer->token);
    if (was_valid == rf_token_is_valid(peer->token) &&
        rf_binary_watches_are_authorized(peer, context) &&
        rf_binary_leases_are_authorized(peer, context)) {
        return false;
    }
    rf_watches_end(context->watches, &peer->client_state);
    rf_binary_leases_end(peer);
    peer->client_state.binary_phase = REVOKED;
    return true;
}

static enum rf_protocol_status feed(struct rf_peer *peer, const struct rf_service_context *context,
                                    const uint8_t *in, size_t in_size, uint8_t *out,
                                    size_t out_size, struct rf_protocol_result *ret_result)
{
    struct run run = {.peer = peer,
                      .context = context,
                      .in = in,
                      .in_size = in_size,
                      .out = out,
                      .out_size = out_size};
    enum rf_protocol_status status = RF_PROTOCOL_CLOSE;
    size_t written = 0;
    /* The replies to writes that have ended come first. */
    const bool has_space =
        peer->state == nullptr || rf_binary_leases_step(peer, context, out, out_size, &written);
    run.written = written;
    if (!has_space) {
        run.need = RF_WIRE_LEASE_REPLY_SIZE_MAX;
        status = RF_PROTOCOL_NEED_OUTPUT;
    } else if (peer->client_state.binary_phase == REQUESTS ||
               (peer->client_state.binary_phase == PREFACE && take_preface(&run, &status))) {
        status = answer_all(&run);
    } else if (peer->client_state.binary_phase == REVOKED) {
        status = announce_revocation(&run);
    }
    if (status == RF_PROTOCOL_CLOSE) {
        rf_counter_add(&context->counters->connections_closed_malformed,
                       peer->client_state.binary_phase != NOTHING);
        peer->client_state.binary_phase = NOTHING;
        run.consumed = in_size; /* discard the rest */
        run.need = 0;
    }
    RF_ASSERT(run.consumed <= in_size && run.written <= out_size);
    RF_ASSERT(status != RF_PROTOCOL_NEED_OUTPUT || run.is_turn_over || run.awaits_ring ||
              run.need > out_size - run.written); /* guarantees progress */
    *ret_result = (struct rf_protocol_result){.consumed = run.consumed,
                                              .written = run.written,
                                              .answered = run.answered,
                                              .need = run.need,
                                              .work = run.work,
                                              .is_turn_over = run.is_turn_over};
    if (RF_UNLIKELY(peer->state != nullptr) && status != RF_PROTOCOL_CLOSE && !run.is_turn_over) {
        ret_result->deadline_ns = rf_binary_leases_deadline_ns(peer, context->now_ns);
    }
    if (RF_UNLIKELY(run.awaits_ring)) {
        ret_result->is_turn_over = true;
        const uint64_t lease_ns = ret_result->deadline_ns;
        ret_result->deadline_ns =
            rf_earlier(context->now_ns + RF_S, lease_ns != 0 ? lease_ns : UINT64_MAX);
    }
    return status;
}

const struct rf_protocol rf_binary_protocol = {.feed = feed,
                                               .notify = rf_binary_notify,
                                               .finish = rf_binary_finish,
                                               .reauthorize = reauthorize,
                                               .end = rf_binary_leases_end,
                                               .wants_bulk = true};
