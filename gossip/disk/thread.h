/* SPDX-License-Identifier: MIT
 *
 * thread.h - a thread for file I/O that its owner can abandon.
 *
 * A thread that is blocked on an unresponsive disk cannot be cancelled. So the owner waits
 * RF_DISK_TIMEOUT_MS for it, and then abandons it. The thread then owns its state, and frees it if
 * it ever resumes.
 */
#ifndef RF_GOSSIP_DISK_THREAD_H
#define RF_GOSSIP_DISK_THREAD_H

#include <pthread.h>
#include <semaphore.h>
#include <stdbool.h>

#include "core/base/error.h"

enum { RF_DISK_TIMEOUT_MS = 5000 }; /* an fsync on a busy disk takes a second or two */

/* Embedded in the thread's state; private. */
struct rf_disk_thread {
    pthread_t thread;
    pthread_mutex_t mutex;
    sem_t ended;
    bool is_ended;
    bool is_abandoned;
};

/* Starts the thread with all signals blocked. Errors: -EAGAIN. */
RF_NODISCARD int rf_disk_thread_start(struct rf_disk_thread *thread, const char *name,
                                      void *(*run)(void *context), void *context);

/* Waits for the thread, which must have been asked to stop. True: it exited, and the caller frees
 * its state. False: it was abandoned, and the caller must not touch that state again. Threads: the
 * owner. */
RF_NODISCARD bool rf_disk_thread_end(struct rf_disk_thread *thread);

/* Call after rf_disk_thread_end returned true, or if the thread never started. */
void rf_disk_thread_fini(struct rf_disk_thread *thread);

/* For the thread itself. lock_owner returns true if the owner still exists, and keeps it from
 * leaving until the unlock. was_abandoned_at_end is the thread's last call: if it returns true, the
 * thread frees its state and calls fini. */
bool rf_disk_thread_lock_owner(struct rf_disk_thread *thread);
void rf_disk_thread_unlock_owner(struct rf_disk_thread *thread);
bool rf_disk_thread_was_abandoned_at_end(struct rf_disk_thread *thread);

#endif
