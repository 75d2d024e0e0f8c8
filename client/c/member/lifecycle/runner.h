/* SPDX-License-Identifier: MIT
 *
 * runner.h - runs a member's lifecycle with a lock and a clock, and publishes its fields.
 *
 * The thread that has a request or an event takes the step. The runner's own thread takes those
 * that a timer or the transport asks for. No callback of the application runs under the lock, so
 * none can delay the fallback that keeps a lease alive. Threads: any, until rf_runner_free.
 */
#pragma once

#include "client/c/member/lifecycle/lifecycle.h"
#include "client/c/regfast.h"

struct rf_runner;

/* The fields that have changed or were requested, for a transport that sends them separately. */
constexpr int RF_PUBLISH_WEIGHT = 1;
constexpr int RF_PUBLISH_NEXT_WEIGHT = 2;
constexpr int RF_PUBLISH_HEALTH = 4;

/* The lease or the gossip node. Its functions are called under the lock, before RF_PHASE_LEFT. */
struct rf_runner_transport {
    void *context;
    /* Tells the lifecycle what has become of its fields. It precedes each step. */
    void (*report)(void *context, struct rf_lifecycle *life);
    /* It follows each step. Errors: -ETIMEDOUT try again; any other: the `parts` are rejected. */
    int (*publish)(void *context, const struct rf_lifecycle *life, unsigned parts,
                   struct rf_error *err);
};

/* `options->exclusive` has this library's size. Returns NULL if out of memory. */
struct rf_runner *rf_runner_new(const struct regfast_register_options *options);

/* Takes the first step, and starts the thread. Errors: -EAGAIN. */
[[nodiscard]] int rf_runner_start(struct rf_runner *runner, struct rf_runner_transport transport,
                                  struct rf_error *err);

/* Enters RF_PHASE_LEFT at once, and waits for the thread. Threads: one at a time. */
void rf_runner_close(struct rf_runner *runner);

/* It follows rf_runner_close. */
void rf_runner_free(struct rf_runner *runner);

/* Asks for a step without taking the lock. The transport calls it when it has news. */
void rf_runner_wake(struct rf_runner *runner);

/* ---- events ---- */

struct rf_lifecycle *rf_runner_lock(struct rf_runner *runner);
void rf_runner_unlock(struct rf_runner *runner);

/* The caller of these two holds the lock. A wait ends after the next step, or at `deadline_ns`. */
void rf_runner_step(struct rf_runner *runner);
void rf_runner_wait(struct rf_runner *runner, uint64_t deadline_ns);

/* ---- requests. Errors: those of the lifecycle and of `publish`. ---- */

/* With `may_announce` it waits for the copies, and returns how many were missing in the end. */
[[nodiscard]] int rf_runner_set_weight(struct rf_runner *runner, uint32_t weight, bool may_announce,
                                       struct rf_error *err);
[[nodiscard]] int rf_runner_set_next_weight(struct rf_runner *runner, int32_t next_weight,
                                            struct rf_error *err);
[[nodiscard]] int rf_runner_set_health(struct rf_runner *runner, struct rf_own_health health,
                                       struct rf_error *err);

/* Hands over and drains. It returns early with an error if the weight 0 cannot be published. */
[[nodiscard]] int rf_runner_leave(struct rf_runner *runner, uint32_t drain_ms);
