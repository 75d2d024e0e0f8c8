/* SPDX-License-Identifier: MIT */
#include "net/service/write_queue.h"

#include <stdlib.h>
#include <sys/eventfd.h>

#include "core/base/clock.h"

const char *rf_admin_op_name(enum rf_admin_op op)
{
    static const char *const names[] = {"force-leave", "list", "install", "use", "remove"};
    return names[op];
}

struct rf_pending_write *rf_pending_write_new(struct rf_write_queue *queue)
{
    const bool is_allowed = atomic_fetch_add(&queue->pending_count, 1) < RF_PENDING_WRITES_MAX;
    struct rf_pending_write *pending = is_allowed ? calloc(1, sizeof(*pending)) : NULL;
    if (pending == NULL) {
        atomic_fetch_sub(&queue->pending_count, 1);
        return NULL;
    }
    pending->queue = queue;
    atomic_init(&pending->refs, 1);
    return pending;
}

void rf_pending_write_submit(struct rf_pending_write *pending, uint64_t now_ns)
{
    RF_ASSERT(rf_pending_write_is_done(pending));
    struct rf_write_queue *queue = pending->queue;
    pending->submitted_ns = now_ns;
    pending->retry_ns = 0;
    atomic_fetch_add(&pending->refs, 1);
    struct rf_pending_write *newest = atomic_load(&queue->newest);
    do {
        pending->earlier = newest;
    } while (!atomic_compare_exchange_weak(&queue->newest, &newest, pending));
    if (newest == NULL) {
        (void)eventfd_write(queue->wake_fd, 1); /* fails only if it is already signalled */
    }
}

bool rf_pending_write_is_done(const struct rf_pending_write *pending)
{
    return atomic_load(&pending->refs) == 1;
}

bool rf_pending_write_is_abandoned(const struct rf_pending_write *pending)
{
    return atomic_load(&pending->refs) == 1;
}

void rf_pending_write_release(struct rf_pending_write *pending)
{
    if (pending != NULL && atomic_fetch_sub(&pending->refs, 1) == 1) {
        atomic_fetch_sub(&pending->queue->pending_count, 1);
        free(pending->response);
        free(pending);
    }
}

uint64_t rf_pending_write_next_poll_ns(const struct rf_pending_write *pending, uint64_t now_ns)
{
    return now_ns + rf_earlier(RF_MS + (now_ns - pending->submitted_ns) / 2, 50 * RF_MS);
}

void rf_write_queue_take(struct rf_write_queue *queue, struct rf_list *writes)
{
    struct rf_list newest_first = {0};
    for (struct rf_pending_write *pending = atomic_exchange(&queue->newest, NULL); pending != NULL;
         pending = pending->earlier) {
        rf_list_append(&newest_first, &pending->link);
    }
    while (newest_first.last != NULL) {
        struct rf_list_link *oldest = newest_first.last;
        rf_list_remove(&newest_first, oldest);
        rf_list_append(writes, oldest);
    }
}
