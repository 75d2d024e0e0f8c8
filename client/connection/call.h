/* SPDX-License-Identifier: MIT
 *
 * call.h - the calls of a client that are under way: how long each may have the registry of the
 * moment, and how it ends.
 *
 * Either a call's request is on the connection that is up, or the call waits for one. Its turn is
 * how long it has with the current connection: half of the time that it has left while there is
 * another registry to go to, or if the connection was idle and may be dead.
 */
#ifndef RF_CLIENT_CONNECTION_CALL_H
#define RF_CLIENT_CONNECTION_CALL_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/list.h"

struct regfast_client;

/*
 * One request until it is answered. Embedded in what knows where the answer goes.
 */
struct rf_call {
    struct rf_list_link link; /* in the list of those under way, or done */
    pthread_cond_t *waiter;   /* signalled when the call is done; NULL: no thread waits */
    const uint8_t *frame;     /* borrowed until it is done */
    size_t frame_size;
    /* Decodes the payload of an RF_WIRE_OK reply, which is gone afterwards. */
    int (*take)(struct rf_call *call, const uint8_t *payload, size_t size, struct rf_error *err);
    uint64_t deadline_ns;         /* of the call */
    uint64_t attempt_deadline_ns; /* of this registry's turn */
    uint64_t sent_ns;
    size_t misses;     /* registries that could not be reached */
    uint32_t attempts; /* that were lost */
    bool has_stale;    /* an answer that may be old was taken, and counts if no better one comes */
    int stale_code;    /* of that */
    bool is_sent;      /* on the connection that is up */
    bool is_done;
    bool is_submitted;   /* goes into the list of those done */
    int code;            /* when done */
    struct rf_error err; /* says why, if `code` < 0 */
};

struct rf_calls {
    struct rf_list list;
    size_t count;
};

static inline struct rf_call *rf_calls_first(const struct rf_calls *calls)
{
    return RF_LIST_FIRST(&calls->list, struct rf_call, link);
}

static inline struct rf_call *rf_calls_next(const struct rf_call *call)
{
    return RF_LIST_NEXT(call, struct rf_call, link);
}

static inline void rf_calls_append(struct rf_calls *calls, struct rf_call *call)
{
    rf_list_append(&calls->list, &call->link);
    calls->count++;
}

static inline void rf_calls_remove(struct rf_calls *calls, struct rf_call *call)
{
    rf_list_remove(&calls->list, &call->link);
    calls->count--;
}

/* The call begins to wait for a connection to the next registry. */
void rf_call_wait(struct regfast_client *client, struct rf_call *call, uint64_t now_ns);

/* Sends its request on the connection that is up. Ends the call if there is no memory. */
void rf_call_send(struct regfast_client *client, struct rf_call *call, uint64_t now_ns);

/* Ends a call that is under way. `err` says why if `code` < 0. */
void rf_call_finish(struct regfast_client *client, struct rf_call *call, int code,
                    const struct rf_error *err);

/* The connection that had its request is lost: ends the call, or it waits for another one. */
void rf_call_lost(struct regfast_client *client, struct rf_call *call, int code, uint64_t now_ns,
                  const struct rf_error *err);

/* The call has waited for a registry that cannot be reached: ends it, or it waits for another one.
 */
void rf_call_missed(struct regfast_client *client, struct rf_call *call, int code, uint64_t now_ns,
                    const struct rf_error *err);

/*
 * Ends calls whose time is up, but whose registry others have to judge. Returns whether the turn of
 * one that is left is over.
 */
bool rf_calls_expire(struct regfast_client *client, uint64_t now_ns);

/* Ends all calls with this error. */
void rf_client_end_calls(struct regfast_client *client, const struct rf_error *err);

#endif
