/* SPDX-License-Identifier: MIT
 *
 * sender.h - sends one message through the application's callbacks, on a thread of its own.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_SENDER_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_SENDER_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "client/c/member/exclusive/message.h"
#include "client/c/regfast.h"
#include "core/base/list.h"

enum { RF_SENDER_BUFFER_SIZE = 64 * 1024 };

struct rf_sender {
    struct regfast_message message; /* read `reply` only once `is_done` is set */
    atomic_bool is_done;
    atomic_bool is_canceled; /* the message then gets no end mark */

    /* For the caller. */
    struct rf_list_link link;
    uint64_t attempt;

    /* private */
    const struct regfast_exclusive_options *options;
    sem_t *on_done;
    pthread_t thread;
    struct rf_ticket ticket;
    char addr[RF_NAME_SIZE_MAX + 1];
    uint8_t bitmap[RF_BITMAP_SIZE];
    int (*write)(void *context, const void *data, size_t size);
    void *write_context;
    int code; /* the first error */
    uint32_t entries_count;
    size_t buffered_size;
    uint8_t buffer[RF_SENDER_BUFFER_SIZE];
    struct rf_range ranges[];
};

/*
 * Copies the ticket and starts the thread, which posts `on_done` at its end. `options` must outlive
 * it. Returns NULL if there is no memory or thread.
 */
struct rf_sender *rf_sender_start(const struct regfast_exclusive_options *options,
                                  const struct rf_ticket *ticket, const char *addr,
                                  uint32_t timeout_ms, sem_t *on_done);

/* Waits for the thread. */
void rf_sender_free(struct rf_sender *sender);

#endif
