/* SPDX-License-Identifier: MIT
 *
 * queue.h - a bounded, wait-free, single-producer single-consumer queue of pointers.
 *
 * Method: Lamport's ring buffer ("Specifying Concurrent Program Modules", TOPLAS 1983). Each side
 * caches the other side's index.
 */
#pragma once

#include <stddef.h>

#include "core/base/error.h"

/* 8 MiB of pointers; a longer queue only hides a stall */
constexpr int RF_QUEUE_CAPACITY_MAX = 1 << 20;

struct rf_queue; /* private to queue.c */

/*
 * Creates an empty queue. `capacity` is a power of two, 1..RF_QUEUE_CAPACITY_MAX.
 * Errors: -EINVAL invalid capacity; -ENOMEM. *ret_queue is unchanged on failure.
 */
[[nodiscard]] int rf_queue_new(size_t capacity, struct rf_queue **ret_queue, struct rf_error *err);

/* Both sides must have stopped. Remaining items are not freed: pop them first. NULL is allowed. */
void rf_queue_free(struct rf_queue *queue);

/*
 * Appends `item` (not NULL) with release semantics. Returns false if the queue is full; the caller
 * then keeps the item.
 * Threads: the producer.
 */
bool rf_queue_push(struct rf_queue *queue, void *item);

/*
 * Removes and returns the oldest item, or NULL if the queue is empty.
 * Threads: the consumer.
 */
void *rf_queue_pop(struct rf_queue *queue);
