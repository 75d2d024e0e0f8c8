/* SPDX-License-Identifier: MIT
 *
 * host_prober.h - the thread that sends the probes of core/lease/hosts.h, and reports the answers.
 */
#pragma once

#include "net/lease/shared.h"

struct rf_host_prober;

/* The most descriptors that a prober opens. Its sockets take at most an eighth of the limit. */
size_t rf_host_prober_fds_max(void);

/*
 * Starts to probe `port`. `shared` is borrowed.
 * Ownership: the caller frees *ret_prober with rf_host_prober_free.
 * Errors: -EAGAIN; those of eventfd(2).
 */
[[nodiscard]] int rf_host_prober_start(struct rf_lease_shared *shared, uint16_t port,
                                       struct rf_host_prober **ret_prober, struct rf_error *err);

/* Stops the thread first. Accepts NULL. */
void rf_host_prober_free(struct rf_host_prober *prober);
