/* SPDX-License-Identifier: MIT */
#include "gossip/node/node.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/container.h"
#include "core/base/thread.h"
#include "gossip/node/member_list.h"

/* Exceeds the longest input, a push/pull of the largest cluster. */
constexpr int CALL_TIMEOUT_MS = 5000;

/* A request to the gossip thread. Callers serialize on a mutex that the gossip thread never takes,
 * and publish the call in gossip->call. Both sides hold a reference, because the caller may time
 * out while the call is running. */
struct rf_call {
    rf_driver_run_call *run;
    rf_driver_drop_argument *drop; /* NULL: the argument owns nothing, or the caller took it back */
    atomic_int refs;
    sem_t done;
    atomic_bool is_done; /* publishes the fields below; the semaphore only wakes */
    int code;
    struct rf_error err;
    size_t size;
    alignas(max_align_t) uint8_t argument[]; /* a copy, because the caller may time out */
};

static struct rf_call *call_new(rf_driver_run_call *run, rf_driver_drop_argument *drop,
                                const void *argument, size_t size)
{
    struct rf_call *call = calloc(1, sizeof(*call) + size);
    if (call != nullptr) {
        call->run = run;
        call->drop = drop;
        call->size = size;
        atomic_init(&call->refs, 1);
        sem_init(&call->done, 0, 0);
        memcpy(call->argument, argument, size);
    }
    return call;
}

static void call_unref(struct rf_call *call)
{
    int refs = atomic_fetch_sub_explicit(&call->refs, 1, memory_order_acq_rel);
    RF_ASSERT(refs == 1 || refs == 2); /* the caller's and the gossip thread's */
    if (refs == 2) {
        return;
    }
    if (call->drop != nullptr) {
        call->drop(call->argument);
    }
    sem_destroy(&call->done);
    explicit_bzero(call->argument, call->size); /* it may contain a key */
    free(call);
}

void rf_driver_wake(const struct rf_gossip *gossip)
{
    (void)eventfd_write(gossip->wake_fd, 1); /* fails only if already readable */
}

/* Timed, because other callers may keep taking the mutex while the gossip thread hangs. Uses the
 * wall clock because ThreadSanitizer does not support pthread_mutex_clocklock. */
static bool lock_call_mutex(struct rf_gossip *gossip)
{
    struct timespec deadline;
    (void)clock_gettime(CLOCK_REALTIME, &deadline); /* cannot fail for this clock */
    deadline.tv_sec += CALL_TIMEOUT_MS / 1000;
    return pthread_mutex_timedlock(&gossip->call_mutex, &deadline) == 0;
}

/* Submits `call` and waits for it, for `later_ms` more once it has started. Returns true if it
 * completed. */
static bool call_do(struct rf_gossip *gossip, struct rf_call *call, uint32_t later_ms)
{
    if (!lock_call_mutex(gossip)) {
        return false;
    }
    atomic_fetch_add_explicit(&call->refs, 1, memory_order_relaxed);
    struct rf_call *before = atomic_exchange_explicit(&gossip->call, call, memory_order_acq_rel);
    RF_ASSERT(before == nullptr);
    rf_driver_wake(gossip);
    bool has_begun = rf_semaphore_wait(&call->done, rf_clock_ns() + CALL_TIMEOUT_MS * RF_MS);
    if (!has_begun &&
        atomic_exchange_explicit(&gossip->call, nullptr, memory_order_acq_rel) == call) {
        /* Never started: drop the thread's reference. Ours remains, so nothing is freed. */
        atomic_fetch_sub_explicit(&call->refs, 1, memory_order_relaxed);
    }
    pthread_mutex_unlock(&gossip->call_mutex);
    if (has_begun && !atomic_load_explicit(&call->is_done, memory_order_acquire)) {
        /* `is_done` has the result. */
        (void)rf_semaphore_wait(&call->done, rf_clock_ns() + later_ms * RF_MS);
    }
    return atomic_load_explicit(&call->is_done, memory_order_acquire);
}

int rf_driver_call_long(struct rf_gossip *gossip, rf_driver_run_call *run,
                        rf_driver_drop_argument *drop, void *argument, size_t size,
                        uint32_t later_ms, struct rf_error *err)
{
    struct rf_call *call = call_new(run, drop, argument, size);
    if (call == nullptr) {
        return rf_error_set(err, -ENOMEM, "gossip: out of memory for a call");
    }
    int code;
    if (call_do(gossip, call, later_ms)) {
        memcpy(argument, call->argument, size);
        call->drop = nullptr;
        code = call->code;
        if (code < 0) {
            (void)rf_error_set(err, code, "%s",
                               call->err.text[0] != '\0' ? call->err.text : rf_strerror(code));
        }
    } else {
        if (drop != nullptr) {
            memset(argument, 0, size); /* the call now owns its contents */
        }
        code =
            rf_error_set(err, -ETIMEDOUT, "gossip: the gossip thread did not respond within %u ms",
                         CALL_TIMEOUT_MS + later_ms);
    }
    call_unref(call);
    return code;
}

int rf_driver_call(struct rf_gossip *gossip, rf_driver_run_call *run, void *argument, size_t size,
                   struct rf_error *err)
{
    return rf_driver_call_long(gossip, run, nullptr, argument, size, 0, err);
}

static void call_end(struct rf_call *call, int code)
{
    RF_ASSERT(!atomic_load_explicit(&call->is_done, memory_order_relaxed));
    call->code = code;
    atomic_store_explicit(&call->is_done, true, memory_order_release);
    sem_post(&call->done);
    call_unref(call);
}

struct rf_call *rf_driver_call_run(struct rf_gossip *gossip, uint64_t now_ns)
{
    struct rf_call *call = atomic_exchange_explicit(&gossip->call, nullptr, memory_order_acq_rel);
    if (call == nullptr) {
        return nullptr;
    }
    call->code = call->run(gossip, now_ns, call->argument, &call->err);
    if (call->code == RF_DRIVER_LATER) {
        sem_post(&call->done); /* it has started: admit the next caller */
        return nullptr;
    }
    return call;
}

void rf_driver_call_answer(struct rf_call *call)
{
    RF_ASSERT(call->code != RF_DRIVER_LATER);
    call_end(call, call->code);
}

void rf_driver_call_end(void *argument, int code, const struct rf_error *err)
{
    struct rf_call *call = RF_CONTAINER(argument, struct rf_call, argument);
    if (code < 0) {
        call->err = *err;
    }
    call_end(call, code);
}

/* ---- public functions ---- */

static int list_members(struct rf_gossip *gossip, uint64_t, void *argument, struct rf_error *)
{
    struct rf_gossip_event **list = argument;
    *list = rf_member_event_resync_new(gossip->serf);
    return *list == nullptr ? -ENOMEM : 0;
}

static void drop_members(void *argument)
{
    rf_gossip_event_free(*(struct rf_gossip_event **)argument);
}

int rf_gossip_members(struct rf_gossip *gossip, struct rf_gossip_members **ret_members)
{
    struct rf_gossip_event *list = nullptr;
    int code =
        rf_driver_call_long(gossip, list_members, drop_members, &list, sizeof(void *), 0, nullptr);
    if (code == 0) {
        *ret_members = &list->members;
    }
    return code;
}

enum rf_gossip_state rf_driver_state(const struct rf_gossip *gossip)
{
    if (!gossip->is_open) {
        return RF_GOSSIP_GONE;
    }
    if (rf_serf_is_waiting(gossip->serf)) {
        return RF_GOSSIP_WAITING;
    }
    return rf_serf_alive_count(gossip->serf) > 1 ? RF_GOSSIP_JOINED : RF_GOSSIP_JOINING;
}

static int get_status(struct rf_gossip *gossip, uint64_t, void *argument, struct rf_error *)
{
    struct rf_gossip_status *status = argument;
    size_t alive_count = rf_serf_alive_count(gossip->serf);
    *status = (struct rf_gossip_status){
        .joined = gossip->is_open && alive_count > 1,
        .left = gossip->has_left,
        .state = rf_driver_state(gossip),
        .name_lost = gossip->has_lost_name,
        .advertised = gossip->advertised,
        .addr = gossip->advertise.server.address,
        .members_count = rf_serf_members_count(gossip->serf),
        .alive_count = alive_count,
        .join_tries_count = gossip->joiner.tries_count,
        .refusal = gossip->refusal,
    };
    memcpy(status->join_error, gossip->joiner.error, sizeof(status->join_error));
    return 0;
}

int rf_gossip_get_status(struct rf_gossip *gossip, struct rf_gossip_status *ret_status)
{
    return rf_driver_call(gossip, get_status, ret_status, sizeof(*ret_status), nullptr);
}

static int get_serf_stats(struct rf_gossip *gossip, uint64_t, void *argument, struct rf_error *)
{
    rf_serf_get_stats(gossip->serf, argument);
    return 0;
}

int rf_gossip_get_serf_stats(struct rf_gossip *gossip, struct rf_serf_stats *ret_stats)
{
    return rf_driver_call(gossip, get_serf_stats, ret_stats, sizeof(*ret_stats), nullptr);
}

int rf_gossip_leave(struct rf_gossip *gossip, uint32_t timeout_ms)
{
    atomic_store_explicit(&gossip->leave_wanted, true, memory_order_release);
    rf_driver_wake(gossip);
    if (!rf_semaphore_wait(&gossip->left, rf_clock_ns() + timeout_ms * RF_MS)) {
        return -ETIMEDOUT;
    }
    sem_post(&gossip->left); /* wake the next waiter */
    return atomic_load_explicit(&gossip->leave_code, memory_order_acquire);
}

int rf_gossip_event_fd(const struct rf_gossip *gossip)
{
    return gossip->events.event_fd;
}

struct rf_gossip_event *rf_gossip_event_next(struct rf_gossip *gossip)
{
    bool needs_wake = false;
    struct rf_gossip_event *event = rf_events_take(&gossip->events, &needs_wake);
    if (needs_wake) {
        rf_driver_wake(gossip);
    }
    return event;
}
