/* SPDX-License-Identifier: MIT
 *
 * loop.h - a thread that waits in poll(2), which other threads can wake, stop and watch.
 *
 * The thread runs `while (rf_loop_continues(loop))`. Each iteration looks for work, and then waits.
 */
#pragma once

#include <poll.h>
#include <stdatomic.h>
#include <stdint.h>

#include "core/base/list.h"
#include "core/base/thread.h"

/* It starts zeroed. Other modules use only the first two fields, and may read `progress_ns`. */
struct rf_loop {
    int wake_fd; /* a non-blocking eventfd; writing to it wakes the thread */

    /* An iteration may take any time, so rf_loop_slowest ignores it. Set it before the start. */
    bool may_block;

    bool is_open;     /* `wake_fd` exists */
    const char *name; /* NULL: the thread is not running */
    pthread_t thread;
    atomic_bool is_stopping;
    _Atomic(uint64_t) progress_ns; /* when the thread last began an iteration (rf_clock_ns) */
    uint64_t collect_at_ns;        /* when the thread next collects its heap (core/base/heap.h) */
    struct rf_list_link link;      /* in the process's list of running loops */
};

struct rf_loop_progress {
    const char *name;
    uint64_t progress_ns; /* when the thread last began an iteration (rf_clock_ns) */
};

/* Creates `wake_fd`. Errors: those of eventfd(2). */
[[nodiscard]] int rf_loop_open(struct rf_loop *loop, struct rf_error *err);

/* Starts the thread "rf-NAME". `name` is a literal of at most 12 bytes. Errors: -EAGAIN. */
[[nodiscard]] int rf_loop_start(struct rf_loop *loop, const char *name, void *(*run)(void *context),
                                void *context, struct rf_error *err);

/* Records progress, which is expected once a second, and collects the thread's heap that often.
 * Returns false if the thread must end. */
bool rf_loop_continues(struct rf_loop *loop);

/* Waits for a wake-up, one of `fds`, or `deadline_ns` (rf_clock_ns), and consumes the wake-up.
 * It sets fds[0] to `wake_fd`, and `count` includes that entry. It may return early. */
void rf_loop_wait(struct rf_loop *loop, struct pollfd *fds, size_t count, uint64_t deadline_ns);

/* Threads: any. */
void rf_loop_wake(const struct rf_loop *loop);

/* Ends the thread, if it runs, and waits for it. */
void rf_loop_stop(struct rf_loop *loop);

/* Stops the loop, and closes `wake_fd` if it is open. */
void rf_loop_close(struct rf_loop *loop);

/* Among the running loops without `may_block`, the one whose progress is oldest. If there is none,
 * `progress_ns` is UINT64_MAX. Threads: any. */
struct rf_loop_progress rf_loop_slowest(void);
