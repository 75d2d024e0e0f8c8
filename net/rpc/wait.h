/* SPDX-License-Identifier: MIT
 *
 * wait.h - suspends calls: long polls and watch streams.
 */
#pragma once

#include "net/rpc/body.h"
#include "net/service/lookup.h"

/* The handler of an idle stream runs this often, to send a keep-alive. Proxies commonly close a
 * connection after 60 s of silence. */
constexpr int RF_STREAM_POLL_MS = 5000;
constexpr int RF_WAIT_MS_MAX = 10 * 60 * 1000; /* the longest long poll; few proxies wait longer */

/* ---- for protocols ---- */

/* Whether to run rf_api_answer now. Never true while part of the reply is unsent. */
static inline bool rf_rpc_is_due(const struct rf_rpc *call,
                                 const struct rf_service_context *context)
{
    const bool is_early = call->ring.is_waiting
                              ? call->ring.wakes_count != context->ring_wakes_count
                              : context->is_stopping;
    return !call->reply.is_complete && rf_rpc_unsent_size(call) == 0 && !rf_rpc_awaits_body(call) &&
           (call->is_woken || call->wait.body != nullptr ||
            (call->wake_ns != 0 && (is_early || call->wake_ns <= context->now_ns)));
}

/* Whether the call is a watch or a long poll that has nothing to do until its `wake_ns`,
 * rf_rpcs_wake, rf_rpc_reauthorize, or the server's stop. */
static inline bool rf_rpc_is_idle(const struct rf_rpc *call,
                                  const struct rf_service_context *context)
{
    return call->watch != nullptr && call->request.is_complete && !call->reply.is_complete &&
           rf_rpc_unsent_size(call) == 0 && call->wait.body == nullptr && !call->ring.is_waiting &&
           !rf_rpc_is_due(call, context);
}

/* Wakes those calls of a connection whose groups have changed. */
void rf_rpcs_wake(struct rf_client_state *client_state, struct rf_watches *watches);

/* ---- for handlers ---- */

/* Runs the handler again at `wake_ns`, or when more of the request arrives. If the server is
 * stopping, the call fails instead. */
void rf_rpc_sleep(struct rf_rpc *call, const struct rf_service_context *context, uint64_t wake_ns);

/* Call it after writing a part of a long reply. The handler runs again once that part is sent. If a
 * later run fails, the reply is aborted, so that the client cannot take it for complete. */
void rf_rpc_continue_reply(struct rf_rpc *call);

/* After rf_service_await_catalog: runs the handler again when a catalog is published. The call
 * fails if it has waited for RF_RING_WAIT_MS. */
void rf_rpc_await_ring(struct rf_rpc *call, const struct rf_service_context *context);

/*
 * Implements the ETag and the long poll of a GET, for the group `name`, or for all groups if it is
 * empty. `since` and `wait` are the query parameters, empty if absent. Returns true if the handler
 * should reply now. Otherwise the call is suspended, or has failed. With `for_owners`, a change
 * that consists only of load reports does not end the poll.
 */
bool rf_rpc_long_poll(struct rf_rpc *call, const struct rf_service_context *context,
                      struct rf_slice name, struct rf_slice since, struct rf_slice wait,
                      bool for_owners);

/*
 * One step of a watch stream. Afterwards the call watches the group, or has failed. `since` is the
 * version to resume from, or empty. Returns the update that it has attached to the reply
 * (rf_rpc_attach_body), or NULL. It uses the call's state.
 */
const struct rf_body *rf_rpc_follow(struct rf_rpc *call, const struct rf_service_context *context,
                                    struct rf_slice name, struct rf_slice since,
                                    const struct rf_body_format *format);

/* After rf_rpc_follow returned NULL: whether the stream's timer has expired without any news. */
static inline bool rf_rpc_needs_heartbeat(const struct rf_rpc *call)
{
    return !call->reply.is_complete && !rf_rpc_awaits_body(call) && !call->is_woken;
}
