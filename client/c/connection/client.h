/* SPDX-License-Identifier: MIT
 *
 * client.h - the client, which keeps one connection at a time to a responsive registry.
 *
 * Without a background thread, a blocking call or the application's event loop runs the client's
 * loop. With one, concurrent blocking calls do not take the lock: each joins a queue and sleeps,
 * and the background thread sends all queued calls with one system call.
 */
#pragma once

#include "client/c/connection/state.h"

/* The deadline of a call that starts now. */
uint64_t rf_client_deadline_ns(const struct regfast_client *client);

/*
 * Keeps another thread from freeing the client until rf_client_unref, without locking it.
 * Errors: -ESHUTDOWN another thread is closing the client; in a forked child, REGFAST_EFORKED for a
 * background client, and the errors of rf_link_after_fork.
 */
[[nodiscard]] int rf_client_ref(struct regfast_client *client, struct rf_error *err);
void rf_client_unref(struct regfast_client *client);

/*
 * Sends a call, prepared as for rf_client_start, and waits until it completes. The caller holds a
 * reference, and not the lock. `take` runs under the lock, possibly in another thread.
 * Errors: as documented in regfast.h.
 */
[[nodiscard]] int rf_client_call(struct regfast_client *client, struct rf_call *call,
                                 struct rf_error *err);

/*
 * Locks the client until rf_client_leave.
 * Errors: -ETIMEDOUT the lock was not acquired in time; as for rf_client_ref.
 */
[[nodiscard]] int rf_client_enter(struct regfast_client *client, uint64_t deadline_ns,
                                  struct rf_error *err);
void rf_client_leave(struct regfast_client *client);

/*
 * Waits for a watch to change, until `deadline_ns`. The caller holds the lock. May return early.
 * Errors: as for rf_lock_wait_change.
 */
[[nodiscard]] int rf_client_wait_change(struct regfast_client *client, uint64_t deadline_ns,
                                        struct rf_error *err);

/*
 * Starts the background thread, which makes the client thread-safe.
 * Errors: -ENOMEM; -EAGAIN the thread could not be created.
 */
[[nodiscard]] int rf_client_start_thread(struct regfast_client *client, struct rf_error *err);

/* Fails the calls of other threads, waits for them to return, and stops the background thread. */
void rf_client_stop_thread(struct regfast_client *client);
