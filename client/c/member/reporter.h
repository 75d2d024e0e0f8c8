/* SPDX-License-Identifier: MIT
 *
 * reporter.h - the thread that reports a leased member's load, and rebalances it.
 *
 * It runs the rounds of core/balance/rebalancer.h, and passes their results to the lifecycle.
 * Without rebalancing, neither the thread nor its memory exists until the application reports a
 * request.
 */
#pragma once

#include "client/c/member/exclusive/exclusive.h"

struct rf_reporter;

/*
 * Validates the options for load reports. With rebalancing, it waits briefly for a copy of the
 * group, and gives the lifecycle the disabled points of the member's previous instance.
 * Ownership: free *ret_reporter with rf_reporter_free. It is NULL for a member that gossips.
 * Errors: -EINVAL, -ENOMEM.
 */
[[nodiscard]] int rf_reporter_new(const struct regfast_register_options *options,
                                  struct rf_runner *runner, struct rf_reporter **ret_reporter,
                                  struct rf_error *err);

/* `exclusive` may be NULL, and must live until rf_reporter_stop. Errors: -EAGAIN, -ENOMEM. */
[[nodiscard]] int rf_reporter_start(struct rf_reporter *reporter, struct rf_exclusive *exclusive,
                                    struct rf_error *err);

/* Implements regfast_served. Threads: any, until rf_reporter_free. */
int rf_reporter_served(struct rf_reporter *reporter, const void *key, size_t key_size,
                       uint32_t cost);

/* Implements regfast_largest_key. Threads: as above. */
int rf_reporter_largest_key(struct rf_reporter *reporter, char *ret_key, size_t *ret_size);

/* Both wait for the thread, and accept NULL. */
void rf_reporter_stop(struct rf_reporter *reporter);
void rf_reporter_free(struct rf_reporter *reporter);
