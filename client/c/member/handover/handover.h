/* SPDX-License-Identifier: MIT
 *
 * handover.h - moves a member's entries along with its keys, before a planned change of weight.
 *
 * A member announces its next weight. Each member then compares the ring with the next ring in its
 * own copy of the group, and sends what it is about to lose. The receiver's application reports
 * each transfer, so the registries carry nothing but the announcement.
 *
 * One thread follows the copy and calls the application's `send`. It tells the lifecycle
 * how many transfers are missing.
 */
#pragma once

#include "client/c/member/lifecycle/runner.h"
#include "client/c/regfast.h"
#include "core/base/error.h"

struct rf_handover;

/* Errors: the refusal of a watch, with its message. Returns 0 while there is none. */
int rf_handover_watch_refusal(struct regfast_watch *watch, struct rf_error *err);

/*
 * Validates the options for handover.
 * Ownership: free *ret_handover with rf_handover_free. It is NULL if handover is off.
 * Errors: -EINVAL, -ENOMEM.
 */
[[nodiscard]] int rf_handover_new(const struct regfast_register_options *options,
                                  struct rf_runner *runner, struct rf_handover **ret_handover,
                                  struct rf_error *err);

/* Starts the thread. Errors: -EAGAIN. */
[[nodiscard]] int rf_handover_start(struct rf_handover *handover, struct rf_error *err);

/*
 * Returns 0 once the join has announced or taken the weight.
 * Errors: -ETIMEDOUT not yet; a refusal of the watch.
 */
[[nodiscard]] int rf_handover_status(struct rf_handover *handover, struct rf_error *err);

/* The functions below accept NULL. */

/* Implements regfast_handover_received. Threads: any. */
void rf_handover_received(struct rf_handover *handover, const char *id);

/* Cancels all transfers, without waiting for `send` to return. */
void rf_handover_stop(struct rf_handover *handover);

/* Stops, and waits for the thread. */
void rf_handover_free(struct rf_handover *handover);
