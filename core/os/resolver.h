/* SPDX-License-Identifier: MIT
 *
 * resolver.h - resolves "HOST:PORT" without blocking the caller.
 *
 * getaddrinfo may block for many seconds and cannot be cancelled. So each lookup gets a short-lived
 * thread: a dead name delays no other, and an abandoned lookup finishes by itself. Literal
 * addresses need no thread.
 */
#pragma once

#include "core/base/error.h"
#include "core/encoding/address.h"

constexpr int RF_LOOKUP_ADDRESSES_MAX = 8; /* per name; typical for round-robin DNS */

struct rf_lookup; /* private to resolver.c */

/*
 * Starts a lookup. The eventfd `event_fd` is signaled on completion; it is duplicated, so the
 * caller may close it earlier. With -1, the caller polls rf_lookup_take.
 * Ownership: the caller frees *ret_lookup with rf_lookup_free.
 * Errors: -ENOMEM; -EAGAIN no thread; -EMFILE no descriptor.
 * Threads: start, take and free on the same thread. None of them blocks.
 */
[[nodiscard]] int rf_lookup_start(const struct rf_host_port *host_port, int event_fd,
                                  struct rf_lookup **ret_lookup, struct rf_error *err);

/* As rf_lookup_start, with a custom function that has the contract of rf_host_port_resolve. It runs
 * on its own thread, may block, and may outlive rf_lookup_free, so it must not use short-lived
 * state. */
[[nodiscard]] int rf_lookup_start_by(rf_resolve *resolve, const struct rf_host_port *host_port,
                                     int event_fd, struct rf_lookup **ret_lookup,
                                     struct rf_error *err);

/*
 * Returns the number of addresses, 1..RF_LOOKUP_ADDRESSES_MAX.
 * Errors: -EINPROGRESS not complete yet; the error of the resolving function.
 */
[[nodiscard]] int rf_lookup_take(struct rf_lookup *lookup,
                                 struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX],
                                 struct rf_error *err);

/* Releases a lookup, complete or not. Accepts NULL. It closes nothing, so a child may call it. */
void rf_lookup_free(struct rf_lookup *lookup);
