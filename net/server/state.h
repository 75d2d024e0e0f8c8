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
#include "net/base/alarms.h"
#include "net/base/buffer.h"
#include "net/engine/engine.h"
#include "net/protocol/protocol.h"
#include "net/server/security.h"
#include "net/server/spin.h"
#include "net/service/authorize.h"
#include "net/service/counters.h"
#include "net/service/encode/encoder.h"
#include "net/service/info.h"
#include "net/service/write/write.h"
#include "net/transport/handshakes.h"

enum {
    /* After our half-close, the peer has this long to close. Closing at once could cause a reset,
     * which destroys replies that the peer has not read yet. */
    RF_LINGER_TIMEOUT_MS = 1000,
    /* Input that is buffered while the output is full; then receiving pauses. It holds the largest
     * request. */
    RF_INPUT_HELD_MAX = 64 * 1024,
    /* The same while the pool is critical, two receives. A connection that needs more is closed. */
    RF_INPUT_HELD_CRITICAL_MAX = 16 * 1024,
    /* How often per stall timeout the kernel is polled for the peer's progress. */
    RF_STALL_POLLS = 4,
    /* Interval between scans for overdue partial requests, while the pool is critical. A scan of
     * 65536 connections takes a few milliseconds. */
    RF_PARTIAL_SCAN_MS = 1000,
    /* Expired protocol deadlines that are handled per round. */
    RF_WAKE_ROUND_MAX = 64,
    RF_ROUND_WORK_SIZE = 160 * 1024, /* see work.h; then the worker is busy. About 1 ms. */
    RF_SEND_WORK_SIZE = 1024,        /* the fixed cost of a send */
    /* A connection that has had no turn for this long queues as if it had waited that long. */
    RF_SPARSE_TURN_MS = 500,
    RF_HEAD_START_MS = 5000,
    /* A stopping server waits this long for the first bytes of a new connection. */
    RF_FIRST_BYTES_AT_STOP_MS = 250,
    RF_HANDSHAKE_AT_STOP_MS = 1000, /* and this long for the client's next step of a handshake */
    /* Minimum interval, per worker, between repeats of a log line. */
    RF_LOG_PAUSE_S = 10,
    RF_GOSSIP_LOG_PAUSE_S = 600, /* the same for joins on the client port */
};

enum rf_timer_kind {
    RF_TIMER_NONE,
    RF_TIMER_DETECT,
    RF_TIMER_IDLE,
    RF_TIMER_STALL,
    RF_TIMER_LINGER,
    RF_TIMER_KINDS_COUNT,
};

/* Phases only advance, except that BLOCKED returns to SERVING. */
enum rf_connection_phase {
    RF_CONNECTION_DETECTING, /* its protocol is not known yet */
    RF_CONNECTION_SERVING,
    RF_CONNECTION_BLOCKED,   /* until a send completes, its next turn, or a ring is built */
    RF_CONNECTION_DRAINING,  /* reads no more requests; sends its remaining output */
    RF_CONNECTION_LINGERING, /* half-closed; waits for the peer to close */
    RF_CONNECTION_CLOSED,    /* waits for RF_EVENT_CLOSED */
};

/* With TLS, `input` and `filling` of a connection hold plaintext, and `sending` holds records. */
struct rf_connection_tls {
    struct rf_tls_session session;
    struct rf_handshake handshake;
    struct rf_connection *connection;
    struct rf_buffer *input; /* a partial record, or a queued ClientHello */
    /* Bytes received that are not plaintext, since the protocol last kept up with the input. */
    uint32_t overhead_size;
    bool can_write; /* from the end of the handshake until close_notify or an error */
};

struct rf_connection {
    struct rf_engine_socket socket; /* first */
    uint8_t phase;                  /* enum rf_connection_phase */
    uint8_t timer_kind;             /* enum rf_timer_kind: the list it is in */
    bool is_receive_paused;         /* receiving is paused */
    bool is_peer_done;              /* EOF or close_notify was received */
    uint8_t stall_polls;            /* without progress, up to RF_STALL_POLLS */
    bool is_watch_late;             /* a watch has been due since the previous send */
    uint8_t client_class;           /* enum rf_client_class: the list of `in_prefix` */
    bool has_aged;                  /* rf_connections_age has seen it */
    uint32_t needed_input_size;     /* size that `input` must reach; 0: any new data will do */
    uint32_t received_bytes;        /* bytes from the socket so far, modulo 2^32 */
    uint32_t acked_bytes;           /* bytes acknowledged at the last stall poll, modulo 2^32 */
    uint32_t drain_bytes_left;      /* while stopping: unread bytes that must still be answered */
    struct rf_alarm alarm;          /* the protocol's deadline */
    struct rf_alarm ring_wait;      /* set while it waits for a ring */
    struct rf_alarm leases_end;     /* at or before rf_writes_leases_end_ns */
    uint32_t last_turn_ms;          /* when it last queued for a turn, or got one; modulo 2^32 */
    uint64_t last_input_ns;         /* when data last arrived */
    uint64_t partial_since_ns;  /* since when `input` has held a partial request; 0: it does not */
    uint64_t timer_deadline_ns; /* of the timer */
    struct rf_buffer *input;    /* a partial request, or input buffered while blocked */
    struct rf_buffer *filling;  /* output that is being written */
    struct rf_buffer *sending;  /* output that the engine is sending */
    struct rf_list_link in_timer; /* the list of its timer */
    struct rf_list_link in_all;
    struct rf_list_link in_dirty;
    struct rf_list_link in_prefix;      /* until it is aborted */
    struct rf_connection_tls *tls;      /* NULL: plaintext */
    const struct rf_protocol *protocol; /* NULL until it is detected */
    struct rf_address address;          /* of the client; empty on the admin socket */
    struct rf_peer peer;                /* the protocol's */
};

static_assert(sizeof(struct rf_connection) <= 352, "an idle connection costs next to nothing");

static inline bool rf_connection_is_in_handshake(const struct rf_connection *connection)
{
    return connection->tls != NULL && connection->tls->handshake.prefix != NULL;
}

/* All timers of one kind have the same timeout, so appending keeps the list sorted. */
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
    int listener_fd;        /* borrowed */
    const int *surplus_fds; /* inherited listeners without a worker (tcp.h); borrowed */
    unsigned surplus_count;
    bool hands_over;           /* as in rf_server_config */
    struct rf_worker *workers; /* all that serve the client port */
    uint64_t prefixes_seed;
    struct rf_publisher *publisher;
    struct rf_encoder *encoder;
    const struct rf_info_source *info;
    const struct rf_log *log;
    struct rf_security *security; /* at the start; may be NULL */
    uint32_t busy_poll_us;
    uint32_t detect_timeout_ms;
    uint32_t stall_timeout_ms;
    uint32_t idle_timeout_ms;
    uint64_t buffers_size_max; /* of this worker */
};

struct rf_worker {
    struct rf_server_counters counters; /* first: cache-line aligned */
    struct rf_histogram latency;        /* from the end of the wait until the reply is passed on */
    struct rf_worker_config config;

    /* Used only by the worker's thread. */
    struct rf_engine *engine;
    bool has_ended_cleanly; /* it ended cleanly; rf_worker_fini frees the engine */
    struct rf_reader reader;
    struct rf_buffer_pool pool;
    struct rf_list all;   /* connections */
    struct rf_list dirty; /* connections to flush */
    struct rf_timer_list timers[RF_TIMER_KINDS_COUNT];
    struct rf_alarms alarms;
    struct rf_handshakes handshakes;
    uint64_t handshakes_at_ns; /* until then, only a round without events runs any */
    uint64_t now_ns;           /* when the last wait ended */
    uint64_t answered_ns;      /* when the last requests were answered */
    struct rf_spin spin;
    struct rf_watches watches;
    uint64_t notify_cpu_ns; /* rf_clock_thread_ns before this round's notifications; 0: none */
    struct rf_writes writes;
    struct rf_encoder_client encoder;
    struct rf_authorizer authorizer;
    size_t round_work;        /* in this round */
    bool has_backlog;         /* the last round left connections waiting for their turn */
    bool has_skipped_backlog; /* in the last round */
    struct rf_sampler sampler;
    struct rf_balancers balancers;
    struct rf_ring_waits ring_waits;
    struct rf_alarms ring_waiters; /* used as a set: a list link would not fit a connection */
    struct rf_alarms leases_ends;
    uint64_t ring_wakes_count;
    size_t batch_answered;                    /* requests answered in the current batch */
    size_t round_answered;                    /* and in the current round */
    uint64_t accept_at_ns;                    /* when to resume accepting; UINT64_MAX: not paused */
    struct rf_log_limit accept_log;           /* limits the log lines about accepting */
    struct rf_log_limit gossip_join_log;      /* about a join on this port */
    struct rf_log_limit failed_handshake_log; /* about a failed handshake */
    struct rf_log_limit eviction_log;         /* and about an eviction */
    struct rf_log_limit memory_shortage_log;  /* and about a shortage of memory */
    struct rf_address last_shed_address; /* of the client that was last closed for lack of memory */
    uint64_t shed_threshold_size;        /* of the pool; above it, rf_worker_shed must run */
    uint64_t memory_refusals_count;      /* for lack of memory, when a shortage was last counted */
    uint64_t partial_scan_ns;            /* earliest next scan for partial requests */
    uint64_t aging_scan_ns;              /* earliest next scan of the new connections */
    uint64_t drain_end_ns;               /* while stopping: new requests are served until then */
    bool is_stopping;
    bool has_accepted; /* since the start of this round */

    /* Other workers use these at the connection limit. */
    struct rf_prefixes prefixes;
    _Atomic(unsigned) evictions_due[RF_CLIENT_CLASSES_COUNT]; /* that it is asked for */
    atomic_bool has_failed;                                   /* so it cannot evict */

    /* Shared with the controlling thread. */
    struct rf_security_slot security;
    pthread_t thread;
    sem_t started; /* start_code and start_error are set */
    int start_code;
    struct rf_error start_error;
    sem_t begin;
    _Atomic(int) stop; /* enum rf_stop */
    _Atomic(uint64_t) stop_deadline_ns;
    _Atomic(unsigned) dropped_count;
    _Atomic(uint32_t) busy_poll_us; /* applied at the next wake-up */
    _Atomic(uint64_t) woken_ns;     /* when it last handled a wake-up */
};

static inline bool rf_worker_is_busy(const struct rf_worker *worker)
{
    return worker->round_work >= RF_ROUND_WORK_SIZE;
}

/* Opens an epoch section, which rf_reader_leave closes, and returns the context for it. */
static inline struct rf_service_context rf_worker_enter(struct rf_worker *worker)
{
    rf_reader_await_renewal(&worker->reader, worker->now_ns);
    return (struct rf_service_context){
        .catalog = rf_catalog_of(rf_reader_enter(&worker->reader)),
        .info = worker->config.info,
        .counters = &worker->counters,
        .watches = &worker->watches,
        .writes = &worker->writes,
        .encoder = &worker->encoder,
        .pool = &worker->pool,
        .sampler = &worker->sampler,
        .balancers = &worker->balancers,
        .ring_waits = &worker->ring_waits,
        .authorizer = worker->authorizer.has_tls || worker->authorizer.tokens != NULL
                          ? &worker->authorizer
                          : NULL,
        .ring_wakes_count = worker->ring_wakes_count,
        .now_ns = worker->now_ns,
        .timeout_ns = worker->config.stall_timeout_ms * RF_MS,
        .is_busy = rf_worker_is_busy(worker),
        .is_stopping = worker->is_stopping,
        .drain_end_ns = worker->drain_end_ns,
    };
}

#endif
