/* SPDX-License-Identifier: MIT
 *
 * worker.h - one thread of the server, with its listener, engine, connections and buffers.
 */
#ifndef RF_NET_SERVER_WORKER_H
#define RF_NET_SERVER_WORKER_H

#include "net/server/state.h"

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
