/* SPDX-License-Identifier: MIT */
#include "client/c/connection/queue.h"

#include <errno.h>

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
    int code = -ESHUTDOWN;
    pthread_mutex_lock(&queue->mutex);
    if (!queue->is_closed) {
        rf_calls_append(&queue->calls, call);
        code = queue->needs_wakeup;
        queue->needs_wakeup = false;
    }
    pthread_mutex_unlock(&queue->mutex);
    return code;
}

bool rf_call_queue_cancel(struct rf_call_queue *queue, struct rf_call *call)
{
    pthread_mutex_lock(&queue->mutex);
    const struct rf_call *found = rf_calls_first(&queue->calls);
    while (found != nullptr && found != call) {
        found = rf_calls_next(found);
    }
    if (found != nullptr) {
        rf_calls_remove(&queue->calls, call);
    }
    pthread_mutex_unlock(&queue->mutex);
    return found != nullptr;
}

struct rf_calls rf_call_queue_take(struct rf_call_queue *queue)
{
    pthread_mutex_lock(&queue->mutex);
    const struct rf_calls calls = rf_calls_take(&queue->calls);
    queue->needs_wakeup = false;
    pthread_mutex_unlock(&queue->mutex);
    return calls;
}

bool rf_call_queue_prepare_sleep(struct rf_call_queue *queue)
{
    pthread_mutex_lock(&queue->mutex);
    const bool is_empty = queue->calls.count == 0;
    queue->needs_wakeup = is_empty;
    pthread_mutex_unlock(&queue->mutex);
    return is_empty;
}

void rf_call_queue_close(struct rf_call_queue *queue)
{
    pthread_mutex_lock(&queue->mutex);
    queue->is_closed = true;
    pthread_mutex_unlock(&queue->mutex);
}
