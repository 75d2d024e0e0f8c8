/* SPDX-License-Identifier: MIT */
#include "client/c/connection/client.h"

#include <errno.h>

#include "client/c/connection/loop.h"
#include "client/c/connection/pending.h"
#include "core/base/assert.h"
#include "core/base/cancellation.h"
#include "core/base/clock.h"
#include "core/base/thread.h"

/* A thread that sleeps until its call has completed. */
struct rf_waiter {
    sem_t semaphore;
    atomic_bool is_woken; /* shows the order to ThreadSanitizer, which ignores sem_clockwait */
};

uint64_t rf_client_deadline_ns(const struct regfast_client *client)
{
    return rf_clock_ns() + client->call_timeout_ns;
}

/* ---- locking ---- */

/* Gives a forked child its own connection. Only a client without a thread is consistent there. */
static int check_process(struct regfast_client *client, struct rf_error *err)
{
    if (client->process == rf_process_id()) {
        return 0;
    }
    if (client->lock != nullptr) {
        return rf_error_set(
            err, REGFAST_EFORKED,
            "a background client cannot be used in a child process: open another client");
    }
    RF_DEFER_CANCELLATION();
    const int code = rf_link_after_fork(&client->link, err);
    if (code == 0) {
        client->process = rf_process_id();
        rf_client_reset_link(client);
    }
    return code;
}

int rf_client_ref(struct regfast_client *client, struct rf_error *err)
{
    const int code = check_process(client, err);
    return code == 0 && client->lock != nullptr ? rf_lock_ref(client->lock, err) : code;
}

void rf_client_unref(struct regfast_client *client)
{
    if (client->lock != nullptr) {
        rf_lock_unref(client->lock);
    }
}

int rf_client_enter(struct regfast_client *client, uint64_t deadline_ns, struct rf_error *err)
{
    const int code = check_process(client, err);
    return code == 0 && client->lock != nullptr ? rf_lock_acquire(client->lock, deadline_ns, err)
                                                : code;
}

/* Wakes the background thread if work is due before its next wakeup. */
static void wake_if_earlier(struct regfast_client *client)
{
    if (rf_client_next_ns(client) < client->wake_ns) {
        client->wake_ns = 0;
        rf_link_wake(&client->link);
    }
}

static void wake_callers(struct rf_calls *calls)
{
    const struct rf_call *call;
    while ((call = rf_calls_pop(calls)) != nullptr) {
        struct rf_waiter *waiter = call->waiter;
        atomic_store_explicit(&waiter->is_woken, true, memory_order_release);
        (void)sem_post(&waiter->semaphore); /* cannot overflow */
    }
}

/* Wakes callers only after unlocking, because each of them may preempt this thread. */
void rf_client_leave(struct regfast_client *client)
{
    if (client->lock == nullptr) {
        return;
    }
    struct rf_calls completed = rf_calls_take(&client->to_wake);
    wake_if_earlier(client);
    rf_lock_release(client->lock);
    wake_callers(&completed);
}

int rf_client_wait_change(struct regfast_client *client, uint64_t deadline_ns, struct rf_error *err)
{
    if (client->lock != nullptr) {
        wake_if_earlier(client);
        return rf_lock_wait_change(client->lock, deadline_ns, err);
    }
    rf_client_step(client);
    rf_client_wait(client, deadline_ns);
    rf_client_receive(client);
    return 0;
}

/* ---- blocking calls ---- */

static void run_call(struct regfast_client *client, struct rf_call *call)
{
    rf_client_send(client, call);
    while (!call->is_done) {
        rf_client_wait(client, UINT64_MAX);
        rf_client_receive(client);
        if (!call->is_done) {
            rf_client_step(client);
        }
    }
}

/* Errors: -ESHUTDOWN. */
static int enqueue(struct regfast_client *client, struct rf_call *call)
{
    const int code = rf_call_queue_push(&client->queue, call);
    if (code == 1) {
        rf_link_wake(&client->link);
    }
    return code < 0 ? code : 0;
}

/* Errors: -ETIMEDOUT the call has never left the queue. */
static int await_completion(struct regfast_client *client, struct rf_call *call)
{
    if (!rf_semaphore_wait(&call->waiter->semaphore, call->deadline_ns)) {
        if (rf_call_queue_cancel(&client->queue, call)) {
            return -ETIMEDOUT;
        }
        (void)rf_semaphore_wait(&call->waiter->semaphore, UINT64_MAX); /* the loop times it out */
    }
    const bool is_woken = atomic_load_explicit(&call->waiter->is_woken, memory_order_acquire);
    RF_ASSERT(is_woken);
    return 0;
}

/* A single caller sends its own request, which saves waking the background thread for that. */
static void run_shared_call(struct regfast_client *client, struct rf_call *call)
{
    struct rf_waiter waiter = {};
    int code = 0;
    (void)sem_init(&waiter.semaphore, 0, 0); /* cannot fail for these values */
    call->waiter = &waiter;
    if (atomic_fetch_add(&client->callers_count, 1) == 0 && rf_lock_try_acquire(client->lock)) {
        rf_client_send(client, call);
        rf_client_leave(client);
    } else {
        code = enqueue(client, call);
    }
    if (code == 0) {
        code = await_completion(client, call);
    }
    if (code < 0) {
        call->code = rf_lock_explain(code, &call->err);
    }
    atomic_fetch_sub(&client->callers_count, 1);
    call->waiter = nullptr;
    (void)sem_destroy(&waiter.semaphore);
}

int rf_client_call(struct regfast_client *client, struct rf_call *call, struct rf_error *err)
{
    RF_ASSERT(!call->is_submitted);
    if (client->lock == nullptr) {
        run_call(client, call);
    } else {
        run_shared_call(client, call);
    }
    if (call->code < 0 && err != nullptr) {
        *err = call->err;
    }
    return call->code;
}

/* ---- the background thread ---- */

static void start_queued_calls(struct regfast_client *client)
{
    struct rf_calls calls = rf_call_queue_take(&client->queue);
    const uint64_t now_ns = rf_clock_ns();
    struct rf_call *call;
    while ((call = rf_calls_pop(&calls)) != nullptr) {
        rf_client_start(client, call, now_ns);
    }
}

/* Keeps the timer of calls that have completed, so that the next call need not wake the thread. */
static uint64_t next_wakeup_ns(const struct regfast_client *client)
{
    const uint64_t next_ns = rf_client_next_ns(client);
    return client->calls_deadline_ns > rf_clock_ns()
               ? rf_earlier(next_ns, client->calls_deadline_ns)
               : next_ns;
}

/* Reads before it starts calls, because an EOF that has arrived must not cost them an attempt. */
static void *run(void *context)
{
    struct regfast_client *client = context;
    while (rf_lock_acquire(client->lock, UINT64_MAX, nullptr) == 0) {
        rf_fork_block();
        rf_link_wait(&client->link, 0);
        rf_client_receive(client);
        start_queued_calls(client);
        rf_client_step(client);
        const uint64_t poll_ns = rf_credentials_poll(&client->credentials, rf_clock_ns());
        rf_fork_unblock();
        const uint64_t wake_ns = rf_earlier(next_wakeup_ns(client), poll_ns);
        client->wake_ns = wake_ns;
        rf_client_leave(client);
        if (rf_call_queue_prepare_sleep(&client->queue)) {
            rf_link_sleep(&client->link, rf_timeout_ms(wake_ns, rf_clock_ns()));
        }
    }
    return nullptr;
}

static void free_thread_state(struct regfast_client *client)
{
    rf_call_queue_fini(&client->queue);
    rf_lock_free(client->lock);
    client->lock = nullptr;
}

int rf_client_start_thread(struct regfast_client *client, struct rf_error *err)
{
    RF_ASSERT(client->lock == nullptr);
    int code = rf_lock_new(&client->lock, err);
    if (code < 0) {
        return code;
    }
    rf_call_queue_init(&client->queue);
    client->link.has_sleeper = true;
    client->wake_ns = UINT64_MAX;
    rf_fork_init();
    code = rf_thread_start(&client->thread, run, client);
    if (code < 0) {
        free_thread_state(client);
        return rf_error_set(err, code, "no thread for a client: %s", rf_strerror(code));
    }
    return 0;
}

void rf_client_stop_thread(struct regfast_client *client)
{
    struct rf_error err;
    rf_lock_close(client->lock);
    rf_call_queue_close(&client->queue);
    start_queued_calls(client);
    (void)rf_lock_explain(-ESHUTDOWN, &err);
    rf_client_end_calls(client, &err);
    wake_callers(&client->to_wake);
    rf_lock_drain(client->lock);
    rf_link_wake(&client->link);
    (void)pthread_join(client->thread, nullptr); /* cannot fail */
    free_thread_state(client);
}
