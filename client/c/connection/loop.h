/* SPDX-License-Identifier: MIT
 *
 * loop.h - the client's event loop: selects a registry, connects, sends, receives and fails over.
 *
 * If a watch or a heartbeat fails the connection, the pending calls are not at fault, and are
 * retried.
 *
 * Registries get certificates and tokens one after another, so a refusal is final only after the
 * others have been tried.
 *
 * Threads: with a background thread, the caller holds the client's lock.
 */
#pragma once

#include "client/c/connection/state.h"

/* Does the work that is due: expires attempts, connects and sends. */
void rf_client_step(struct regfast_client *client);

/* Waits for input, at most until `until_ns` or the next deadline. */
void rf_client_wait(struct regfast_client *client, uint64_t until_ns);

/* Reads and dispatches the available input. */
void rf_client_receive(struct regfast_client *client);

/* When rf_client_step is next due without input: 0 for now, UINT64_MAX for never. */
uint64_t rf_client_next_ns(const struct regfast_client *client);

/* Runs one iteration of the loop without blocking. */
void rf_client_process(struct regfast_client *client);

/*
 * Adds a call for the next step to send. The caller sets frame, frame_size, take, deadline_ns and
 * is_submitted, and zeroes the rest.
 */
void rf_client_start(struct regfast_client *client, struct rf_call *call, uint64_t now_ns);

/* Like rf_client_start, but first checks an idle connection, and then runs a step. */
void rf_client_send(struct regfast_client *client, struct rf_call *call);

/* Resets the connection state after the link was closed externally. Pending calls are resent. */
void rf_client_reset_link(struct regfast_client *client);

/* ---- for tests ---- */

/*
 * Adopts a connected socket as the link to the next registry.
 * Errors: as for rf_link_adopt.
 */
[[nodiscard]] int rf_client_adopt(struct regfast_client *client, int fd, struct rf_error *err);
