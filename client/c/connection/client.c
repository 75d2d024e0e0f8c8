/* SPDX-License-Identifier: MIT */
#include "client/c/connection/client.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/thread.h"

/* Gives a forked child its own connection. */
static int reopen_in_child(struct regfast_client *client, struct rf_error *err)
{
    RF_ASSERT(client->lock == NULL); /* only a client without a thread is consistent after a fork */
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
        return client->lock == NULL ? reopen_in_child(client, err)
                                    : rf_error_set(err, REGFAST_EFORKED,
                                                   "a background client cannot be used in a child "
                                                   "process: open another client");
    }
    return client->lock != NULL ? rf_lock_acquire(client->lock, deadline_ns, err) : 0;
}

/* Wakes the background thread if work is due before its next wakeup. */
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

/* ---- the background thread ---- */

static void *run(void *context)
{
    struct regfast_client *client = context;
    struct pollfd entry = {.fd = client->link.epoll_fd, .events = POLLIN};
    while (rf_lock_acquire(client->lock, UINT64_MAX, NULL) == 0) {
        rf_fork_block();
        rf_client_process(client);
        rf_fork_unblock();
        client->wake_ns = rf_client_next_ns(client);
        int timeout_ms = rf_timeout_ms(client->wake_ns, rf_clock_ns());
        rf_lock_release(client->lock);
        (void)poll(&entry, 1, timeout_ms); /* an early return is harmless */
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
    RF_ASSERT(code == -ESHUTDOWN); /* the error for other threads' calls */
    rf_client_end_calls(client, &err);
    rf_lock_drain(client->lock);
    rf_link_wake(&client->link);
    (void)pthread_join(client->thread, NULL); /* cannot fail */
    rf_lock_free(client->lock);
    client->lock = NULL;
}
