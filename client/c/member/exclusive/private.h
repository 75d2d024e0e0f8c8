/* SPDX-License-Identifier: MIT
 *
 * private.h - what the files around the machine share. See exclusive.h.
 */
#pragma once

#include <stdatomic.h>

#include "client/c/member/exclusive/exclusive.h"
#include "client/c/member/exclusive/gate.h"
#include "client/c/member/exclusive/rules/machine.h"
#include "client/c/member/exclusive/snapshot.h"
#include "core/base/clock.h"
#include "core/base/log.h"

constexpr int RF_SECRET_SIZE_MAX = 1024;

/* Each warning has its own rate limit. */
enum rf_warning {
    RF_WARN_MESSAGE_FAILED,
    RF_WARN_MESSAGE_REFUSED,
    RF_WARN_PACK_FAILED,
    RF_WARN_OVERSIZED,
    RF_WARN_INSTALL_FAILED,
    RF_WARN_CLEANUP_FAILED,
    RF_WARN_CLOCK_SKEW,
    RF_WARNINGS_COUNT,
};

struct rf_exclusive {
    struct regfast_exclusive_options options;
    char secrets[2][RF_SECRET_SIZE_MAX + 1];
    struct regfast_watch *watch;
    struct rf_runner *runner;
    struct rf_lease_renewer *lease; /* The lease is valid until rf_exclusive_stop. */
    sem_t has_work;
    atomic_bool is_stopping;
    atomic_bool is_moving;
    pthread_t threads[4];
    size_t threads_count;

    pthread_mutex_t calling; /* It serializes `install`, `drop`, `reset` and `conflict`. */

    pthread_mutex_t mutex; /* It guards the fields below. */
    pthread_cond_t has_stepped;
    struct rf_machine machine;
    struct rf_group_snapshot snapshots[2];
    struct rf_group_snapshot *snapshot; /* The machine uses this one. It is NULL at first. */
    struct rf_error lease_error;
    char logged_problem[RF_HANDOVER_PROBLEM_SIZE];
    bool has_reported_placement;
    bool has_left_with_keys, has_lost_state;
    /* These sets are NULL until the member has left. */
    struct regfast_keys *remaining_keys, *keys_in_doubt;
    /* These moves have not been logged yet. The oldest comes first. */
    struct rf_list moves;
    struct rf_list senders;
    pthread_cond_t has_sent; /* It is signaled when a sender is done. */
    /* These receivers are not aborted. The oldest comes first. */
    struct rf_list receivers;
    size_t unauthenticated_count;

    /* The threads that call the application take their work from these fields. */
    pthread_cond_t has_cleanups, has_notifications;
    struct rf_list cleanups, lines;
    size_t lines_count;
    bool has_gate_changed;
    bool ends_cleanups, ends_notifications;
    struct rf_log log; /* The log appends to `lines`. */
    struct rf_log_limit log_limits[RF_WARNINGS_COUNT];

    struct rf_gate gate; /* The gate has its own lock. */
};

/* Asks for a step. */
static inline void rf_exclusive_wake(struct rf_exclusive *exclusive)
{
    (void)sem_post(&exclusive->has_work); /* It fails only if it has been posted very often. */
}

/* The caller of the functions below holds the mutex, unless they are the body of a thread. */

/* ---- callbacks.c ---- */

/* Tells a transport that its message is aborted. */
struct rf_abort_signal {
    atomic_bool is_raised;
    void (*notify)(void *context);
    void *context;
};

void rf_abort_signal_raise(struct rf_abort_signal *signal);
void rf_abort_signal_connect(struct rf_abort_signal *signal, void (*notify)(void *context),
                             void *context);

void rf_exclusive_queue_line(void *context, enum rf_log_level level, const char *line);
void rf_exclusive_warn(struct rf_exclusive *exclusive, enum rf_warning warning, const char *format,
                       ...) RF_PRINTF(3, 4);
/* The remedy for the reply "denied". It says whether a secret is padded, so it is only for the log.
 */
const char *rf_exclusive_secret_advice(const struct rf_exclusive *exclusive);
void rf_exclusive_notify_change(struct rf_exclusive *exclusive);
void *rf_exclusive_run_notifications(void *context);

void rf_exclusive_clear(void *context, struct rf_cleanup *cleanup);
void *rf_exclusive_run_cleanups(void *context);

/* ---- sender.c ---- */

void rf_exclusive_send(void *context, struct rf_outgoing *message);
void rf_exclusive_abort(void *context, struct rf_outgoing *message);

/* Frees the senders that have ended, or waits for all. It releases the mutex while it waits. */
void rf_exclusive_free_senders(struct rf_exclusive *exclusive, bool must_wait);

/* ---- receiver.c ---- */

/* Aborts the messages whose bytes are overdue. */
void rf_exclusive_expire_receivers(struct rf_exclusive *exclusive);

/* ---- machine_host.c ---- */

extern const struct rf_machine_host rf_exclusive_host;

/* Logs the sums of transfers that are due by a time. */
void rf_exclusive_log_moves(struct rf_exclusive *exclusive, uint64_t now_ns);

/* Ends the machine, unless it has ended. */
void rf_exclusive_leave(struct rf_exclusive *exclusive);
