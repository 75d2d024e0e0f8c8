/* SPDX-License-Identifier: MIT
 *
 * write_queue.h - workers leave orders here, and one other thread, the clerk, carries them out.
 * There is no lock: a worker looks at its ticket again until that is done.
 */
#ifndef RF_NET_SERVICE_WRITE_QUEUE_H
#define RF_NET_SERVICE_WRITE_QUEUE_H

#include <stdatomic.h>

#include "core/base/list.h"
#include "core/value/guest.h"

/* 2 KiB each. An open connection keeps one, and each guest of the cluster may have its own. */
enum { RF_DESK_TICKETS_MAX = RF_GUESTS_MAX };

struct rf_ticket {
    /* From rf_ticket_submit until it is done, only the clerk may change these. */
    struct rf_guest_order order;
    struct rf_error result; /* code 0: the order was carried out */
    uint64_t submitted_ns;
    uint64_t retry_ns;
    struct rf_list_link link;

    /* private */
    struct rf_desk *desk;
    struct rf_ticket *earlier;
    atomic_int refs; /* the worker's, and the clerk's until it is done */
};

/* The clerk's storage, zeroed but for the first three. It outlives the server. */
struct rf_desk {
    int wake_fd;           /* an eventfd that does not block: there are new tickets */
    const char *hosts;     /* names that the header Host may have, with commas; NULL: none */
    const char *advertise; /* "HOST:PORT" with one more such name; NULL: none */
    _Atomic(struct rf_ticket *) newest;
    atomic_uint tickets_count;
};

/* ---- for workers ---- */

/* A zeroed ticket. NULL: there are too many, or memory is short. */
struct rf_ticket *rf_ticket_new(struct rf_desk *desk);

/* Hands over a ticket that is new or done. */
void rf_ticket_submit(struct rf_ticket *ticket, uint64_t now_ns);
bool rf_ticket_is_done(const struct rf_ticket *ticket);

/* ---- for both ---- */

/* The worker needs the ticket no more, or the clerk has done it. NULL is allowed. */
void rf_ticket_release(struct rf_ticket *ticket);

/* When to look again at a ticket. Most are done within a millisecond, and some need a second. */
uint64_t rf_ticket_next_look_ns(const struct rf_ticket *ticket, uint64_t now_ns);

/* ---- for the clerk ---- */

/* Appends the new tickets, the oldest first. Read `wake_fd` before. */
void rf_desk_take(struct rf_desk *desk, struct rf_list *tickets);

#endif
