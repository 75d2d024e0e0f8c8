/* SPDX-License-Identifier: MIT
 *
 * call.h - one request to a registry, and lists of such calls.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/list.h"
#include "core/catalog/freshness.h"

/* One request until it completes. Embedded in a struct that says where the result goes. */
struct rf_call {
    struct rf_list_link link; /* in the queue, the pending list or a list of completed calls */
    struct rf_waiter *waiter; /* woken after completion; NULL: no thread sleeps for it */
    const uint8_t *frame;     /* borrowed until completion */
    size_t frame_size;
    /* Decodes a successful reply. The payload is valid only during the callback. RF_ELIMIT and a
     * lack of local resources fail only this call; any other error fails the connection. */
    int (*take)(struct rf_call *call, const uint8_t *payload, size_t size, struct rf_error *err);
    uint64_t deadline_ns;         /* of the entire call */
    uint64_t attempt_deadline_ns; /* of the current attempt */
    uint64_t sent_ns;
    size_t misses;     /* registries that could not be reached */
    uint32_t attempts; /* attempts that failed after sending */
    /* After a refusal: how many registries to try before it is returned; `err` has it. Else 0. */
    size_t refusal_misses_max;
    /* A reply that is not current is returned unless another one arrives. */
    bool has_answer;
    int answer_code; /* its result; `err` has the text of an error */
    enum rf_cluster_state answer_state;
    bool is_sent;   /* on the current connection */
    bool is_denied; /* a registry has refused the request itself, and another was tried */
    bool is_done;
    bool is_submitted;   /* asynchronous: moves to the completed list */
    int code;            /* the result */
    struct rf_error err; /* set if `code` < 0 */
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

/* Removes and returns the oldest call, or returns NULL. */
static inline struct rf_call *rf_calls_pop(struct rf_calls *calls)
{
    struct rf_call *call = rf_calls_first(calls);
    if (call != nullptr) {
        rf_calls_remove(calls, call);
    }
    return call;
}

/* Removes and returns all calls. */
static inline struct rf_calls rf_calls_take(struct rf_calls *calls)
{
    const struct rf_calls all = *calls;
    *calls = (struct rf_calls){};
    return all;
}
