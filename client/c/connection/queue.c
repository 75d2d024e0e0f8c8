/* SPDX-License-Identifier: MIT */
#include "client/c/connection/queue.h"

#include <errno.h>

#include "core/base/scope.h"

void rf_call_queue_init(struct rf_call_queue *queue)
{
    *queue = (struct rf_call_queue){};
    pthread_mutex_init(&queue->mutex, nullptr);
}

void rf_call_queue_fini(struct rf_call_queue *queue)
{
    pthread_mutex_destroy(&queue->mutex);
}

int rf_call_queue_push(struct rf_call_queue *queue, struct rf_call *call)
{
    RF_LOCK(&queue->mutex);
    if (queue->is_closed) {
        return -ESHUTDOWN;
    }
    rf_calls_append(&queue->calls, call);
    const bool needs_wakeup = queue->needs_wakeup;
    queue->needs_wakeup = false;
    return needs_wakeup;
}

bool rf_call_queue_cancel(struct rf_call_queue *queue, struct rf_call *call)
{
    RF_LOCK(&queue->mutex);
    const struct rf_call *found = rf_calls_first(&queue->calls);
    while (found != nullptr && found != call) {
        found = rf_calls_next(found);
    }
    if (found != nullptr) {
        rf_calls_remove(&queue->calls, call);
    }
    return found != nullptr;
}

struct rf_calls rf_call_queue_take(struct rf_call_queue *queue)
{
    RF_LOCK(&queue->mutex);
    const struct rf_calls calls = rf_calls_take(&queue->calls);
    queue->needs_wakeup = false;
    return calls;
}

bool rf_call_queue_prepare_sleep(struct rf_call_queue *queue)
{
    RF_LOCK(&queue->mutex);
    const bool is_empty = queue->calls.count == 0;
    queue->needs_wakeup = is_empty;
    return is_empty;
}

void rf_call_queue_close(struct rf_call_queue *queue)
{
    RF_LOCK(&queue->mutex);
    queue->is_closed = true;
}
