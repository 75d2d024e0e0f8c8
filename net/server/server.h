/* SPDX-License-Identifier: MIT
 *
 * server.h - the TCP server that serves clients from the published catalog.
 *
 * All protocols share one port, and are detected from a connection's first bytes. There is one
 * worker thread per usable core, each with its own listener (SO_REUSEPORT), engine, connections and
 * buffers. Lookups never wait for another worker. See docs/internals/server.md and
 * docs/reference/limits.md.
 */
#pragma once

#include <stdint.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/encoding/address.h"
#include "core/metrics/counters.h"
#include "core/sync/publish.h"
#include "net/server/security.h"
#include "net/server/spin.h"
#include "net/service/counters.h"
#include "net/service/info.h"

/* Across all workers. 65536 idle connections take about 22 MiB, and fit common open file
 * limits. */
constexpr int RF_CONNECTIONS_MAX_DEFAULT = 65536;
constexpr int RF_CONNECTIONS_MAX = 4 * 1024 * 1024;

/* A client that reads none of its pending replies for this long is disconnected. */
constexpr int RF_STALL_TIMEOUT_MS_DEFAULT = 10 * 1000;

/* Limit on the I/O buffers of all connections together. One slow client usually holds 128 KiB, and
 * at most about 2 MiB. */
#define RF_BUFFERS_SIZE_MAX_DEFAULT ((uint64_t)1 << 30)
#define RF_BUFFERS_WORKER_SIZE_MIN ((uint64_t)8 << 20) /* several of the largest replies */

constexpr int RF_BUSY_POLL_US_MAX = 1000 * 1000;

/* Parses "adaptive", or a duration up to RF_BUSY_POLL_US_MAX. Errors: -EINVAL. */
[[nodiscard]] int rf_busy_poll_parse(const char *text, uint32_t *ret_busy_poll_us,
                                     struct rf_error *err);

/* The choice of I/O engine. */
enum rf_io {
    RF_IO_AUTO,  /* io_uring if it is available, otherwise epoll */
    RF_IO_URING, /* io_uring, or fail */
    RF_IO_EPOLL,
};

struct rf_server_config {
    /* The client port, as "HOST:PORT". An empty host means all IPv4 and IPv6 addresses, and port 0
     * any free port. */
    const char *addr;

    enum rf_io io;
    unsigned workers;   /* threads; 0: one per core that this process may use (sched_getaffinity) */
    unsigned cpu_quota; /* whole CPUs, rounded up, which cap the default of `workers`; 0: no cap */

    /* How long a worker polls after a request before it sleeps. 0: never. RF_BUSY_POLL_ADAPTIVE:
     * only while requests arrive frequently. */
    uint32_t busy_poll_us;

    /* The limit for all workers of the client port together. 0: RF_CONNECTIONS_MAX_DEFAULT. */
    uint32_t connections_max;

    /* Bytes of I/O buffers. Each worker of the client port gets an equal part, but at least
     * RF_BUFFERS_WORKER_SIZE_MIN. The cache of encoded lists may take half as much in addition,
     * with the same minimum. 0: RF_BUFFERS_SIZE_MAX_DEFAULT. */
    uint64_t buffers_size_max;

    /* The time for a client to identify its protocol. 0: three stall timeouts, at least 3 s. */
    uint32_t detect_timeout_ms;

    /* The time for a client to read some of its pending replies, or to complete a request. Outside
     * HTTP and gRPC, a partial request times out only while buffers are scarce.
     * 0: RF_STALL_TIMEOUT_MS_DEFAULT. */
    uint32_t stall_timeout_ms;

    /* A connection without input or output for this long is closed, unless it uses HTTP/2, holds a
     * lease, or waits for a reply or another deadline. 0: idle connections stay open. */
    uint32_t idle_timeout_ms;

    /* Publishes the catalogs (core/catalog/catalog.h) that are served. It outlives the server. */
    struct rf_publisher *publisher;

    struct rf_log log; /* copied; what its context points to outlives the server */

    struct rf_security *security; /* NULL: no TLS or tokens; the server takes its own references */

    /* Names of this registry that an HTTP Host header may have, against DNS rebinding. IP addresses
     * and "localhost" are always allowed. Both fields may be NULL, and outlive the server. */
    const char *http_hosts; /* comma-separated */
    const char *advertise;  /* "HOST:PORT" that the registry advertises */

    /* What INFO, /metrics and the web UI report. NULL counts as an empty string. */
    const char *version; /* the program's version, such as "0.6.0" */
    const char *node_id; /* the name of this registry */

    /* Counters of the rest of the program, for INFO and /metrics: at most RF_INFO_OTHERS_MAX in
     * total, with names of at most 32 bytes. They outlive the server. */
    struct rf_counters_view counters[RF_INFO_VIEWS_MAX];

    /* Each of these may be NULL, and outlives the server. */
    const struct rf_request_counters *dns_requests; /* the DNS server's counters, for /metrics */
    struct rf_status_snapshot *status;              /* the cluster's state, history and hot keys */
    struct rf_write_queue *writes; /* takes leases and marks; NULL: they are refused */

    /* The admin socket, served by one more worker. Both are borrowed, and outlive the server. */
    struct rf_write_queue *admin; /* takes admin requests; NULL: there is no admin socket */
    int admin_fd;                 /* a listening Unix socket */

    /* For a restart that keeps the port open. The server closes `inherited_fds`. */
    const int *inherited_fds; /* the previous process's rf_server_listeners */
    unsigned inherited_count; /* 0: open `addr`; at most RF_WORKERS_MAX */
    bool is_held;             /* Clients wait in the listen backlog until rf_server_begin. */

    /* A stop leaves the port open, and its listen backlog to the next process. Because new clients
     * wait meanwhile, RF_HAND_OVER_DRAIN_MS replaces RF_DRAIN_MS. */
    bool hands_over;

    /* For tests. */
    unsigned io_features_off;  /* enum rf_engine_feature bits to disable */
    unsigned io_buffers_count; /* io_uring's receive buffers per worker; 0: the default */
};

struct rf_server; /* private to server.c */

/*
 * Opens the port and starts the workers. Unless `is_held`, clients are served when it returns.
 *
 * Ownership: strings in `config` are copied. The caller ends *ret_server with rf_server_stop and
 *            then rf_server_free.
 * Threads:   one thread controls a server. Workers block all signals.
 * Errors:    -EINVAL a bad address or a value out of range; -EADDRINUSE, -EACCES, -EADDRNOTAVAIL
 *            the port cannot be bound; -EHOSTUNREACH the host name does not resolve; with
 *            RF_IO_URING, those of rf_engine_uring_probe; -ENOMEM; -EMFILE.
 * Cost:      may block for seconds to resolve a host name.
 */
[[nodiscard]] int rf_server_start(const struct rf_server_config *config,
                                  struct rf_server **ret_server, struct rf_error *err);

/* Lets a server with `is_held` accept clients. */
void rf_server_begin(struct rf_server *server);

/* The listening sockets, one for each worker. Lifetime: until rf_server_stop. */
const int *rf_server_listeners(const struct rf_server *server);

/* Applies `connections_max`, `busy_poll_us` and `security`. A lower limit or a new certificate
 * disconnects no client. */
void rf_server_reconfigure(struct rf_server *server, const struct rf_server_config *config);

/* Applies only `security`, to which the workers take their own references. */
void rf_server_set_security(struct rf_server *server, struct rf_security *security);

/* Wakes all workers, and returns the oldest time (rf_clock_ns) at which one last handled a wake-up.
 * Over repeated calls, a time that does not advance shows a hung worker. Never blocks. */
uint64_t rf_server_heartbeat(struct rf_server *server);

/* Whether a worker has ended because its engine failed. The server should then be stopped. */
bool rf_server_has_failed(const struct rf_server *server);

/* Makes /livez and /readyz fail, because the thread `name` hangs. `name` is a static string; NULL
 * lets them pass again. Threads: any. */
void rf_server_set_hung_thread(struct rf_server *server, const char *name);

/* The bound address of the client port. */
const struct rf_address *rf_server_address(const struct rf_server *server);

/* The bound port, which differs from the configured one if that was 0. */
uint16_t rf_server_port(const struct rf_server *server);

/*
 * Sets the gossip address ("HOST:PORT") that clients are given for joining the cluster.
 * Lifetime: `address` is borrowed and outlives the server.
 */
void rf_server_set_gossip(struct rf_server *server, const char *address);

/* Makes readiness probes fail, so that load balancers stop sending clients. Requests are still
 * served. */
void rf_server_set_leaving(struct rf_server *server);

/* The engine, the workers and their counters. Lifetime: the server's. Threads: any may read. */
const struct rf_info_source *rf_server_info(const struct rf_server *server);

/* Call it after publishing a catalog. It wakes the workers that have watches, or requests that wait
 * for a ring. Never blocks. Threads: any, but not during or after rf_server_stop. */
void rf_server_notify(struct rf_server *server);

/*
 * Stops gracefully: accepts no more connections, answers every request received so far, and ends
 * the workers. It half-closes each connection and waits for the peer to close, so that no reply is
 * lost. A second call does nothing.
 *
 * Returns how many connections were dropped at `timeout_ms` with unsent replies or unread input.
 * Cost: blocks for up to about `timeout_ms`.
 */
unsigned rf_server_stop(struct rf_server *server, unsigned timeout_ms);

/* Frees a server; stops it at once if it runs. NULL is allowed. */
void rf_server_free(struct rf_server *server);
