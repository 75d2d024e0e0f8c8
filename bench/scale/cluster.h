/* SPDX-License-Identifier: MIT
 *
 * cluster.h - three registries or three etcd nodes on this host, and connections to them.
 *
 * The first error stays in the cluster, and makes all later operations do nothing. So a measurement
 * is a plain sequence of steps, and checks rf_bench_cluster_is_ok only in its loops.
 *
 * Threads: one.
 */
#ifndef RF_BENCH_SCALE_CLUSTER_H
#define RF_BENCH_SCALE_CLUSTER_H

#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

#include "bench/fixture/process.h"
#include "core/base/error.h"
#include "core/base/slice.h"

enum {
    RF_BENCH_NODES = 3, /* one more can join */
    RF_BENCH_NAME_SIZE = 64,
    RF_BENCH_TTL_S = 3600, /* no lease is renewed, or ends, during a round */
};

struct rf_bench_lease {
    char group[RF_BENCH_NAME_SIZE], id[RF_BENCH_NAME_SIZE], addr[RF_BENCH_NAME_SIZE];
    uint32_t number; /* unique in the cluster, from 1 */
    uint32_t weight;
    bool is_new; /* it has no lease yet */
};

/* A connection with at most one request in flight, or with any number of watches. */
struct rf_bench_link {
    struct rf_bench_cluster *cluster;
    int fd;
    bool is_busy;                 /* a request awaits its answer */
    uint64_t answer;              /* of the last request, if that has a value */
    struct rf_bench_lease member; /* of the last write */
    uint8_t *input;               /* the start of an incomplete message */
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
    const char *name;
    /* Starts RF_BENCH_NODES nodes. If there is a leader, it becomes nodes[0]. */
    void (*start)(struct rf_bench_cluster *cluster);
    /* Starts nodes[RF_BENCH_NODES], without data. */
    void (*add_node)(struct rf_bench_cluster *cluster);
    void (*open)(struct rf_bench_link *link);
    void (*close)(struct rf_bench_link *link); /* optional */
    void (*receive)(struct rf_bench_link *link, struct rf_slice data);
    /* Registers or changes link->member, and repeats that until a majority has it. */
    void (*write)(struct rf_bench_link *link);
    /* The answer is the number of members that this node has. */
    void (*count)(struct rf_bench_link *link);
    /* Optional. Looks up a key. The answer is the version of the group, or 0 without an owner. */
    void (*match)(struct rf_bench_link *link, const char *group);
    /* Starts a watch, which calls rf_bench_cluster_notify. `watcher` counts from 0. */
    void (*watch)(struct rf_bench_link *link, const char *group, uint32_t watcher);
};

extern const struct rf_bench_system rf_bench_registries, rf_bench_etcd;

/* Set the first four fields, and zero the others. Strings are borrowed. */
struct rf_bench_cluster {
    const struct rf_bench_system *system;
    const char *program;
    const char *arguments;               /* further ones, separated by spaces; may be NULL */
    const volatile sig_atomic_t *signal; /* not 0: fail with -EINTR */

    struct rf_error err;              /* the first one */
    char version[RF_BENCH_NAME_SIZE]; /* of etcd */
    char directory[PATH_MAX];
    struct rf_bench_node nodes[RF_BENCH_NODES + 1];
    int epoll_fd;
    uint64_t progress_ns; /* when a wait last came closer to its end */

    /* For each watcher: 0 until it is established, then the greatest port that it has seen. */
    uint32_t *ports;
    uint32_t watchers_count;
    uint32_t awaited_port;
    uint32_t reached_count; /* watchers whose port has risen to `awaited_port` */
};

/* Starts the nodes, with their data in a new directory below `parent`. */
void rf_bench_cluster_start(struct rf_bench_cluster *cluster, const char *parent);

/* Kills the nodes and removes their data, also after an error. Close all links first. */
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

/* A watcher has seen a member at `addr`, "HOST:PORT". An empty one only establishes the watch. */
void rf_bench_cluster_notify(struct rf_bench_cluster *cluster, uint64_t watcher,
                             struct rf_slice addr);

/* Sums over the first RF_BENCH_NODES nodes. CPU time includes the kernel's. */
uint64_t rf_bench_cluster_cpu_ns(struct rf_bench_cluster *cluster);
uint64_t rf_bench_cluster_resident_size(struct rf_bench_cluster *cluster);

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

#endif
