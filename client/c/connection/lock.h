/* SPDX-License-Identifier: MIT
 *
 * lock.h - a lock with timeouts and shutdown, for a client that several threads share.
 *
 * No thread waits for the network while it holds the lock.
 */
#pragma once

#include <stdint.h>

#include "core/base/error.h"

struct rf_lock;

/* Errors: -ENOMEM. */
[[nodiscard]] int rf_lock_new(struct rf_lock **ret_lock, struct rf_error *err);

/* No thread may be using the lock. NULL is allowed. */
void rf_lock_free(struct rf_lock *lock);

/*
 * Acquires the lock.
 * Errors: -ETIMEDOUT the deadline passed; -ESHUTDOWN the lock is closed.
 */
[[nodiscard]] int rf_lock_acquire(struct rf_lock *lock, uint64_t deadline_ns, struct rf_error *err);
void rf_lock_release(struct rf_lock *lock);

/* Acquires the lock if it is free and open. */
[[nodiscard]] bool rf_lock_try_acquire(struct rf_lock *lock);

/*
 * Keeps the lock from being freed until rf_lock_unref, without holding it.
 * Errors: -ESHUTDOWN.
 */
[[nodiscard]] int rf_lock_ref(struct rf_lock *lock, struct rf_error *err);
void rf_lock_unref(struct rf_lock *lock);

/* Sets the message for -ETIMEDOUT or -ESHUTDOWN, and returns `code`, which may also be 0. */
int rf_lock_explain(int code, struct rf_error *err);

/*
 * Releases the lock, waits for rf_lock_notify_change or until `deadline_ns`, and reacquires it. May
 * wake up spuriously.
 * Errors: as for rf_lock_acquire; the caller then does not hold the lock.
 */
[[nodiscard]] int rf_lock_wait_change(struct rf_lock *lock, uint64_t deadline_ns,
                                      struct rf_error *err);

/* Wakes all threads in rf_lock_wait_change. The caller holds the lock. */
void rf_lock_notify_change(struct rf_lock *lock);

/* Acquires the lock and makes all later attempts to acquire it fail. */
void rf_lock_close(struct rf_lock *lock);

/* After rf_lock_close: releases the lock, and waits until no other thread uses it. */
void rf_lock_drain(struct rf_lock *lock);
