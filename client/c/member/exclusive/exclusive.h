/* SPDX-License-Identifier: MIT
 *
 * exclusive.h - runs the state machine of an exclusive member with a watch and threads.
 *
 * One thread takes all steps, and another one wakes it when the watch changes. The application's
 * callbacks run on further threads, and without the lock of the state machine. The order of the
 * locks is: `calling`, the machine's, and then the runner's or the gate's.
 */
#pragma once

#include "client/c/member/lease/renewer.h"
#include "client/c/regfast.h"
#include "core/base/error.h"

struct rf_exclusive;

/*
 * Validates `options->exclusive`, which has this library's size, together with the other options.
 * Their `handover_watch` must have been validated. Ownership: free *ret_exclusive with
 * rf_exclusive_free. Errors: -EINVAL, -ENOMEM.
 */
[[nodiscard]] int rf_exclusive_new(const struct regfast_register_options *options,
                                   struct rf_runner *runner, struct rf_exclusive **ret_exclusive,
                                   struct rf_error *err);

/* Whether either secret is the word for the empty one, so that anybody's messages are accepted. */
bool rf_exclusive_is_unprotected(const struct regfast_exclusive_options *options);

/* Starts the threads. Errors: -EINVAL `lease` is secured, but a secret is "none"; -EAGAIN. */
[[nodiscard]] int rf_exclusive_start(struct rf_exclusive *exclusive, struct rf_lease_renewer *lease,
                                     struct rf_error *err);

struct regfast_watch *rf_exclusive_watch(const struct rf_exclusive *exclusive);

/* These implement the public functions of similar names, whose arguments are valid. */
int rf_exclusive_acquire(struct rf_exclusive *exclusive, const void *key, size_t key_size,
                         uint32_t timeout_ms, struct regfast_permit **ret_permit);
int rf_exclusive_serves(struct rf_exclusive *exclusive, const void *key, size_t key_size);
int rf_exclusive_receiver_new(struct rf_exclusive *exclusive,
                              struct regfast_receiver **ret_receiver);
int rf_exclusive_ready(struct rf_exclusive *exclusive, struct rf_error *err);
int rf_exclusive_remaining(struct rf_exclusive *exclusive, struct regfast_keys **ret_keys,
                           struct regfast_keys **ret_in_doubt);
void rf_exclusive_get_status(struct rf_exclusive *exclusive,
                             struct regfast_exclusive_status *ret_status);

/* The functions below accept NULL. */

/* Returns whether keys are on their way from or to this member. Threads: any. */
bool rf_exclusive_is_moving(struct rf_exclusive *exclusive);

/* Ends the threads, after rf_runner_close. Returns whether the member has left with keys. */
bool rf_exclusive_stop(struct rf_exclusive *exclusive);

/* Call it after rf_exclusive_stop. Errors: REGFAST_ESTATELOST. */
[[nodiscard]] int rf_exclusive_check_loss(const struct rf_exclusive *exclusive,
                                          struct rf_error *err);

/* Stops, and waits for the callback `send`. */
void rf_exclusive_free(struct rf_exclusive *exclusive);
