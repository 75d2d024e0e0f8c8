/* SPDX-License-Identifier: MIT
 *
 * state.h - the state of a worker and of its connections, shared by the files of net/server.
 *
 * A "round" is one iteration of the event loop. Requests are charged in units of "work"
 * (net/service/work.h). A connection gets a limited amount of work at a time, its "turn", and then
 * queues behind the others. Once a round has used its own budget, the worker is "busy", and the
 * connections that still wait are its "backlog". A "batch" is the requests that one connection's
 * protocol answers in one epoch section.
 *
 * The worker's buffer pool is "critical" when more than three quarters of it are in use. The worker
 * "sheds" a connection to free its buffers (shed.h), and "evicts" one to admit another client at
 * the connection limit (admission.h).
 *
 * Points in time are from the monotonic clock, rf_clock_ns.
 *
 * Threads: the worker's own, except where a field says otherwise.
 */
#pragma once

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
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

/* After our half-close, the peer has this long to close. Closing at once could cause a reset,
 * which destroys replies that the peer has not read yet. */
constexpr int RF_LINGER_TIMEOUT_MS = 1000;
/* A blocked connection buffers this much input, and then receiving pauses. The largest request
 * fits. */
constexpr int RF_INPUT_HELD_MAX = 64 * 1024;
/* While the pool is critical, a blocked connection with more input than this is closed, unless
 * it writes leases. It is the size of two receives. */
constexpr int RF_INPUT_HELD_CRITICAL_MAX = 16 * 1024;
/* How often per stall timeout the kernel is polled for the peer's progress. */
constexpr int RF_STALL_POLLS = 4;
/* Interval between scans for overdue partial requests, while the pool is critical. A scan of
 * 65536 connections takes a few milliseconds. */
constexpr int RF_PARTIAL_SCAN_MS = 1000;
/* The most alarms that a round takes from rf_worker.alarms, and again from `leases_ends`. */
constexpr int RF_WAKE_ROUND_MAX = 64;
constexpr int RF_ROUND_WORK_SIZE = 160 * 1024; /* a round's budget of work, about 1 ms */
constexpr int RF_SEND_WORK_SIZE = 1024;        /* the fixed work of a send */
/* A connection that has had no turn for RF_SPARSE_TURN_MS is queued as if it had already waited
 * for RF_HEAD_START_MS. */
constexpr int RF_SPARSE_TURN_MS = 500;
constexpr int RF_HEAD_START_MS = 5000;
/* A stopping server waits this long for the first bytes of a new connection. */
constexpr int RF_FIRST_BYTES_AT_STOP_MS = 250;
/* A stopping server waits this long for the client's next step of a TLS handshake. */
constexpr int RF_HANDSHAKE_AT_STOP_MS = 1000;
/* Minimum interval, per worker, between repeats of a log line. */
constexpr int RF_LOG_PAUSE_S = 10;
/* replaces RF_LOG_PAUSE_S for gossip joins on the client port */
constexpr int RF_GOSSIP_LOG_PAUSE_S = 600;

/* What a connection is waiting for. It has at most one timer, and is closed if that times out.
 * DETECT and IDLE restart instead if the connection may stay idle (see idle_timeout_ms in
 * server.h), or has unread input. */
enum rf_timer_kind {
    RF_TIMER_NONE,
    RF_TIMER_DETECT, /* the bytes that identify the protocol */
    RF_TIMER_IDLE,   /* more input */
    RF_TIMER_STALL,  /* the end of a send; expires RF_STALL_POLLS times per stall timeout */
    RF_TIMER_LINGER, /* the peer's close, after our half-close */
    RF_TIMER_KINDS_COUNT,
};

/* Phases only advance, except that BLOCKED returns to SERVING. */
enum rf_connection_phase {
    RF_CONNECTION_DETECTING, /* its protocol is not known yet */
    RF_CONNECTION_SERVING,
    RF_CONNECTION_BLOCKED,   /* buffers its input, and waits for a send, a turn or a ring */
    RF_CONNECTION_DRAINING,  /* reads no more requests; sends its remaining output */
    RF_CONNECTION_LINGERING, /* half-closed; waits for the peer to close */
    RF_CONNECTION_CLOSED,    /* waits for RF_EVENT_CLOSED */
};

/* With TLS, `input` and `filling` of a connection hold plaintext, and `sending` holds records. */
struct rf_connection_tls {
    struct rf_tls_session session;
    struct rf_handshake handshake;
    struct rf_connection *connection;
    struct rf_buffer *input; /* a partial record, or a queued ClientHello; NULL: none */

    /* Bytes from the socket that have not become plaintext: partial records, and the framing of
     * complete ones. The count restarts at each receive, unless the connection is blocked. */
    uint32_t overhead_size;

    bool can_write; /* The handshake is complete, and no close_notify or error has ended output. */
};

struct rf_connection {
    struct rf_engine_socket socket; /* first, so that an event's socket is its connection */
    uint8_t phase;                  /* enum rf_connection_phase */
    uint8_t timer_kind;             /* enum rf_timer_kind of the running timer */

    /* The engine does not read the socket. This is set when a blocked connection buffers input and
     * then has at least RF_INPUT_HELD_MAX bytes, or RF_ENGINE_BUFFER_SIZE while the worker is busy.
     * Any amount is enough while more than half of the pool is in use. It is cleared when the
     * connection has processed its input and is no longer blocked, or when it begins to linger. */
    bool is_receive_paused;

    bool is_peer_done; /* EOF or close_notify was received */

    /* Polls of the pending send since it last made progress. Above RF_STALL_POLLS, the connection
     * is closed. While the pool is critical, acknowledged bytes do not count as progress. */
    uint8_t stall_polls;

    /* A watch was due when the last send ended or the last turn began, and no update has been
     * written since. If one is still due the next time, it goes ahead of the replies, unless the
     * worker is busy (rf_connection_notify_overdue). */
    bool is_watch_late;

    uint8_t client_class; /* enum rf_client_class, which ranks the connection for eviction */

    /* A scan of rf_connections_age has found the connection in RF_CLIENT_NEW. If the next scan does
     * too, it moves the connection to RF_CLIENT_ANONYMOUS. Of these two classes, eviction chooses
     * the one that has more connections. */
    bool has_aged;

    /* The protocol runs again when `input` has this size. 0: any new data will do. */
    uint32_t needed_input_size;

    /* These count the bytes of the socket, including the overhead of TLS, modulo 2^32. */
    uint32_t received_bytes; /* total received */
    uint32_t acked_bytes;    /* total acknowledged by the peer when `stall_polls` last became 1 */

    /* While stopping: the bytes that were waiting in the socket when the stop began, and that the
     * worker has not received yet. The requests in them must still be answered. */
    uint32_t drain_bytes_left;

    /* In rf_worker.alarms: when the protocol must run again, even without input. For a connection
     * that waits for a turn, the time is its position in the queue: earliest first, and 1 is the
     * front. During a stop, a connection whose protocol is still unknown is closed at this time.
     * While the alarm is set, the connection counts as in use for eviction and the idle timeout. */
    struct rf_alarm alarm;

    struct rf_alarm ring_wait; /* in rf_worker.ring_waiters, while a request waits for a ring */

    /* In rf_worker.leases_ends: when to check whether all leases that were written here have gone
     * their TTL without a renewal (rf_writes_leases_end_ns), so that the connection is closed. */
    struct rf_alarm leases_end;

    uint32_t last_turn_ms;  /* when it last queued for a turn, or got one; modulo 2^32 */
    uint64_t last_input_ns; /* when data last arrived; at first, when it was accepted */

    /* When the buffered partial request or TLS record began. Each reply restarts this clock.
     * 0: there is none, or the connection is blocked. */
    uint64_t partial_since_ns;

    uint64_t timer_deadline_ns;

    /* Buffers of the worker's pool. Each is NULL while it is not needed. */
    struct rf_buffer *input;   /* a partial request, or input buffered while blocked */
    struct rf_buffer *filling; /* output that the protocol is writing */
    struct rf_buffer *sending; /* output that the engine is sending */

    struct rf_list_link in_timer;       /* in rf_worker.timers[timer_kind] */
    struct rf_list_link in_all;         /* in rf_worker.all */
    struct rf_list_link in_dirty;       /* in rf_worker.dirty */
    struct rf_list_link in_prefix;      /* in rf_worker.prefixes, until the connection is aborted */
    struct rf_connection_tls *tls;      /* NULL: plaintext */
    const struct rf_protocol *protocol; /* NULL until it is detected */

    /* The client's address. It is empty on the admin socket, and if the client had already reset
     * the connection when it was accepted. */
    struct rf_address address;

    struct rf_peer peer; /* the state of the protocol and of the service layer */
};

static_assert(sizeof(struct rf_connection) <= 352, "an idle connection costs next to nothing");

static inline bool rf_connection_is_in_handshake(const struct rf_connection *connection)
{
    return connection->tls != nullptr && connection->tls->handshake.prefix != nullptr;
}

/* All timers of one kind have the same timeout, so appending keeps the list sorted. */
struct rf_timer_list {
    struct rf_list connections;
    uint64_t timeout_ns; /* 0: this kind is off */
};

/* What the controlling thread asks of a worker. */
enum rf_stop {
    RF_STOP_NO,
    RF_STOP_DRAIN,  /* Stop gracefully. */
    RF_STOP_UNUSED, /* End without ever serving, and leave the listener as it is. */
};

/* A field without a comment means the same as in rf_server_config, with its default applied. */
struct rf_worker_config {
    enum rf_engine_kind engine_kind; /* io_uring or epoll */
    unsigned engine_features;        /* the enum rf_engine_feature bits that io_uring may use */
    unsigned engine_buffers_count;   /* receive buffers for io_uring */

    /* This worker's position in `workers`. It is less than info->workers_count for a worker of the
     * client port, and equal to it for the admin worker. */
    unsigned index;

    /* This worker serves the admin socket, not the client port. It follows the others in `workers`,
     * and has its own fixed engine, limits and idle timeout, and no TLS or tokens. */
    bool is_admin;

    int listener_fd; /* borrowed */

    /* Inherited listeners beyond the number of workers (tcp.h); borrowed. All workers share this
     * array. At the start, a worker takes the entries whose position modulo info->workers_count is
     * its `index`, accepts the clients that wait there, and shuts these listeners down. The admin
     * worker's `surplus_count` is 0. */
    const int *surplus_fds;
    unsigned surplus_count;

    bool hands_over;

    /* The info->workers_count workers of the client port, followed by the admin worker, if any. */
    struct rf_worker *workers;

    uint64_t prefixes_seed; /* for hashing client addresses; the same in all workers */
    struct rf_publisher *publisher;
    struct rf_encoder *encoder;        /* the cache of encoded lists, which all workers share */
    const struct rf_info_source *info; /* the server's identity, limits and counters */
    const struct rf_log *log;
    struct rf_security *security; /* the initial certificate and tokens; NULL: neither */
    uint32_t busy_poll_us;
    uint32_t detect_timeout_ms;
    uint32_t stall_timeout_ms;
    uint32_t idle_timeout_ms;
    uint64_t buffers_size_max; /* the limit of this worker's own pool, in bytes */
};

struct rf_worker {
    struct rf_server_counters counters; /* first: cache-line aligned; any thread may read */

    /* Request latency in ns, from the end of a round's wait until the engine has the replies. */
    struct rf_histogram latency;

    struct rf_worker_config config;

    /* The event loop. */
    struct rf_engine *engine; /* Other threads may wake it. */
    bool has_ended_cleanly;   /* Only then does rf_worker_fini free the engine. */
    struct rf_reader reader;  /* reads the published catalog in epoch sections */
    struct rf_buffer_pool pool;
    struct rf_list all;   /* all connections, oldest first */
    struct rf_list dirty; /* connections to flush at the end of this round */
    struct rf_timer_list timers[RF_TIMER_KINDS_COUNT];
    struct rf_alarms alarms; /* rf_connection.alarm: protocol deadlines, and the queue for turns */
    struct rf_handshakes handshakes; /* unfinished TLS handshakes */
    uint64_t handshakes_at_ns; /* Before this time, a round that had events runs no handshakes. */
    uint64_t now_ns;           /* when the last wait ended; the time of the whole round */
    uint64_t answered_ns;      /* the end of the last round that answered a request */
    struct rf_spin spin;       /* decides how long to busy-poll */

    /* The service layer. */
    struct rf_watches watches;

    /* The thread's CPU time (rf_clock_thread_ns) before this round notified watchers. The next
     * round charges the difference to them. 0: none were notified. */
    uint64_t notify_cpu_ns;

    struct rf_writes writes;
    struct rf_encoder_client encoder;
    struct rf_authorizer authorizer;

    /* The work charged to this round, in units of about 5 ns (work.h). The worker is busy at
     * RF_ROUND_WORK_SIZE or more. A round normally starts at 0. With `has_backlog`, it starts at
     * RF_ROUND_WORK_SIZE, so that new expensive requests queue behind the backlog, and the count is
     * reset to 0 when the round begins to serve the backlog. */
    size_t round_work;

    /* The last round ended busy, and left connections that wait for a turn or have a due alarm. */
    bool has_backlog;

    /* The last round skipped the backlog, so that the replies which it had already written were
     * sent first. That never happens twice in a row. */
    bool has_skipped_backlog;

    struct rf_sampler sampler;     /* samples lookups for the list of hot keys */
    struct rf_balancers balancers; /* per-group state for lookups with a zone or spreading */
    struct rf_ring_waits ring_waits;

    /* The connections whose requests wait for a ring to be built. The heap is used as a set,
     * because a list link would not fit into a connection. */
    struct rf_alarms ring_waiters;

    struct rf_alarms leases_ends; /* holds rf_connection.leases_end */
    uint64_t ring_wakes_count;    /* how often `ring_waiters` were woken to try again */
    size_t batch_answered;        /* requests answered in the current batch */
    size_t round_answered;        /* requests answered in the current round */
    uint64_t accept_at_ns; /* when to resume accepting after an error; UINT64_MAX: not paused */

    /* Rate limits for log lines. */
    struct rf_log_limit accept_log;      /* a refused connection, or a failed accept */
    struct rf_log_limit gossip_join_log; /* a node that tries to join on the client port */
    struct rf_log_limit failed_handshake_log;
    struct rf_log_limit eviction_log;
    struct rf_log_limit memory_shortage_log;

    /* Shortages of memory. */
    struct rf_address last_shed_address; /* the client that was last closed for lack of memory */
    uint64_t shed_threshold_size; /* rf_worker_shed must run when the pool uses more bytes. */

    /* The sum of counters.connections_closed_memory and counters.writes_refused when
     * counters.memory_shortages last rose. A greater sum shows a new shortage. */
    uint64_t memory_refusals_count;

    /* Periodic scans, and stopping. */
    uint64_t partial_scan_ns; /* earliest time of the next scan for overdue partial requests */
    uint64_t aging_scan_ns;   /* earliest time at which rf_connections_age scans again */

    /* While stopping: HTTP and gRPC serve new requests until this time. The other protocols do not
     * wait for it (see rf_connection.drain_bytes_left). */
    uint64_t drain_end_ns;

    bool is_stopping;  /* The worker accepts no more connections, and drains the others. */
    bool has_accepted; /* This round has accepted a client, so the listener may have more. */

    /* Other workers use these to enforce the limits on connections and open files. */
    struct rf_prefixes prefixes; /* the connections, grouped by client address and class */

    /* By class, how many connections other workers have asked this one to evict. */
    _Atomic(unsigned) evictions_due[RF_CLIENT_CLASSES_COUNT];

    /* The event loop has failed, so other workers must not ask this one to evict, and
     * rf_server_has_failed returns true. */
    atomic_bool has_failed;

    /* Shared with the controlling thread. */
    struct rf_security_slot security; /* the certificate and tokens in use, and any newer ones */
    pthread_t thread;
    sem_t started;  /* The worker posts it when `start_code` and `start_error` are set. */
    int start_code; /* the result of the thread's setup: 0 or a negative error code */
    struct rf_error start_error;
    sem_t begin;       /* The worker waits for it before it serves (rf_worker_begin). */
    _Atomic(int) stop; /* enum rf_stop */
    _Atomic(uint64_t) stop_deadline_ns; /* when a stop aborts the connections that remain */
    _Atomic(unsigned) dropped_count;    /* this worker's part of rf_server_stop's result */
    _Atomic(uint32_t) busy_poll_us;     /* replaces config.busy_poll_us at the next wake-up */
    _Atomic(uint64_t) woken_ns;         /* when the worker last handled a wake-up: its heartbeat */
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
        .authorizer = worker->authorizer.has_tls || worker->authorizer.tokens != nullptr
                          ? &worker->authorizer
                          : nullptr,
        .ring_wakes_count = worker->ring_wakes_count,
        .now_ns = worker->now_ns,
        .timeout_ns = worker->config.stall_timeout_ms * RF_MS,
        .is_busy = rf_worker_is_busy(worker),
        .is_stopping = worker->is_stopping,
        .drain_end_ns = worker->drain_end_ns,
    };
}
