/* SPDX-License-Identifier: MIT
 *
 * cluster.h - three registries or three etcd nodes on this host, and connections to them.
 *
 * The cluster also plays the members. Each lease belongs to one connection, which carries all its
 * writes. Whenever the cluster waits for input, it sends the renewals that are due.
 *
 * The first error stays in the cluster, and makes all later operations do nothing. So a measurement
 * is a plain sequence of steps, and checks rf_bench_cluster_is_ok only in its loops.
 *
 * Threads: one.
 */
#pragma once

#include <limits.h>
#include <signal.h>
#include <stdint.h>

#include "bench/fixture/process.h"
#include "core/base/error.h"
#include "core/base/slice.h"
#include "core/value/lease.h"

constexpr int RF_BENCH_NODES = 3; /* one more can join */
constexpr int RF_BENCH_NAME_SIZE = 64;

/* The metadata of every member. */
#define RF_BENCH_META "version=1.20.3\nzone=west-1\n"

struct rf_bench_lease {
    char group[RF_BENCH_NAME_SIZE], id[RF_BENCH_NAME_SIZE];
    uint32_t number; /* unique in the cluster, from 1 */
    uint32_t port, weight;
    uint64_t sequence;  /* of the last request */
    uint64_t stored_ns; /* when a write or a renewal last succeeded; 0: it has no lease yet */
    bool is_renewing;   /* a renewal awaits its answer */
};

/* A connection with at most one request in flight besides renewals, or with any number of watches.
 */
struct rf_bench_link {
    struct rf_bench_cluster *cluster;
    int fd;
    bool is_busy;                  /* a request awaits its answer */
    uint64_t answer;               /* of the last request, if that has a value */
    struct rf_bench_lease *member; /* of the write in flight, or NULL */
    uint8_t *input;                /* the start of an incomplete message */
    size_t input_size;
    void *session; /* the system's own */
};

struct rf_bench_node {
    struct rf_bench_process process;
    char addr[RF_BENCH_NAME_SIZE];      /* for clients */
    char peer_addr[RF_BENCH_NAME_SIZE]; /* for other nodes */
};

/* What differs between the registries and etcd. Requests end with rf_bench_link_finish. */
struct rf_bench_system {
    uint32_t renewal_ms;     /* the interval at which its own libraries renew a lease */
    const char *file_thread; /* the name of the threads that write the data directory; optional */
    /* Starts RF_BENCH_NODES nodes. If there is a leader, it becomes nodes[0]. */
    void (*start)(struct rf_bench_cluster *cluster);
    /* Starts nodes[RF_BENCH_NODES], without data. */
    void (*add_node)(struct rf_bench_cluster *cluster);
    void (*open)(struct rf_bench_link *link);
    void (*close)(struct rf_bench_link *link); /* optional */
    void (*receive)(struct rf_bench_link *link, struct rf_slice data);
    /* Registers or changes link->member, and repeats that until a majority has it. */
    void (*write)(struct rf_bench_link *link);
    /* Sends one renewal, which ends with rf_bench_cluster_renewed. */
    void (*renew)(struct rf_bench_link *link, struct rf_bench_lease *member);
    /* The answer is the number of members that this node has. */
    void (*count)(struct rf_bench_link *link);
    /* Optional. Looks up a key. The answer is the version of the group, or 0 without an owner. */
    void (*match)(struct rf_bench_link *link, const char *group);
    /* Starts a watch, which calls rf_bench_cluster_notify. `watcher` counts from 0. */
    void (*watch)(struct rf_bench_link *link, const char *group, uint32_t watcher);
};

extern const struct rf_bench_system rf_bench_registries, rf_bench_etcd;

/* Set the first group of fields, and zero the others. Pointers are borrowed. */
struct rf_bench_cluster {
    const char *name;
    const struct rf_bench_system *system;
    const char *program;
    const char *arguments;                /* further ones, separated by spaces; may be NULL */
    const volatile sig_atomic_t *signal;  /* not 0: fail with -EINTR */
    const struct rf_bench_cluster *store; /* the etcd in which registries keep leases, or NULL */

    struct rf_error err;              /* the first one */
    char version[RF_BENCH_NAME_SIZE]; /* of etcd */
    char directory[PATH_MAX];
    struct rf_bench_node nodes[RF_BENCH_NODES + 1];
    int epoll_fd;
    uint64_t progress_ns; /* when a wait last came closer to its end */

    struct rf_bench_lease *leases; /* by number - 1 */
    struct rf_bench_link *holders; /* their connections, each opened at its first write */
    uint32_t leases_count, holders_count;
    uint32_t writes_count;   /* in flight */
    uint64_t renewals_count; /* that have succeeded */
    uint32_t next_renewed;   /* an index of `leases` */
    uint64_t next_renewal_ns, renewal_step_ns;

    /* For each watcher: 0 until it is established, then the greatest port that it has seen. */
    uint32_t *ports;
    uint32_t watchers_count;
    uint32_t awaited_port;
    uint32_t reached_count; /* watchers whose port has risen to `awaited_port` */
};

/* Starts the nodes, with their data in a new directory below `parent`. */
void rf_bench_cluster_start(struct rf_bench_cluster *cluster, const char *parent);

/* Kills the nodes and removes their data, also after an error. Close your own links first. */
void rf_bench_cluster_stop(struct rf_bench_cluster *cluster);

/* Starts the program of a node with `options`, which end with NULL, and the further arguments. */
void rf_bench_cluster_spawn(struct rf_bench_cluster *cluster, size_t node,
                            const char *const options[]);

void rf_bench_cluster_fail(struct rf_bench_cluster *cluster, int code, const char *format, ...)
    RF_PRINTF(3, 4);

bool rf_bench_cluster_is_ok(struct rf_bench_cluster *cluster);

/* Waits briefly for input, and processes it. Fails after two minutes without progress. */
void rf_bench_cluster_poll(struct rf_bench_cluster *cluster);

/* Processes input until `until_ns` of rf_clock_ns, or with `once` until there has been some. */
void rf_bench_cluster_idle(struct rf_bench_cluster *cluster, uint64_t until_ns, bool once);

/*
 * Allocates `count` zeroed leases, of which `per_connection` share a connection. From its first
 * write on, each is renewed every `renewal_ms`, or with 0 at the system's interval. The renewals
 * are spread evenly over that time. If a lease lapses, the cluster fails.
 */
void rf_bench_cluster_add_leases(struct rf_bench_cluster *cluster, uint32_t count,
                                 uint32_t per_connection, uint32_t renewal_ms);

/* The connection of a lease. Consecutive leases are at consecutive nodes, from nodes[0] on. */
struct rf_bench_link *rf_bench_cluster_holder(struct rf_bench_cluster *cluster,
                                              const struct rf_bench_lease *member);

/* Starts to register or change a member, as soon as its connection has no other write in flight. */
void rf_bench_cluster_write(struct rf_bench_cluster *cluster, struct rf_bench_lease *member);

/* A node has answered the renewal of the lease with this number. */
void rf_bench_cluster_renewed(struct rf_bench_cluster *cluster, uint64_t number, bool is_stored);

/* Formats the member's "HOST:PORT", and returns `ret_addr`. */
const char *rf_bench_lease_addr(const struct rf_bench_lease *member,
                                char ret_addr[RF_BENCH_NAME_SIZE]);

/* A watcher has seen a member at `addr`, "HOST:PORT". An empty one only establishes the watch. */
void rf_bench_cluster_notify(struct rf_bench_cluster *cluster, uint64_t watcher,
                             struct rf_slice addr);

/* Sums over the first RF_BENCH_NODES nodes. CPU time includes the kernel's. */
uint64_t rf_bench_cluster_cpu_ns(struct rf_bench_cluster *cluster);
uint64_t rf_bench_cluster_resident_size(struct rf_bench_cluster *cluster);
uint64_t rf_bench_cluster_written_size(struct rf_bench_cluster *cluster); /* by `file_thread` */

/* Connects to a node. The link must not move. Close it also after an error. */
void rf_bench_link_open(struct rf_bench_link *link, struct rf_bench_cluster *cluster, size_t node);

/* Accepts a zeroed link. */
void rf_bench_link_close(struct rf_bench_link *link);

/* Blocks until the kernel has the data. */
void rf_bench_link_send(struct rf_bench_link *link, const void *data, size_t size);

/* Processes the message at the start of `data`, and returns its size; 0: it is incomplete. */
typedef size_t rf_bench_take_message(struct rf_bench_link *link, struct rf_slice data);

/* Splits a byte stream into messages, and keeps an incomplete one for the next call. */
void rf_bench_link_split(struct rf_bench_link *link, struct rf_slice data,
                         rf_bench_take_message *take);

void rf_bench_link_finish(struct rf_bench_link *link, uint64_t answer);

/* Waits for the end of the request, and returns its answer. */
uint64_t rf_bench_link_await(struct rf_bench_link *link);
