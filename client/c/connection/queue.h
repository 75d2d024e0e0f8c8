/* SPDX-License-Identifier: MIT
 *
 * queue.h - passes blocking calls from their threads to the background thread.
 *
 * Unlike the client's lock, its mutex is never held during a system call.
 *
 * Threads: any.
 */
#pragma once

#include <pthread.h>

#include "client/c/connection/call.h"

struct rf_call_queue {
    pthread_mutex_t mutex;
    struct rf_calls calls;
    bool needs_wakeup; /* the consumer sleeps, and no producer has been told to wake it */
    bool is_closed;
};

void rf_call_queue_init(struct rf_call_queue *queue);
void rf_call_queue_fini(struct rf_call_queue *queue);

/*
 * Appends a call. Returns 1 if the caller must wake the consumer, otherwise 0.
 * Errors: -ESHUTDOWN the queue is closed.
 */
[[nodiscard]] int rf_call_queue_push(struct rf_call_queue *queue, struct rf_call *call);

/* Removes a call. Returns false if the consumer has already taken it. */
bool rf_call_queue_cancel(struct rf_call_queue *queue, struct rf_call *call);

/* Removes and returns all calls, oldest first. */
struct rf_calls rf_call_queue_take(struct rf_call_queue *queue);

/* Returns whether the queue is empty. If so, the next push asks for the consumer to be woken. */
bool rf_call_queue_prepare_sleep(struct rf_call_queue *queue);

/* Makes all later pushes fail. */
void rf_call_queue_close(struct rf_call_queue *queue);
