/* SPDX-License-Identifier: MIT
 *
 * write_queue.h - workers leave orders here, and one other thread, the clerk, carries them out.
 * There is no lock: a worker looks at its pending again until that is done.
 */
#ifndef RF_NET_SERVICE_WRITE_QUEUE_H
#define RF_NET_SERVICE_WRITE_QUEUE_H

#include <stdatomic.h>

#include "core/base/list.h"
#include "core/value/guest.h"

/* 2 KiB each. An open connection keeps one, and each guest of the cluster may have its own. */
enum { RF_PENDING_WRITES_MAX = RF_GUESTS_MAX };

struct rf_pending_write {
    /* From rf_pending_write_submit until it is done, only the clerk may change these. */
    struct rf_guest_order order;
    struct rf_error result; /* code 0: the order was carried out */
    uint64_t submitted_ns;
    uint64_t retry_ns;
    struct rf_list_link link;

    /* private */
    struct rf_write_queue *queue;
    struct rf_pending_write *earlier;
    atomic_int refs; /* the worker's, and the clerk's until it is done */
};

/* The clerk's storage, zeroed but for the first three. It outlives the server. */
struct rf_write_queue {
    int wake_fd;           /* an eventfd that does not block: there are new writes */
    const char *hosts;     /* names that the header Host may have, with commas; NULL: none */
    const char *advertise; /* "HOST:PORT" with one more such name; NULL: none */
    _Atomic(struct rf_pending_write *) newest;
    atomic_uint pending_count;
};

/* ---- for workers ---- */

/* A zeroed pending. NULL: there are too many, or memory is short. */
struct rf_pending_write *rf_pending_write_new(struct rf_write_queue *queue);

/* Hands over a pending that is new or done. */
void rf_pending_write_submit(struct rf_pending_write *pending, uint64_t now_ns);
bool rf_pending_write_is_done(const struct rf_pending_write *pending);

/* ---- for both ---- */

/* The worker needs the pending no more, or the clerk has done it. NULL is allowed. */
void rf_pending_write_release(struct rf_pending_write *pending);

/* When to look again at a pending. Most are done within a millisecond, and some need a second. */
uint64_t rf_pending_write_next_poll_ns(const struct rf_pending_write *pending, uint64_t now_ns);

/* ---- for the clerk ---- */

/* Appends the new writes, the oldest first. Read `wake_fd` before. */
void rf_write_queue_take(struct rf_write_queue *queue, struct rf_list *writes);

#endif
