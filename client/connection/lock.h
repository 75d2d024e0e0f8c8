/* SPDX-License-Identifier: MIT
 *
 * lock.h - lets one thread at a time hold what several threads use. It knows no client.
 *
 * Nobody waits for a registry while holding the gate: rf_gate_wait lets others in meanwhile.
 */
#ifndef RF_CLIENT_CONNECTION_LOCK_H
#define RF_CLIENT_CONNECTION_LOCK_H

#include <pthread.h>
#include <stdint.h>

#include "core/base/error.h"

struct rf_gate;

/* Errors: -ENOMEM. */
RF_NODISCARD int rf_gate_new(struct rf_gate **ret_gate, struct rf_error *err);

/* Nobody uses it any more. NULL is allowed. */
void rf_gate_free(struct rf_gate *gate);

/* The caller holds the gate until rf_gate_leave.
 * Errors: -ETIMEDOUT other threads held it all the time; -ESHUTDOWN it is closed. */
RF_NODISCARD int rf_gate_enter(struct rf_gate *gate, uint64_t deadline_ns, struct rf_error *err);
void rf_gate_leave(struct rf_gate *gate);

/* The gate exists until the caller's rf_gate_end_use, also while the caller does not hold it.
 * Errors: -ESHUTDOWN. */
RF_NODISCARD int rf_gate_begin_use(struct rf_gate *gate, struct rf_error *err);
void rf_gate_end_use(struct rf_gate *gate);

/* For a thread that holds the gate: whether it is still open. Errors: -ESHUTDOWN. */
RF_NODISCARD int rf_gate_check(const struct rf_gate *gate, struct rf_error *err);

/* For rf_gate_wait. */
void rf_gate_condition_init(pthread_cond_t *condition);

/* Leaves, waits until the thread that holds the gate signals `condition`, or until `deadline_ns`,
 * and enters again, however long that takes. May return early. */
void rf_gate_wait(struct rf_gate *gate, pthread_cond_t *condition, uint64_t deadline_ns);

/* Leaves, waits for rf_gate_tell_change or until `deadline_ns`, and enters again. May return early.
 * Errors: as rf_gate_enter, and the caller does not hold the gate then. */
RF_NODISCARD int rf_gate_wait_change(struct rf_gate *gate, uint64_t deadline_ns,
                                     struct rf_error *err);

/* Wakes all threads in rf_gate_wait_change. The caller holds the gate. */
void rf_gate_tell_change(struct rf_gate *gate);

/* Takes the gate. After that, no thread can enter. */
void rf_gate_close(struct rf_gate *gate);

/* After rf_gate_close: leaves, and waits until all other threads have left. */
void rf_gate_drain(struct rf_gate *gate);

#endif
