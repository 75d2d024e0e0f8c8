/* SPDX-License-Identifier: MIT
 *
 * slow_start.h - a thread that reads the group for the slow start of a new or recovered member.
 *
 * Weights are relative, so a member that holds back shifts load to the others. It may do so only
 * while most other members of the ring are established: they had keys when it first read the group,
 * and have not restarted since. At least half of a group then has its full weight, also when all
 * members start together or restart in quick succession. A member with others in its zone counts
 * only those, because lookups may stay there. client/go/slowstart.go has the same rules.
 */
#pragma once

#include "client/c/member/lifecycle/runner.h"
#include "client/c/regfast.h"
#include "core/base/error.h"

struct rf_slow_start;

/* For a member that gossips: writes the registries' client addresses as "HOST:PORT,...". It is not
 * called in RF_PHASE_LEFT.
 * Errors: -EAGAIN it has not joined yet; -EPERM the cluster has a Go registry; others. */
typedef int rf_find_registries(void *context, char *text, size_t size);

/* Validates the options for slow start, if it is on. Errors: -EINVAL. */
[[nodiscard]] int rf_slow_start_check(const struct regfast_register_options *options,
                                      struct rf_error *err);

/*
 * Starts the thread.
 * Ownership: free *ret_ramp with rf_slow_start_free.
 * Errors: -ENOMEM, -EAGAIN, and those of regfast_open.
 */
[[nodiscard]] int rf_slow_start_new(const struct regfast_register_options *options,
                                    struct rf_runner *runner, rf_find_registries *find_registries,
                                    void *context, struct rf_slow_start **ret_ramp,
                                    struct rf_error *err);

/* The functions below accept NULL. */

/* Returns 0 once the member has a weight.
 * Errors: -ETIMEDOUT not yet; -EINVAL the group is unsuitable; a refusal to read the group. */
[[nodiscard]] int rf_slow_start_status(struct rf_slow_start *ramp, struct rf_error *err);

/* It follows rf_runner_close, and waits for the thread, which may be in a call to a registry. */
void rf_slow_start_free(struct rf_slow_start *ramp);
