/* SPDX-License-Identifier: MIT
 *
 * The event loop of a worker: wait, handle the events, flush the output, expire timers. Accepting
 * and stopping are handled here, single connections in connection.c.
 */
#include "net/server/worker.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/thread.h"
#include "net/server/admission.h"
#include "net/server/connection.h"
#include "net/server/input.h"
#include "net/server/lifecycle.h"
#include "net/server/output.h"
#include "net/server/shed.h"
#include "net/server/tls.h"
#include "net/server/writes.h"
#include "net/service/status.h"

/* Rounds in which a stopping worker still empties its listen backlog. With 64 accepts per
 * round, only a flood outlasts them. */
constexpr int STOP_ACCEPT_ROUNDS_MAX = 64;
constexpr int STOP_RING_POLL_MS = 2;

/* Rate-limits the log lines about accepting. */
static bool may_log(struct rf_worker *worker)
{
    return rf_log_admit(&worker->accept_log, worker->now_ns, 1, RF_LOG_PAUSE_S);
}

/* ---- accepting ---- */

static bool admit(struct rf_worker *worker, const struct rf_address *address)
{
    if (worker->config.is_admin) {
        return rf_counter_get(&worker->counters.connections_open) < RF_ADMIN_CONNECTIONS_MAX;
    }
    return rf_worker_admit(worker, address);
}

/* Empty on the admin socket, and if the client has reset the connection. */
static struct rf_address address_of(int fd)
{
    struct rf_address address = {};
    struct sockaddr_storage peer;
    socklen_t size = sizeof(peer);
    if (getpeername(fd, (struct sockaddr *)&peer, &size) == 0) {
        rf_address_from_sockaddr((const struct sockaddr *)&peer, &address);
    }
    return address;
}

static void on_accepted(struct rf_worker *worker, int fd)
{
    worker->has_accepted = true;
    if (worker->is_stopping) { /* accepted just before the listener was shut down */
        (void)close(fd);
        return;
    }
    const struct rf_address address = address_of(fd);
    if (!admit(worker, &address)) {
        rf_counter_add(&worker->counters.connections_refused, 1);
        if (worker->config.is_admin && may_log(worker)) {
            rf_log(worker->config.log, RF_LOG_WARN,
                   "admin_connection_refused text=\"the admin socket is at its limit of %d "
                   "connections\"",
                   RF_ADMIN_CONNECTIONS_MAX);
        } else if (may_log(worker)) {
            rf_log(worker->config.log, RF_LOG_WARN,
                   "connection_refused worker=%u text=\"%u clients are connected, the limit: raise "
                   "-max-connections, or the limit of open files if that is lower\"",
                   worker->config.index, (unsigned)worker->config.info->connections_max);
        }
        (void)close(fd);
        return;
    }
    rf_connection_open(worker, fd, &address);
}

static void on_accept_failed(struct rf_worker *worker, int error)
{
    if (worker->is_stopping) { /* the listener was shut down */
        return;
    }
    rf_counter_add(&worker->counters.accept_errors, 1);
    if ((error == -EMFILE || error == -ENFILE) && !worker->config.is_admin) {
        rf_worker_free_descriptors(worker);
    }
    worker->accept_at_ns = worker->now_ns + (uint64_t)RF_ACCEPT_PAUSE_MS * RF_MS;
    if (may_log(worker)) {
        rf_log(
            worker->config.log, RF_LOG_WARN,
            "accept_paused worker=%u pause_ms=%d error=\"%s\" text=\"new clients wait until this "
            "is over\"",
            worker->config.index, RF_ACCEPT_PAUSE_MS, strerror(-error));
    }
}

static void empty_surplus_listeners(struct rf_worker *worker)
{
    const struct rf_worker_config *config = &worker->config;
    const int flags = SOCK_CLOEXEC | (config->engine_kind == RF_ENGINE_EPOLL ? SOCK_NONBLOCK : 0);
    worker->now_ns = rf_clock_ns();
    for (unsigned i = config->index; i < config->surplus_count; i += config->info->workers_count) {
        int fd;
        while ((fd = accept4(config->surplus_fds[i], nullptr, nullptr, flags)) >= 0) {
            on_accepted(worker, fd);
        }
        (void)shutdown(config->surplus_fds[i], SHUT_RDWR);
    }
}

/* ---- the loop ---- */

static void adopt_security(struct rf_worker *worker)
{
    struct rf_security *previous;
    if (rf_security_adopt(&worker->security, &previous)) {
        const struct rf_security *security = worker->security.current;
        worker->authorizer.tokens = security->tokens;
        worker->authorizer.has_tls = security->tls != nullptr;
        worker->authorizer.requires_tls = security->requires_tls;
        rf_connections_reauthorize(worker);
        rf_security_release(previous);
    }
}

static void on_woken(struct rf_worker *worker)
{
    adopt_security(worker);
    rf_worker_evict_due(worker);
    const uint32_t busy_poll_us = atomic_load(&worker->busy_poll_us);
    if (busy_poll_us != worker->config.busy_poll_us) {
        worker->config.busy_poll_us = busy_poll_us;
        rf_spin_init(&worker->spin, busy_poll_us);
    }
    atomic_store_explicit(&worker->woken_ns, worker->now_ns, memory_order_relaxed);
    rf_watches_published(&worker->watches);
    /* This only sets the connections' alarms. rf_connections_wake then runs their protocols, which
     * write the replies. */
    rf_writes_collect(&worker->writes, rf_connection_wake_first, worker);
    rf_encoder_collect(&worker->encoder, rf_connection_wake, worker);
    rf_connections_wake_ring_waiters(worker);
}

static struct rf_connection *connection_of(struct rf_engine_socket *socket)
{
    return (struct rf_connection *)socket; /* its first member */
}

/* Busy-polls until `end_ns`. Returns the same as rf_engine_wait. */
static int poll_events(struct rf_worker *worker, uint64_t end_ns)
{
    rf_counter_add(&worker->counters.waits_spun, 1);
    for (;;) {
        int code = rf_engine_wait(worker->engine, 0);
        if (code != 0) {
            return code;
        }
        worker->now_ns = rf_clock_ns();
        if (worker->now_ns >= end_ns) {
            return 0;
        }
        rf_spin_pause();
    }
}

/* Waits until `deadline_ns` at most. */
static int wait_events(struct rf_worker *worker, uint64_t deadline_ns)
{
    int code = 0;
    /* Measured from the last request: other events do not predict more requests. */
    uint64_t spin_ns = rf_spin_ns(&worker->spin);
    uint64_t end_ns = rf_earlier(worker->answered_ns + spin_ns, deadline_ns);
    if (spin_ns > 0 && end_ns > worker->now_ns) {
        code = poll_events(worker, end_ns);
    }
    if (code == 0) {
        uint64_t timeout_ns = UINT64_MAX;
        if (deadline_ns != UINT64_MAX) {
            timeout_ns = deadline_ns > worker->now_ns ? deadline_ns - worker->now_ns : 0;
        }
        rf_counter_add(&worker->counters.waits_blocked, timeout_ns > 0);
        code = rf_engine_wait(worker->engine, timeout_ns);
    }
    worker->now_ns = rf_clock_ns();
    return code < 0 ? code : 0;
}

/* Reads the clock once for all requests of a round. */
static void count_round(struct rf_worker *worker)
{
    rf_counter_set(&worker->counters.buffers_exhausted, worker->engine->exhausted_count);
    if (worker->round_answered > 0) {
        rf_spin_waited(&worker->spin, worker->now_ns - worker->answered_ns);
        worker->answered_ns = rf_clock_ns();
        rf_histogram_add(&worker->latency, worker->answered_ns - worker->now_ns,
                         worker->round_answered);
        worker->round_answered = 0;
    }
}

/* Replaces the wait after a round that notified watchers, and charges them for the CPU time. Their
 * cost includes the sends, which io_uring performs only now. The wait returns at once, because busy
 * polling would distort the measurement. */
static int charge_watches(struct rf_worker *worker)
{
    const int code = wait_events(worker, 0);
    rf_watches_charge(&worker->watches, rf_clock_thread_ns() - worker->notify_cpu_ns,
                      worker->now_ns);
    worker->notify_cpu_ns = 0;
    return code;
}

/* One iteration of the event loop, which waits until `deadline_ns` at most. */
static int run_round(struct rf_worker *worker, uint64_t deadline_ns)
{
    int code =
        worker->notify_cpu_ns != 0 ? charge_watches(worker) : wait_events(worker, deadline_ns);
    worker->has_accepted = false;
    /* With a backlog the round starts busy, so new expensive requests queue behind it. */
    worker->round_work = worker->has_backlog ? RF_ROUND_WORK_SIZE : 0;
    if (code < 0) {
        return code;
    }
    /* Events come first, so that cheap requests do not wait for the expensive steps below.
     * rf_worker_make_room follows whatever takes buffers, so that the next renewal finds room. */
    struct rf_event event;
    bool has_events = false;
    while (rf_engine_next(worker->engine, &event)) {
        has_events = true;
        switch (event.kind) {
        case RF_EVENT_ACCEPTED:
            on_accepted(worker, event.result);
            break;
        case RF_EVENT_ACCEPT_FAILED:
            on_accept_failed(worker, event.result);
            break;
        case RF_EVENT_RECEIVED:
            rf_connection_received(worker, connection_of(event.socket), &event);
            break;
        case RF_EVENT_SENT:
            rf_connection_sent(worker, connection_of(event.socket), event.result);
            break;
        case RF_EVENT_CLOSED:
            rf_connection_closed(worker, connection_of(event.socket));
            break;
        case RF_EVENT_WOKEN: /* the loop checks `stop` after each round */
            on_woken(worker);
            break;
        }
        rf_worker_make_room(worker);
    }
    rf_connections_run_handshakes(worker, has_events);

    /* Watches follow the events, which announce a new catalog. They precede the alarms, because
     * HTTP only sets its alarm when it is notified, and writes the update when that fires. */
    rf_connections_notify(worker);
    rf_worker_make_room(worker);
    rf_connections_wake(worker);

    /* All protocols have run now. The input behind a write has had its chance to cancel it, and a
     * renewal that has arrived keeps its connection open. */
    rf_worker_submit_writes(worker);
    rf_connections_close_silent(worker);

    /* No later step writes output, so one send per connection carries that of all steps. */
    rf_connections_flush(worker);

    /* Timeouts are judged only now, after this round's input and sends have restarted the timers,
     * and the tokens that have arrived have classified their connections. */
    rf_connections_expire(worker);
    rf_connections_age(worker);
    rf_worker_make_room(worker);
    rf_worker_review_memory(worker);
    count_round(worker);
    return 0;
}

/* The earliest deadline of any connection or watch. */
static uint64_t next_deadline_ns(const struct rf_worker *worker)
{
    const uint64_t deadline_ns =
        rf_earlier(rf_connections_deadline_ns(worker), rf_connections_aging_ns(worker));
    return rf_earlier(deadline_ns, rf_watches_deadline_ns(&worker->watches));
}

static int serve(struct rf_worker *worker)
{
    empty_surplus_listeners(worker);
    int code = 0;
    while (code == 0 && atomic_load_explicit(&worker->stop, memory_order_acquire) == RF_STOP_NO) {
        code = run_round(worker, rf_earlier(next_deadline_ns(worker), worker->accept_at_ns));
        if (worker->accept_at_ns <= worker->now_ns) {
            worker->accept_at_ns = UINT64_MAX;
            rf_engine_accept_start(worker->engine);
        }
    }
    return code;
}

/* Empties the listen backlog, and then shuts down the listener. */
static int stop_accepting(struct rf_worker *worker)
{
    int code = 0;
    worker->has_accepted = true;
    for (int i = 0; code == 0 && worker->has_accepted && i < STOP_ACCEPT_ROUNDS_MAX; i++) {
        code = run_round(worker, 0);
    }
    worker->is_stopping = true;
    worker->drain_end_ns = worker->now_ns + RF_DRAIN_MS * RF_MS;
    worker->accept_at_ns = UINT64_MAX;
    (void)shutdown(worker->config.listener_fd, SHUT_RDWR);
    return code;
}

/* Leaves the listen backlog to the next process. */
static int hand_over(struct rf_worker *worker)
{
    int code = 0;
    while (code == 0 && !rf_engine_accept_stop(worker->engine)) {
        code = run_round(worker, worker->now_ns + RF_MS);
    }
    worker->is_stopping = true;
    worker->drain_end_ns = worker->now_ns + RF_HAND_OVER_DRAIN_MS * RF_MS;
    return code;
}

/* Aborts the remaining connections, and waits until they are closed. */
static int drop_all(struct rf_worker *worker)
{
    unsigned dropped_count = rf_connections_drop(worker);
    atomic_fetch_add_explicit(&worker->dropped_count, dropped_count, memory_order_relaxed);
    int code = 0;
    while (code == 0 && worker->all.first != nullptr) {
        code = run_round(worker, UINT64_MAX);
    }
    return code;
}

/* A stopping server is not notified of catalogs, so lookups that wait for rings poll. */
static int run_last_round(struct rf_worker *worker, uint64_t deadline_ns, uint64_t *poll_ns)
{
    if (atomic_load(&worker->ring_waits.is_active) && worker->now_ns >= *poll_ns) {
        rf_connections_wake_ring_waiters(worker);
        *poll_ns = worker->now_ns + STOP_RING_POLL_MS * RF_MS;
    }
    const uint64_t next_ns = atomic_load(&worker->ring_waits.is_active) ? *poll_ns : UINT64_MAX;
    return run_round(worker,
                     rf_earlier(rf_earlier(next_deadline_ns(worker), next_ns), deadline_ns));
}

static int drain(struct rf_worker *worker)
{
    int code = worker->config.hands_over ? hand_over(worker) : stop_accepting(worker);
    if (code < 0) {
        return code;
    }
    rf_connections_drain(worker);
    rf_connections_flush(worker);
    for (uint64_t poll_ns = 0; code == 0 && worker->all.first != nullptr;) {
        uint64_t deadline_ns =
            atomic_load_explicit(&worker->stop_deadline_ns, memory_order_acquire);
        if (worker->now_ns >= deadline_ns) {
            return drop_all(worker);
        }
        code = run_last_round(worker, deadline_ns, &poll_ns);
    }
    return code;
}

/* ---- the thread ---- */

static int set_up(struct rf_worker *worker, struct rf_error *err)
{
    const struct rf_worker_config *config = &worker->config;
    int code = config->engine_kind == RF_ENGINE_URING
                   ? rf_engine_uring_new(config->listener_fd, config->engine_features,
                                         config->engine_buffers_count, &worker->engine, err)
                   : rf_engine_epoll_new(config->listener_fd, &worker->engine, err);
    if (code < 0) {
        return code;
    }
    code = rf_reader_init(&worker->reader, config->publisher);
    if (code < 0) {
        rf_engine_free(worker->engine);
        return rf_error_set(err, code, "reader of the catalog: %s", strerror(-code));
    }
    const bool has_tokens = config->security != nullptr && config->security->tokens != nullptr;
    worker->authorizer.log = config->log;
    worker->authorizer.hasher = has_tokens ? RF_MUST(rf_token_hasher_new()) : nullptr;
    worker->writes.inbox = rf_write_inbox_new(worker->engine->wake_fd);
    worker->pool.size_max = config->buffers_size_max;
    worker->timers[RF_TIMER_DETECT].timeout_ns = (uint64_t)config->detect_timeout_ms * RF_MS;
    worker->timers[RF_TIMER_IDLE].timeout_ns = (uint64_t)config->idle_timeout_ms * RF_MS;
    worker->timers[RF_TIMER_STALL].timeout_ns =
        (uint64_t)config->stall_timeout_ms * RF_MS / RF_STALL_POLLS;
    worker->timers[RF_TIMER_LINGER].timeout_ns = (uint64_t)RF_LINGER_TIMEOUT_MS * RF_MS;
    worker->prefixes.seed = config->prefixes_seed;
    const unsigned slots_count = RF_HANDSHAKE_SLOTS / config->info->workers_count;
    worker->handshakes.slots_count = MAX(slots_count, RF_HANDSHAKE_WORKER_SLOTS_MIN);
    worker->accept_at_ns = UINT64_MAX;
    worker->now_ns = rf_clock_ns();
    worker->answered_ns = worker->now_ns;
    worker->sampler.hot = rf_status_snapshot_hot_keys(config->info->status);
    rf_watches_init(&worker->watches, &worker->counters);
    rf_encoder_add_client(config->encoder, &worker->encoder, worker->engine->wake_fd);
    rf_spin_init(&worker->spin, config->busy_poll_us);
    rf_security_offer(&worker->security, config->security);
    adopt_security(worker);
    rf_engine_accept_start(worker->engine);
    return 0;
}

/* Before Linux 6.7, a stack gets a transparent huge page if its used part crosses the boundary of
 * one. The stacks of neighboring workers are aligned similarly, so that happens to many at once. */
static void keep_huge_pages_off_stack(void)
{
    pthread_attr_t attributes;
    if (pthread_getattr_np(pthread_self(), &attributes) != 0) {
        return;
    }
    void *stack;
    size_t size;
    if (pthread_attr_getstack(&attributes, &stack, &size) == 0) {
        (void)madvise(stack, size, MADV_NOHUGEPAGE); /* only a hint */
    }
    (void)pthread_attr_destroy(&attributes);
}

static void *run(void *context)
{
    struct rf_worker *worker = context;
    (void)pthread_setname_np(pthread_self(), worker->config.is_admin ? "rf-admin-http"
                                                                     : "rf-worker"); /* cosmetic */
    keep_huge_pages_off_stack();
    worker->start_code = set_up(worker, &worker->start_error);
    bool is_set_up = worker->start_code == 0;
    (void)sem_post(&worker->started);
    if (!is_set_up) {
        return nullptr;
    }
    while (sem_wait(&worker->begin) < 0) {
        RF_ASSERT(errno == EINTR);
    }
    int code = 0;
    if (atomic_load_explicit(&worker->stop, memory_order_acquire) != RF_STOP_UNUSED) {
        code = serve(worker);
        if (code == 0) {
            code = drain(worker);
        }
    }
    rf_encoder_remove_client(&worker->encoder);
    if (code < 0) {
        /* The kernel may still use the connections' memory, so they are shut down but not freed. */
        rf_log(worker->config.log, RF_LOG_ERROR,
               "worker_failed worker=%u error=\"%s\" text=\"its clients are disconnected, and the "
               "registry stops\"",
               worker->config.index, strerror(-code));
        (void)shutdown(worker->config.listener_fd, SHUT_RDWR);
        rf_connections_shutdown(worker);
        atomic_store(&worker->has_failed, true);
        return nullptr;
    }
    rf_write_inbox_close(worker->writes.inbox);
    rf_reader_fini(&worker->reader);
    rf_buffer_pool_fini(&worker->pool);
    rf_alarms_fini(&worker->alarms);
    rf_alarms_fini(&worker->ring_waiters);
    rf_alarms_fini(&worker->leases_ends);
    rf_prefixes_fini(&worker->prefixes);
    rf_balancers_fini(&worker->balancers);
    rf_watches_fini(&worker->watches);
    rf_token_hasher_free(worker->authorizer.hasher);
    worker->has_ended_cleanly = true;
    return nullptr;
}

int rf_worker_start(struct rf_worker *worker, const struct rf_worker_config *config,
                    struct rf_error *err)
{
    worker->config = *config;
    atomic_init(&worker->busy_poll_us, config->busy_poll_us);
    (void)sem_init(&worker->started, 0, 0); /* cannot fail for 0 */
    (void)sem_init(&worker->begin, 0, 0);
    int code = rf_thread_start(&worker->thread, run, worker);
    if (code < 0) {
        (void)sem_destroy(&worker->started);
        (void)sem_destroy(&worker->begin);
        return rf_error_set(err, code, "worker thread %u: %s", config->index, strerror(-code));
    }
    while (sem_wait(&worker->started) < 0) {
        RF_ASSERT(errno == EINTR);
    }
    (void)sem_destroy(&worker->started);
    if (worker->start_code < 0) {
        (void)pthread_join(worker->thread, nullptr);
        (void)sem_destroy(&worker->begin);
        return rf_error_set(err, worker->start_code, "worker %u: %s", config->index,
                            worker->start_error.text);
    }
    return 0;
}

void rf_worker_begin(struct rf_worker *worker)
{
    (void)sem_post(&worker->begin); /* cannot fail: it is posted once */
}

void rf_worker_cancel(struct rf_worker *worker)
{
    atomic_store_explicit(&worker->stop, RF_STOP_UNUSED, memory_order_release);
    rf_worker_begin(worker);
    (void)rf_worker_join(worker);
    rf_worker_fini(worker);
}

void rf_worker_stop(struct rf_worker *worker, uint64_t deadline_ns)
{
    atomic_store_explicit(&worker->stop_deadline_ns, deadline_ns, memory_order_release);
    atomic_store_explicit(&worker->stop, RF_STOP_DRAIN, memory_order_release);
    rf_engine_wake(worker->engine);
}

void rf_worker_notify(struct rf_worker *worker)
{
    if (rf_watches_are_active(&worker->watches) || atomic_load(&worker->ring_waits.is_active)) {
        rf_engine_wake(worker->engine);
    }
}

unsigned rf_worker_join(struct rf_worker *worker)
{
    (void)pthread_join(worker->thread, nullptr);
    return atomic_load_explicit(&worker->dropped_count, memory_order_relaxed);
}

void rf_worker_fini(struct rf_worker *worker)
{
    (void)sem_destroy(&worker->begin);
    if (worker->has_ended_cleanly) {
        rf_engine_free(worker->engine);
    }
    rf_security_slot_fini(&worker->security);
}
