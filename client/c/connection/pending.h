/* SPDX-License-Identifier: MIT
 *
 * pending.h - pending calls: their deadlines, retries and completion.
 *
 * A call has either been sent on the current connection, or is waiting for a connection. An attempt
 * gets half of the call's remaining time if there is another registry to try, or if the connection
 * was idle and may be dead. Otherwise it gets all of it.
 */
#pragma once

#include "client/c/connection/state.h"

/* Starts waiting for a connection to the next registry. */
void rf_call_wait(struct regfast_client *client, struct rf_call *call, uint64_t now_ns);

/* Sends the request on the current connection. Fails the call if out of memory. */
void rf_call_send(struct regfast_client *client, struct rf_call *call, uint64_t now_ns);

/* Completes a pending call. `err` is required if `code` < 0. */
void rf_call_finish(struct regfast_client *client, struct rf_call *call, int code,
                    const struct rf_error *err);

/* The connection was lost after the request was sent. Fails the call or leaves it to be retried. */
void rf_call_lost(struct regfast_client *client, struct rf_call *call, int code, uint64_t now_ns,
                  const struct rf_error *err);

/*
 * Whether another registry is worth trying for a request that this one has refused. That closes the
 * connection, so it is limited to RF_DENIALS_MAX unsuccessful rounds in two seconds.
 */
bool rf_call_may_try_others(struct regfast_client *client, const struct rf_call *call,
                            uint64_t now_ns);

/*
 * The registry could not be reached, or has refused. Fails the call or leaves it waiting for the
 * next registry. A refusal says more than any other failure, so the call ends with the last one.
 */
void rf_call_missed(struct regfast_client *client, struct rf_call *call, int code, uint64_t now_ns,
                    const struct rf_error *err);

/* Fails all pending calls with `err`. */
void rf_client_end_calls(struct regfast_client *client, const struct rf_error *err);

/* Times out expired retries. Returns whether the attempt of a remaining call has expired. */
bool rf_calls_expire(struct regfast_client *client, uint64_t now_ns);
