/* SPDX-License-Identifier: MIT
 *
 * thread.h - a thread for file I/O that its owner can abandon.
 *
 * A thread that is blocked on an unresponsive disk cannot be cancelled. So the owner waits
 * RF_DISK_TIMEOUT_MS for it, and then abandons it. The thread then owns its state, and frees it if
 * it ever resumes.
 */
#pragma once

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdint.h>

#include "core/base/error.h"

constexpr int RF_DISK_TIMEOUT_MS = 5000; /* an fsync on a busy disk takes a second or two */

/* Embedded in the thread's state. The owner sets the first two fields; the others are private. */
struct rf_disk_thread {
    /* Does the pending work, at the start and after each wake-up. `is_last`: the owner is leaving.
     * Returns when to be called again without a wake-up (rf_clock_ns), or UINT64_MAX. */
    uint64_t (*work)(struct rf_disk_thread *thread, bool is_last);
    void (*free_state)(struct rf_disk_thread *thread); /* frees the enclosing struct */
    pthread_t thread;
    pthread_mutex_t mutex;
    sem_t wake;
    sem_t ended;
    atomic_bool stop_wanted;
    bool is_ended;
    atomic_bool is_abandoned; /* written under the mutex */
};

/* Starts the thread with all signals blocked. Errors: -EAGAIN; the state has been freed. */
[[nodiscard]] int rf_disk_thread_start(struct rf_disk_thread *thread, const char *name);

/* Makes the thread call `work`. */
void rf_disk_thread_wake(struct rf_disk_thread *thread);

/* Stops the thread after a last call of `work`, and frees its state. Returns false if it was
 * abandoned instead. The owner must not touch the state again in either case. */
bool rf_disk_thread_end(struct rf_disk_thread *thread);

/* For the thread itself. lock_owner returns true if the owner still exists, and keeps it from
 * leaving until the unlock. */
bool rf_disk_thread_lock_owner(struct rf_disk_thread *thread);
void rf_disk_thread_unlock_owner(struct rf_disk_thread *thread);
bool rf_disk_thread_is_abandoned(const struct rf_disk_thread *thread);
