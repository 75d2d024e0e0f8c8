/* SPDX-License-Identifier: MIT */
#include "net/service/write_queue.h"

#include <stdlib.h>
#include <sys/eventfd.h>

#include "core/base/clock.h"

struct rf_ticket *rf_ticket_new(struct rf_desk *desk)
{
    const bool has_room = atomic_fetch_add(&desk->tickets_count, 1) < RF_DESK_TICKETS_MAX;
    struct rf_ticket *ticket = has_room ? calloc(1, sizeof(*ticket)) : NULL;
    if (ticket == NULL) {
        atomic_fetch_sub(&desk->tickets_count, 1);
        return NULL;
    }
    ticket->desk = desk;
    atomic_init(&ticket->refs, 1);
    return ticket;
}

void rf_ticket_submit(struct rf_ticket *ticket, uint64_t now_ns)
{
    RF_ASSERT(rf_ticket_is_done(ticket));
    struct rf_desk *desk = ticket->desk;
    ticket->order.forward = (struct rf_guest_forward){0};
    ticket->submitted_ns = now_ns;
    ticket->retry_ns = 0;
    atomic_fetch_add(&ticket->refs, 1);
    struct rf_ticket *newest = atomic_load(&desk->newest);
    do {
        ticket->earlier = newest;
    } while (!atomic_compare_exchange_weak(&desk->newest, &newest, ticket));
    if (newest == NULL) {
        (void)eventfd_write(desk->wake_fd, 1); /* fails only if it is readable already */
    }
}

bool rf_ticket_is_done(const struct rf_ticket *ticket)
{
    return atomic_load(&ticket->refs) == 1;
}

void rf_ticket_release(struct rf_ticket *ticket)
{
    if (ticket != NULL && atomic_fetch_sub(&ticket->refs, 1) == 1) {
        atomic_fetch_sub(&ticket->desk->tickets_count, 1);
        free(ticket);
    }
}

uint64_t rf_ticket_next_look_ns(const struct rf_ticket *ticket, uint64_t now_ns)
{
    return now_ns + rf_earlier(RF_MS + (now_ns - ticket->submitted_ns) / 2, 50 * RF_MS);
}

void rf_desk_take(struct rf_desk *desk, struct rf_list *tickets)
{
    struct rf_list newest_first = {0};
    for (struct rf_ticket *ticket = atomic_exchange(&desk->newest, NULL); ticket != NULL;
         ticket = ticket->earlier) {
        rf_list_append(&newest_first, &ticket->link);
    }
    while (newest_first.last != NULL) {
        struct rf_list_link *oldest = newest_first.last;
        rf_list_remove(&newest_first, oldest);
        rf_list_append(tickets, oldest);
    }
}
