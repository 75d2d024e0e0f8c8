/* SPDX-License-Identifier: MIT
 *
 * state.h - the state of a worker and of its connections, shared by the files of net/server.
 *
 * Threads: the worker's own, except where a field says otherwise.
 */
#ifndef RF_NET_SERVER_STATE_H
#define RF_NET_SERVER_STATE_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "core/base/clock.h"
#include "core/base/list.h"
#include "core/base/log.h"
#include "core/metrics/histogram.h"
#include "core/sync/publish.h"
#include "net/base/buffer.h"
#include "net/engine/engine.h"
#include "net/protocol/protocol.h"
#include "net/server/alarms.h"
#include "net/server/spin.h"
#include "net/service/counters.h"
#include "net/service/info.h"

enum {
    /* After the server has closed its half, the peer has this long to close the other one. To close
     * at once could destroy answers that the peer has not read yet. */
    RF_LINGER_TIMEOUT_MS = 1000,
    /* Input that is kept while the output is full. Then receiving pauses. This is the size of the
     * largest request, so that a whole one is there when the output has room. */
    RF_INPUT_HELD_MAX = 64 * 1024,
    /* The same while buffers are short: a connection that needs more is closed. Two receives. */
    RF_INPUT_HELD_SHORT_MAX = 16 * 1024,
    /* How often the kernel is asked, within the stall time, whether the peer has taken bytes. */
    RF_STALL_LOOKS = 4,
    /* Time between two searches for requests whose rest does not come, while buffers are short.
     * With 65536 connections a search takes a few milliseconds. */
    RF_CUT_LOOK_MS = 1000,
    /* Watchers that are told a page in one round: some 100 us if pages are small. */
    RF_TELL_ROUND_MAX = 16,
    /* Protocols that are called for their deadline in one round. */
    RF_WAKE_ROUND_MAX = 64,
    /* A server that stops waits this long for the first bytes of a client that has just connected.
     */
    RF_FIRST_BYTES_AT_STOP_MS = 250,
    /* Time between two log lines of a worker about nodes that join at the wrong port. */
    RF_GOSSIP_LOG_PAUSE_MS = 600 * 1000,
};

enum rf_timer_kind {
    RF_TIMER_NONE,
    RF_TIMER_DETECT,
    RF_TIMER_IDLE,
    RF_TIMER_STALL,
    RF_TIMER_LINGER,
    RF_TIMER_KINDS_COUNT,
};

/* A connection only goes down this list, but for BLOCKED, which returns to SERVING. */
enum rf_connection_phase {
    RF_CONNECTION_DETECTING, /* its protocol is not known yet */
    RF_CONNECTION_SERVING,
    RF_CONNECTION_BLOCKED,   /* until a send makes room, or until its next turn */
    RF_CONNECTION_DRAINING,  /* no more requests; waits until all answers are sent */
    RF_CONNECTION_LINGERING, /* our half is closed, waits for the peer's */
    RF_CONNECTION_CLOSED,    /* waits for RF_EVENT_CLOSED */
};

struct rf_connection {
    struct rf_engine_socket socket; /* first */
    uint8_t phase;                  /* enum rf_connection_phase */
    uint8_t timer;                  /* enum rf_timer_kind: the list it is in */
    bool is_paused;                 /* receiving is paused */
    bool is_peer_done;              /* the peer has closed its half */
    bool is_dirty;                  /* in the list of those to flush */
    uint8_t stall_looks;            /* at a peer that takes no bytes: RF_STALL_LOOKS */
    bool is_watch_late;      /* a watch was due when the last send was over, and is not told yet */
    uint32_t need;           /* bytes of `input` without which there is nothing to do; 0: any */
    uint32_t received;       /* bytes so far, modulo 2^32 */
    uint32_t taken;          /* bytes that the peer had taken at the last look, modulo 2^32 */
    uint32_t drain_left;     /* while stopping: bytes that had been received and must be answered */
    struct rf_alarm alarm;   /* the protocol's deadline */
    uint64_t active_ns;      /* last time that bytes came */
    uint64_t cut_ns;         /* since when `input` is the beginning of a request; 0: it is not */
    uint64_t deadline_ns;    /* of the timer */
    struct rf_buffer *input; /* of a cut request, or what waits while blocked */
    struct rf_buffer *filling;    /* replies that come next */
    struct rf_buffer *sending;    /* replies that the engine has */
    struct rf_list_link in_timer; /* the list of its timer */
    struct rf_list_link in_all;
    struct rf_list_link in_dirty;
    const struct rf_protocol *protocol; /* NULL: too few bytes have come to know it */
    struct rf_peer peer;                /* the protocol's */
};

static_assert(sizeof(struct rf_connection) <= 256, "an idle connection costs next to nothing");

/* Connections in the order of their deadlines: all of a kind wait equally long, so the newest is
 * always the last. */
struct rf_timer_list {
    struct rf_list connections;
    uint64_t timeout_ns; /* 0: this kind is off */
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

#endif
