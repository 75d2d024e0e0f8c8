/* SPDX-License-Identifier: MIT */
#include "tools/registry/guest/clerk.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/clock.h"

struct rf_clerk {
    struct rf_write_queue desk;
    struct rf_list tickets; /* taken from the desk, and not done */
    struct rf_checks checks;
    struct rf_gossip *gossip; /* NULL: the thread does not run */
    pthread_t thread;
    _Atomic(uint64_t) moved_ns;
    atomic_bool is_stopping;
};

/* Returns when the next ticket is due. */
static uint64_t carry_out(struct rf_clerk *clerk)
{
    uint64_t deadline_ns = UINT64_MAX;
    struct rf_pending_write *next = RF_LIST_FIRST(&clerk->tickets, struct rf_pending_write, link);
    while (next != NULL && !atomic_load(&clerk->is_stopping)) {
        struct rf_pending_write *ticket = next;
        next = RF_LIST_NEXT(ticket, struct rf_pending_write, link);
        if (ticket->retry_ns <= rf_clock_ns()) {
            ticket->result.code =
                rf_gossip_leased_request(clerk->gossip, &ticket->order, &ticket->result);
            ticket->retry_ns = rf_pending_write_next_poll_ns(ticket, rf_clock_ns());
        }
        if (ticket->result.code == -EINPROGRESS) {
            deadline_ns = rf_earlier(deadline_ns, ticket->retry_ns);
        } else {
            rf_list_remove(&clerk->tickets, &ticket->link);
            rf_pending_write_release(ticket);
        }
    }
    return deadline_ns;
}

static void *run(void *context)
{
    struct rf_clerk *clerk = context;
    while (!atomic_load(&clerk->is_stopping)) {
        atomic_store(&clerk->moved_ns, rf_clock_ns());
        rf_write_queue_take(&clerk->desk, &clerk->tickets);
        rf_checks_run(&clerk->checks, carry_out(clerk));
        eventfd_t count;
        (void)eventfd_read(clerk->desk.wake_fd, &count); /* it need not be readable */
    }
    return NULL;
}

int rf_clerk_new(const char *hosts, const char *advertise, struct rf_clerk **ret_clerk,
                 struct rf_error *err)
{
    if (rf_http_load(err) < 0) {
        return rf_error_prefix(err, -ELIBACC, "-http-write");
    }
    struct rf_clerk *clerk = calloc(1, sizeof(*clerk));
    if (clerk == NULL) {
        return rf_error_set(err, -ENOMEM, "-http-write: out of memory");
    }
    clerk->desk.hosts = hosts;
    clerk->desk.advertise = advertise;
    clerk->desk.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (clerk->desk.wake_fd < 0) {
        const int code = rf_error_set(err, -errno, "-http-write: eventfd: %s", strerror(errno));
        free(clerk);
        return code;
    }
    *ret_clerk = clerk;
    return 0;
}

struct rf_write_queue *rf_clerk_desk(struct rf_clerk *clerk)
{
    return clerk == NULL ? NULL : &clerk->desk;
}

uint64_t rf_clerk_heartbeat(struct rf_clerk *clerk)
{
    const uint64_t moved_ns = atomic_load(&clerk->moved_ns);
    (void)eventfd_write(clerk->desk.wake_fd, 1); /* if it is full, it is readable */
    return moved_ns;
}

int rf_clerk_start(struct rf_clerk *clerk, struct rf_gossip *gossip, const struct rf_log *log,
                   struct rf_error *err)
{
    clerk->gossip = gossip;
    clerk->checks.gossip = gossip;
    clerk->checks.log = *log;
    clerk->checks.wake_fd = clerk->desk.wake_fd;
    const int code = pthread_create(&clerk->thread, NULL, run, clerk);
    if (code != 0) {
        clerk->gossip = NULL;
        return rf_error_set(err, -code, "-http-write: thread: %s", strerror(code));
    }
    (void)pthread_setname_np(clerk->thread, "rf-clerk"); /* only a name */
    return 0;
}

void rf_clerk_free(struct rf_clerk *clerk)
{
    if (clerk == NULL) {
        return;
    }
    if (clerk->gossip != NULL) {
        atomic_store(&clerk->is_stopping, true);
        (void)eventfd_write(clerk->desk.wake_fd, 1); /* fails only if it is readable already */
        const int code = pthread_join(clerk->thread, NULL);
        RF_ASSERT(code == 0);
    }
    rf_write_queue_take(&clerk->desk, &clerk->tickets);
    struct rf_pending_write *ticket;
    while ((ticket = RF_LIST_FIRST(&clerk->tickets, struct rf_pending_write, link)) != NULL) {
        rf_list_remove(&clerk->tickets, &ticket->link);
        rf_pending_write_release(ticket);
    }
    rf_checks_fini(&clerk->checks);
    (void)close(clerk->desk.wake_fd); /* an eventfd has nothing to lose */
    free(clerk);
}
