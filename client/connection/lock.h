/* SPDX-License-Identifier: MIT
 *
 * lock.h - lets one thread at a time hold what several threads use. It knows no client.
 *
 * Nobody waits for a registry while holding the gate: rf_lock_wait lets others in meanwhile.
 */
#ifndef RF_CLIENT_CONNECTION_LOCK_H
#define RF_CLIENT_CONNECTION_LOCK_H

#include <pthread.h>
#include <stdint.h>

#include "core/base/error.h"

struct rf_lock;

/* Errors: -ENOMEM. */
RF_NODISCARD int rf_lock_new(struct rf_lock **ret_gate, struct rf_error *err);

/* Nobody uses it any more. NULL is allowed. */
void rf_lock_free(struct rf_lock *lock);

/* The caller holds the gate until rf_lock_release.
 * Errors: -ETIMEDOUT other threads held it all the time; -ESHUTDOWN it is closed. */
RF_NODISCARD int rf_lock_acquire(struct rf_lock *lock, uint64_t deadline_ns, struct rf_error *err);
void rf_lock_release(struct rf_lock *lock);

/* The gate exists until the caller's rf_lock_unref, also while the caller does not hold it.
 * Errors: -ESHUTDOWN. */
RF_NODISCARD int rf_lock_ref(struct rf_lock *lock, struct rf_error *err);
void rf_lock_unref(struct rf_lock *lock);

/* For a thread that holds the gate: whether it is still open. Errors: -ESHUTDOWN. */
RF_NODISCARD int rf_lock_check(const struct rf_lock *lock, struct rf_error *err);

/* For rf_lock_wait. */
void rf_lock_condition_init(pthread_cond_t *condition);

/* Leaves, waits until the thread that holds the gate signals `condition`, or until `deadline_ns`,
 * and enters again, however long that takes. May return early. */
void rf_lock_wait(struct rf_lock *lock, pthread_cond_t *condition, uint64_t deadline_ns);

/* Leaves, waits for rf_lock_notify_change or until `deadline_ns`, and enters again. May return
 * early. Errors: as rf_lock_acquire, and the caller does not hold the gate then. */
RF_NODISCARD int rf_lock_wait_change(struct rf_lock *lock, uint64_t deadline_ns,
                                     struct rf_error *err);

/* Wakes all threads in rf_lock_wait_change. The caller holds the gate. */
void rf_lock_notify_change(struct rf_lock *lock);

/* Takes the gate. After that, no thread can enter. */
void rf_lock_close(struct rf_lock *lock);

/* After rf_lock_close: leaves, and waits until all other threads have left. */
void rf_lock_drain(struct rf_lock *lock);

#endif
