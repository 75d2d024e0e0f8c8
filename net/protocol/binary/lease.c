/* SPDX-License-Identifier: MIT */
#include "net/protocol/binary/lease.h"

#include <errno.h>
#include <stdlib.h>

#include "core/base/clock.h"
#include "net/protocol/binary/status.h"
#include "net/service/write/write.h"

struct call {
    struct rf_list_link link;
    struct rf_pending_write *pending;
    uint32_t request_id;
};

static enum rf_method method_of(const struct rf_lease_request *request)
{
    return request->op == RF_LEASE_DELETE ? RF_METHOD_DEREGISTER : RF_METHOD_REGISTER;
}

static size_t encode(uint8_t *out, enum rf_wire_op op, uint32_t request_id,
                     const struct rf_write_step *step)
{
    static const enum rf_wire_lease_result results[RF_CODES_COUNT] = {
        [RF_CODE_UNCONFIRMED] = RF_WIRE_LEASE_UNCONFIRMED,
        [RF_CODE_SUPERSEDED] = RF_WIRE_LEASE_SUPERSEDED,
        [RF_CODE_ALREADY_EXISTS] = RF_WIRE_LEASE_CONFLICT,
        [RF_CODE_DELETED] = RF_WIRE_LEASE_DELETED,
        [RF_CODE_INVALID_ARGUMENT] = RF_WIRE_LEASE_INVALID,
    };
    /* A code without an entry reads as RF_WIRE_LEASE_CONFIRMED, which is 0. Such a failure is sent
     * as an error frame. */
    if (step->code != RF_CODE_OK && results[step->code] == RF_WIRE_LEASE_CONFIRMED) {
        return rf_wire_error_encode(out, RF_WIRE_LEASE_REPLY_SIZE_MAX, op,
                                    rf_binary_error_status(step->code), request_id, step->message);
    }
    const struct rf_wire_lease_reply reply = {
        .result = results[step->code],
        .instance = step->instance,
        .ttl_s = (uint16_t)step->ttl_s,
        .message = rf_slice_text(step->message != nullptr ? step->message : ""),
    };
    return rf_wire_lease_reply_encode(out, op, request_id, &reply);
}

static void end_call(struct rf_binary_state *state, struct call *call, enum rf_code code)
{
    rf_requests_count(state->requests, RF_VIA_BINARY, method_of(&call->pending->request), code, 1);
    rf_service_end_write(state->writes, call->pending);
    rf_list_remove(&state->calls, &call->link);
    state->calls_count--;
    free(call);
}

struct rf_binary_state *rf_binary_state_of(struct rf_peer *peer,
                                           const struct rf_service_context *context)
{
    if (peer->state == nullptr &&
        (peer->state = malloc(sizeof(struct rf_binary_state))) != nullptr) {
        *(struct rf_binary_state *)peer->state =
            (struct rf_binary_state){.writes = context->writes,
                                     .requests = &context->counters->requests,
                                     .wake_ns = UINT64_MAX};
    }
    return peer->state;
}

static int start(struct rf_peer *peer, const struct rf_service_context *context,
                 const struct rf_lease_request *request, uint32_t request_id, struct rf_error *err)
{
    struct rf_binary_state *state = rf_binary_state_of(peer, context);
    if (state != nullptr && state->calls_count == RF_BINARY_LEASES_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "this connection has %d pending writes, the limit; wait for a reply",
                            RF_BINARY_LEASES_MAX);
    }
    struct call *call = state != nullptr ? malloc(sizeof(*call)) : nullptr;
    if (call == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for a write; retry on another registry");
    }
    *call = (struct call){.request_id = request_id};
    const struct rf_write_caller caller = {
        .client_state = &peer->client_state, .is_woken = &state->is_woken, .token = peer->token};
    const int code = rf_service_start_lease(context, &caller, request, &call->pending, err);
    if (code < 0) {
        free(call);
        return code;
    }
    rf_list_append(&state->calls, &call->link);
    state->calls_count++;
    state->wake_ns = rf_earlier(state->wake_ns, context->now_ns + RF_WRITE_TIMEOUT_MS * RF_MS);
    return 0;
}

size_t rf_binary_lease_start(struct rf_peer *peer, const struct rf_service_context *context,
                             const struct rf_lease_request *request, uint32_t request_id,
                             uint8_t out[RF_WIRE_LEASE_REPLY_SIZE_MAX])
{
    const struct rf_write_caller caller = {.client_state = &peer->client_state,
                                           .token = peer->token};
    struct rf_write_step step;
    struct rf_error err = {};
    if (!rf_service_renew_lease(context, &caller, request, &step)) {
        const int code = start(peer, context, request, request_id, &err);
        if (code == 0) {
            return 0;
        }
        step = (struct rf_write_step){
            .is_ended = true, .code = rf_code_of_error(code), .message = err.text};
    }
    rf_requests_count(&context->counters->requests, RF_VIA_BINARY, method_of(request), step.code,
                      1);
    return encode(out, rf_wire_lease_op(request), request_id, &step);
}

bool rf_binary_leases_step(struct rf_peer *peer, const struct rf_service_context *context,
                           uint8_t *out, size_t out_size, size_t *written)
{
    struct rf_binary_state *state = peer->state;
    if (!state->is_woken && context->now_ns < state->wake_ns) {
        return true;
    }
    uint64_t wake_ns = UINT64_MAX;
    for (struct rf_list_link *next = state->calls.first; next != nullptr;) {
        struct call *call = RF_CONTAINER(next, struct call, link);
        next = next->next;
        if (out_size - *written < RF_WIRE_LEASE_REPLY_SIZE_MAX) {
            return false;
        }
        const struct rf_write_step step = rf_service_step_lease(context, call->pending);
        if (step.is_ended) {
            *written += encode(out + *written, rf_wire_lease_op(&call->pending->request),
                               call->request_id, &step);
            end_call(state, call, step.code);
        } else {
            wake_ns = rf_earlier(wake_ns, step.wake_ns);
        }
    }
    state->is_woken = false;
    state->wake_ns = wake_ns;
    return true;
}

bool rf_binary_leases_are_authorized(const struct rf_peer *peer,
                                     const struct rf_service_context *context)
{
    const struct rf_binary_state *state = peer->state;
    if (state == nullptr) {
        return true;
    }
    if (!rf_service_may_hold_leases(context, peer->token, &peer->client_state)) {
        return false;
    }
    RF_LIST_EACH(call, &state->calls, struct call, link) {
        if (rf_service_reauthorize_lease(context, peer->token, call->pending, nullptr) < 0) {
            return false;
        }
    }
    return true;
}

uint64_t rf_binary_leases_deadline_ns(const struct rf_peer *peer, uint64_t now_ns)
{
    const struct rf_binary_state *state = peer->state;
    if (state == nullptr || state->calls_count == 0) {
        return 0;
    }
    return state->is_woken ? now_ns : state->wake_ns;
}

void rf_binary_leases_end(struct rf_peer *peer)
{
    struct rf_binary_state *state = peer->state;
    if (state == nullptr) {
        return;
    }
    while (state->calls.first != nullptr) {
        struct call *call = RF_CONTAINER(state->calls.first, struct call, link);
        end_call(state, call, RF_CODE_CANCELLED);
    }
    free(state->batch);
    free(state);
    peer->state = nullptr;
}
