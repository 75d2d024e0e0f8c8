/* SPDX-License-Identifier: MIT */
#include "net/service/write/write_queue.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/value/record.h"

struct rf_write_inbox {
    _Atomic(struct rf_pending_write *) newest;
    atomic_size_t refs;   /* the worker's, and one for each write that is not completed yet */
    pthread_mutex_t lock; /* orders completions with the close; a running worker never takes it */
    bool is_closed;
    int wake_fd;
};

const char *rf_admin_op_name(enum rf_admin_op op)
{
    static const char *const names[] = {"force-leave", "cluster-size", "panic-threshold", "list",
                                        "install",     "use",          "remove"};
    return names[op];
}

/* ---- lock-free stacks ---- */

static void push(_Atomic(struct rf_pending_write *) *stack, struct rf_pending_write *pending,
                 int wake_fd)
{
    struct rf_pending_write *newest = atomic_load(stack);
    do {
        pending->earlier = newest;
    } while (!atomic_compare_exchange_weak(stack, &newest, pending));
    if (newest == nullptr) {
        (void)eventfd_write(wake_fd, 1); /* fails only if it is already signalled */
    }
}

/* Empties the stack. Returns the oldest write; `earlier` then leads to the later ones. */
static struct rf_pending_write *pop_all(_Atomic(struct rf_pending_write *) *stack)
{
    struct rf_pending_write *oldest = nullptr;
    for (struct rf_pending_write *pending = atomic_exchange(stack, nullptr); pending != nullptr;) {
        struct rf_pending_write *earlier = pending->earlier;
        pending->earlier = oldest;
        oldest = pending;
        pending = earlier;
    }
    return oldest;
}

/* ---- inboxes ---- */

struct rf_write_inbox *rf_write_inbox_new(int wake_fd)
{
    struct rf_write_inbox *inbox = rf_alloc(sizeof(*inbox));
    atomic_init(&inbox->refs, 1);
    pthread_mutex_init(&inbox->lock, nullptr); /* cannot fail without attributes */
    inbox->wake_fd = wake_fd;
    return inbox;
}

static void inbox_unref(struct rf_write_inbox *inbox)
{
    if (atomic_fetch_sub(&inbox->refs, 1) == 1) {
        pthread_mutex_destroy(&inbox->lock);
        free(inbox);
    }
}

void rf_write_inbox_take(struct rf_write_inbox *inbox, struct rf_list *writes)
{
    for (struct rf_pending_write *pending = pop_all(&inbox->newest); pending != nullptr;
         pending = pending->earlier) {
        rf_list_append(writes, &pending->link);
    }
}

void rf_write_inbox_close(struct rf_write_inbox *inbox)
{
    pthread_mutex_lock(&inbox->lock);
    inbox->is_closed = true;
    pthread_mutex_unlock(&inbox->lock);
    for (struct rf_pending_write *pending = pop_all(&inbox->newest); pending != nullptr;) {
        struct rf_pending_write *later = pending->earlier;
        rf_pending_write_free(pending);
        pending = later;
    }
    inbox_unref(inbox);
}

/* ---- writes ---- */

struct rf_pending_write *rf_pending_write_new(struct rf_write_queue *queue,
                                              const struct rf_lease_request *request,
                                              bool is_renewal)
{
    struct rf_lease_request copy = request == nullptr ? (struct rf_lease_request){} : *request;
    const size_t size = sizeof(struct rf_pending_write) + rf_lease_request_texts_size(&copy);
    const size_t size_max =
        RF_PENDING_WRITES_SIZE_MAX + (is_renewal ? RF_RENEWALS_RESERVE_SIZE : 0);
    const bool is_allowed = atomic_fetch_add(&queue->pending_size, size) + size <= size_max;
    struct rf_pending_write *pending = is_allowed ? calloc(1, size) : nullptr;
    if (pending == nullptr) {
        atomic_fetch_sub(&queue->pending_size, size);
        return nullptr;
    }
    char *at = pending->strings;
    rf_lease_request_put(&copy, &at);
    pending->request = copy;
    pending->is_lease = request != nullptr;
    pending->queue = queue;
    pending->size = (uint32_t)size;
    return pending;
}

void rf_pending_write_free(struct rf_pending_write *pending)
{
    atomic_fetch_sub(&pending->queue->pending_size, pending->size);
    rf_delegation_release(pending->delegation);
    rf_record_release((const struct rf_member *)pending->stored);
    free(pending->response);
    free(pending);
}

void rf_pending_write_submit(struct rf_pending_write *pending, struct rf_write_inbox *inbox)
{
    /* Only one recheck, so that a slow consumer still makes progress. */
    const bool may_recheck = pending->is_lease && inbox != nullptr && !pending->needs_recheck;
    pending->recheck_ns = may_recheck ? rf_clock_ns() + RF_WRITE_RECHECK_MS * RF_MS : 0;
    pending->needs_recheck = false;
    pending->result.code = 0;
    pending->result.text[0] = '\0';
    pending->lease_result = (struct rf_lease_result){};
    pending->version = pending->executed_ns = 0;
    pending->inbox = inbox;
    atomic_store(&pending->is_abandoned, false);
    if (inbox != nullptr) {
        atomic_fetch_add(&inbox->refs, 1);
    }
    push(&pending->queue->newest, pending, pending->queue->wake_fd);
}

void rf_pending_write_abandon(struct rf_pending_write *pending)
{
    atomic_store(&pending->is_abandoned, true);
}

bool rf_pending_write_is_abandoned(const struct rf_pending_write *pending)
{
    return atomic_load(&pending->is_abandoned);
}

void rf_pending_write_complete(struct rf_pending_write *pending)
{
    struct rf_write_inbox *inbox = pending->inbox;
    if (inbox == nullptr) {
        rf_pending_write_free(pending);
        return;
    }
    pthread_mutex_lock(&inbox->lock);
    if (inbox->is_closed) {
        rf_pending_write_free(pending);
    } else {
        push(&inbox->newest, pending, inbox->wake_fd);
    }
    pthread_mutex_unlock(&inbox->lock);
    inbox_unref(inbox);
}

void rf_write_queue_take(struct rf_write_queue *queue, struct rf_list *writes)
{
    struct rf_pending_write *pending = pop_all(&queue->newest);
    const uint64_t now_ns = pending == nullptr ? 0 : rf_clock_ns();
    while (pending != nullptr) {
        struct rf_pending_write *later = pending->earlier;
        if (pending->recheck_ns != 0 && pending->recheck_ns <= now_ns) {
            pending->needs_recheck = true;
            rf_pending_write_complete(pending);
        } else {
            rf_list_append(writes, &pending->link);
        }
        pending = later;
    }
}
