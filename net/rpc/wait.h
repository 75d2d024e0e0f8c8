/* SPDX-License-Identifier: MIT
 *
 * wait.h - calls that are answered later: long polls, and streams of a group's changes.
 */
#ifndef RF_NET_RPC_WAIT_H
#define RF_NET_RPC_WAIT_H

#include "net/rpc/call.h"

/* A stream looks this often whether the registry still hears the others. Far below the 60 s after
 * which proxies close a silent connection. */
enum { RF_STREAM_LOOK_MS = 5000 };

/* ---- for protocols ---- */

/* Whether to call rf_api_answer now. Never while a part of the reply is unsent. */
static inline bool rf_rpc_is_due(const struct rf_rpc *call,
                                 const struct rf_service_context *context)
{
    return !call->reply.is_complete && rf_writer_size(&call->reply.body) == 0 &&
           (call->is_woken ||
            (call->wake_ns != 0 && (context->is_stopping || call->wake_ns <= context->now_ns)));
}

/* Wakes the calls of a connection whose groups have changed. */
void rf_rpcs_wake(struct rf_watcher *watcher, struct rf_watches *watches);

/* ---- for routes ---- */

/* Runs the route again at `wake_ns`, or when more of the request comes. If the server stops, the
 * call fails instead. */
void rf_rpc_sleep(struct rf_rpc *call, const struct rf_service_context *context, uint64_t wake_ns);

/* As rf_rpc_sleep, but also when the group changes; with an empty name, when any group does. The
 * call fails if there are too many watches. */
void rf_rpc_watch(struct rf_rpc *call, const struct rf_service_context *context,
                  struct rf_slice name, uint64_t wake_ns);

/* What a stream has to tell: the members, and unless it is whole the forgotten ones, whose version
 * is above `base`. */
struct rf_update {
    const struct rf_group *group; /* an empty one if it does not exist */
    uint64_t base;                /* 0: the list is whole */
    char version[RF_VERSION_TEXT_SIZE];
};

/*
 * One step of a stream of changes. The call then watches the group, or has failed. `since` is what
 * the request says that the client knows, or empty. Returns whether there is something to tell.
 */
bool rf_rpc_follow(struct rf_rpc *call, const struct rf_service_context *context,
                   struct rf_slice name, struct rf_slice since, struct rf_update *ret_update);

/* Parses the parameter `since`. If it is no version, the call fails. */
bool rf_rpc_parse_since(struct rf_rpc *call, struct rf_slice since, struct rf_version *ret_version);

#endif
