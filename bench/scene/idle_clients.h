/* SPDX-License-Identifier: MIT
 *
 * idle_clients.h - more clients of a registry, which are not measured themselves. Some say nothing,
 * some ask and never read, some send a byte a second, some watch a group. One thread runs all of
 * them. When the server closes a connection, the thread connects again.
 */
#ifndef RF_BENCH_SCENE_IDLE_CLIENTS_H
#define RF_BENCH_SCENE_IDLE_CLIENTS_H

#include <stdint.h>

#include "bench/scene/fake_members.h"
#include "bench/scene/watch_delay.h"
#include "core/base/error.h"

enum {
    RF_BENCH_IDLE_CLIENTS_MAX = 60 * 1000, /* of each kind */
    /* Connections from one address of loopback; more come from the next, 127.0.0.3 and so on, since
     * the ports of one are some 28 000, and all who connect share them. */
    RF_BENCH_IDLE_CLIENTS_PER_ADDRESS = 5000,
};

struct rf_bench_idle_clients;

struct rf_bench_idle_clients_config {
    const char *server; /* "HOST:PORT" */
    const char *group;  /* whose members are asked for and watched */
    uint32_t idle, deaf, trickle;
    struct rf_bench_watch_delay *watch_delay;  /* what watchers receive; NULL: no watchers */
    const struct rf_bench_fake_members *fakes; /* that makes the changes that they are told */
};

/*
 * Connects all of them, and starts the thread. The deaf ones go on sending after that, until
 * nothing is taken from them any more.
 * Ownership: all is borrowed; `watch_delay` is the thread's. Ended by rf_bench_idle_clients_free.
 * Errors:    -EMFILE the limit of open files is too low: the text has what is needed; no server.
 */
RF_NODISCARD int rf_bench_idle_clients_new(const struct rf_bench_idle_clients_config *config,
                                           struct rf_bench_idle_clients **ret_clients,
                                           struct rf_error *err);

/* How many connections the server has closed until now. Threads: any. */
uint64_t rf_bench_idle_clients_closed(const struct rf_bench_idle_clients *clients);

/* Resets all connections. NULL is allowed. */
void rf_bench_idle_clients_free(struct rf_bench_idle_clients *clients);

/* Errors: -EMFILE the limit of open files is too low for `count` more connections. */
RF_NODISCARD int rf_bench_check_descriptors(uint32_t count, struct rf_error *err);

/* Closes a connection by a reset, so that neither side keeps its port. */
void rf_bench_reset(int fd);

#endif
