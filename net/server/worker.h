/* SPDX-License-Identifier: MIT
 *
 * worker.h - one thread of the server, with its listener, engine, connections and buffers.
 */
#pragma once

#include "net/server/state.h"

/* Pause after an accept has failed because descriptors or memory ran out. */
constexpr int RF_ACCEPT_PAUSE_MS = 100;
/* Replaces RF_DRAIN_MS while new clients are waiting for the next process. */
constexpr int RF_HAND_OVER_DRAIN_MS = 500;
constexpr int RF_ADMIN_CONNECTIONS_MAX = 16;
constexpr int RF_ADMIN_IDLE_TIMEOUT_MS = 60 * 1000;
/* a keyring report has an entry for each node */
constexpr int RF_ADMIN_BUFFERS_SIZE_MAX = 64 << 20;

/*
 * Starts the thread and waits until it is initialized. It accepts no connection before
 * rf_worker_begin. `worker` is zeroed and cache-line aligned.
 * Errors: those of the engine and of pthread_create. There is then nothing to join.
 */
[[nodiscard]] int rf_worker_start(struct rf_worker *worker, const struct rf_worker_config *config,
                                  struct rf_error *err);

/* Lets a started worker serve. */
void rf_worker_begin(struct rf_worker *worker);

/* Ends a started worker that has not begun, without changing its listener. */
void rf_worker_cancel(struct rf_worker *worker);

/* Starts the stop that rf_server_stop describes. `deadline_ns` is on the monotonic clock. */
void rf_worker_stop(struct rf_worker *worker, uint64_t deadline_ns);

/* Signals a new catalog. Threads: any, until rf_worker_stop. */
void rf_worker_notify(struct rf_worker *worker);

/* Waits for the thread to end. Returns how many connections were dropped with unsent replies. */
unsigned rf_worker_join(struct rf_worker *worker);

/* Frees the rest, once all workers are joined: until then, another may wake this one. */
void rf_worker_fini(struct rf_worker *worker);
