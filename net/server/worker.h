/* SPDX-License-Identifier: MIT
 *
 * worker.h - one thread of the server, with its listener, engine, connections and buffers.
 */
#ifndef RF_NET_SERVER_WORKER_H
#define RF_NET_SERVER_WORKER_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "core/base/clock.h"
#include "core/base/log.h"
#include "core/metrics/histogram.h"
#include "core/sync/publish.h"
#include "net/base/buffer.h"
#include "net/engine/engine.h"
#include "net/server/connection.h"
#include "net/server/spin.h"
#include "net/service/counters.h"
#include "net/service/info.h"

enum {
    /* Accepting again after there were no descriptors or memory: soon enough for a client that
     * waits in the backlog, too seldom to cost anything. */
    RF_ACCEPT_PAUSE_MS = 100,
    /* Instead of RF_GOODBYE_MS if new clients wait for the next process meanwhile. */
    RF_HAND_OVER_GOODBYE_MS = 500,
    RF_ADMIN_CONNECTIONS_MAX = 16,
    RF_ADMIN_IDLE_TIMEOUT_MS = 60 * 1000,
    RF_ADMIN_BUFFERS_SIZE_MAX = 64 << 20, /* a keyring report has an entry for each node */
    /* The same line is logged at most so often for each worker, however often it happens. */
    RF_LOG_PAUSE_MS = 10 * 1000,
};

enum rf_stop { RF_STOP_NO, RF_STOP_DRAIN, RF_STOP_UNUSED };

struct rf_worker_config {
    enum rf_engine_kind engine_kind;
    unsigned engine_features;
    unsigned engine_buffers_count;
    unsigned index;
    bool is_admin;          /* it serves the admin socket */
    int listener_fd;        /* the server's */
    const int *surplus_fds; /* listeners without a worker (listener.h); the server's */
    unsigned surplus_count;
    bool hands_over; /* as in rf_server_config */
    struct rf_publisher *publisher;
    const struct rf_info_source *info;
    const struct rf_log *log;
    uint32_t busy_poll_us;
    uint32_t detect_timeout_ms;
    uint32_t stall_timeout_ms;
    uint32_t idle_timeout_ms;
    uint64_t buffers_size_max; /* of this worker */
};

struct rf_worker {
    struct rf_server_counters counters; /* first: cache-line aligned */
    struct rf_histogram latency;        /* of requests: from the end of the wait that brought one to
                                           when its reply was handed to the engine */
    struct rf_worker_config config;

    /* The loop's own. */
    struct rf_engine *engine;
    bool is_ended; /* in order: its engine is freed by the join, since a wake may still be coming */
    struct rf_reader reader;
    struct rf_buffer_pool pool;
    struct rf_list all;   /* connections */
    struct rf_list dirty; /* those with something to flush */
    struct rf_timer_list timers[RF_TIMER_KINDS_COUNT];
    struct rf_alarms alarms;
    uint64_t now_ns;      /* when the last wait ended */
    uint64_t answered_ns; /* when the last requests were answered */
    struct rf_spin spin;
    struct rf_watches watches;
    size_t batch_answered;     /* requests of the batch under way */
    size_t round_answered;     /* of the round under way */
    uint64_t accept_at_ns;     /* UINT64_MAX: accepting, or stopping */
    uint64_t log_at_ns;        /* no accept trouble is logged before */
    uint64_t gossip_log_at_ns; /* that a node joins at the wrong port is not logged before */
    uint64_t cut_look_ns;      /* no look at cut requests before */
    uint64_t goodbye_ns;       /* while stopping: clients may ask until then */
    bool is_stopping;
    bool has_accepted; /* since the start of this round */

    /* Between the server's thread and this one. */
    pthread_t thread;
    sem_t started; /* start_code and start_error are set */
    int start_code;
    struct rf_error start_error;
    sem_t begin;
    _Atomic(int) stop; /* enum rf_stop */
    _Atomic(uint64_t) stop_deadline_ns;
    _Atomic(unsigned) dropped_count;
    _Atomic(uint32_t) busy_poll_us; /* taken over at the next wake */
    _Atomic(uint64_t) woken_ns;     /* when it has last handled a wake */
};

/* What a worker's connections answer from now. Opens an epoch section, which rf_reader_leave
 * closes. */
static inline struct rf_service_context rf_worker_enter(struct rf_worker *worker)
{
    return (struct rf_service_context){
        .catalog = rf_catalog_of(rf_reader_enter(&worker->reader)),
        .info = worker->config.info,
        .counters = &worker->counters,
        .watches = &worker->watches,
        .pool = &worker->pool,
        .now_ns = worker->now_ns,
        .timeout_ns = worker->config.stall_timeout_ms * RF_MS,
        .is_stopping = worker->is_stopping,
        .goodbye_ns = worker->goodbye_ns,
    };
}

/*
 * Starts a thread and waits until it has all that it needs. It accepts nobody before
 * rf_worker_begin. `worker` is zeroed, cache-line aligned.
 * Errors: those of the engine and of threads. Then there is nothing to join.
 */
RF_NODISCARD int rf_worker_start(struct rf_worker *worker, const struct rf_worker_config *config,
                                 struct rf_error *err);

/* Lets a started worker serve. */
void rf_worker_begin(struct rf_worker *worker);

/* Ends a started worker that has not begun; its listener stays as it is. */
void rf_worker_dismiss(struct rf_worker *worker);

/* Asks a worker to stop as rf_server_stop says, until `deadline_ns` of the monotonic clock. */
void rf_worker_stop(struct rf_worker *worker, uint64_t deadline_ns);

/* Something was published. Threads: any, until rf_worker_stop. */
void rf_worker_notify(struct rf_worker *worker);

/* Waits until it has. Returns how many connections were dropped with replies waiting. */
unsigned rf_worker_join(struct rf_worker *worker);

#endif
