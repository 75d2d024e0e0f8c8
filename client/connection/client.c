/* SPDX-License-Identifier: MIT */
#include "client/connection/client.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/thread.h"

/* In a child of the process that had it, each goes on with a connection of its own. */
static int reopen_in_child(struct regfast_client *client, struct rf_error *err)
{
    RF_ASSERT(client->lock == NULL); /* only a client without a thread is whole in a child */
    int code = rf_link_after_fork(&client->link, err);
    if (code == 0) {
        client->process = getpid();
        rf_client_reset_link(client);
    }
    return code;
}

uint64_t rf_client_deadline_ns(const struct regfast_client *client)
{
    return rf_clock_ns() + client->call_timeout_ns;
}

int rf_client_enter(struct regfast_client *client, uint64_t deadline_ns, struct rf_error *err)
{
    if (client->process != getpid()) {
        return client->lock == NULL
                   ? reopen_in_child(client, err)
                   : rf_error_set(err, -EINVAL,
                                  "this client has a thread, which a child process does not get: "
                                  "open another client");
    }
    return client->lock != NULL ? rf_lock_acquire(client->lock, deadline_ns, err) : 0;
}

/* The client may have to do something earlier than its thread means to look. */
static void wake_if_earlier(const struct regfast_client *client)
{
    if (rf_client_next_ns(client) < client->wake_ns) {
        rf_link_wake(&client->link);
    }
}

void rf_client_leave(struct regfast_client *client)
{
    if (client->lock != NULL) {
        wake_if_earlier(client);
        rf_lock_release(client->lock);
    }
}

int rf_client_wait_change(struct regfast_client *client, uint64_t deadline_ns, struct rf_error *err)
{
    if (client->lock != NULL) {
        wake_if_earlier(client);
        return rf_lock_wait_change(client->lock, deadline_ns, err);
    }
    rf_client_step(client);
    rf_client_wait(client, deadline_ns);
    rf_client_receive(client);
    return 0;
}

/* ---- the library's thread ---- */

static void *run(void *context)
{
    struct regfast_client *client = context;
    struct pollfd entry = {.fd = client->link.epoll_fd, .events = POLLIN};
    while (rf_lock_acquire(client->lock, UINT64_MAX, NULL) == 0) {
        rf_client_process(client);
        client->wake_ns = rf_client_next_ns(client);
        int timeout_ms = rf_client_timeout_ms(client->wake_ns);
        rf_lock_release(client->lock);
        (void)poll(&entry, 1, timeout_ms); /* returns early: looks early */
    }
    return NULL;
}

int rf_client_start_thread(struct regfast_client *client, struct rf_error *err)
{
    RF_ASSERT(client->lock == NULL);
    int code = rf_lock_new(&client->lock, err);
    if (code < 0) {
        return code;
    }
    client->wake_ns = UINT64_MAX;
    code = rf_thread_start(&client->thread, run, client);
    if (code < 0) {
        rf_lock_free(client->lock);
        client->lock = NULL;
        return rf_error_set(err, code, "no thread for a client: %s", rf_strerror(code));
    }
    return 0;
}

void rf_client_stop_thread(struct regfast_client *client)
{
    struct rf_error err;
    rf_lock_close(client->lock);
    int code = rf_lock_check(client->lock, &err);
    RF_ASSERT(code == -ESHUTDOWN); /* which the calls of other threads now end with */
    rf_client_end_calls(client, &err);
    rf_lock_drain(client->lock);
    rf_link_wake(&client->link);
    (void)pthread_join(client->thread, NULL); /* it is ours, and ends */
    rf_lock_free(client->lock);
    client->lock = NULL;
}
