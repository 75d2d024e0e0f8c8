/* SPDX-License-Identifier: MIT
 *
 * thread.h - threads with all signals blocked, so that signals go to the program's own threads.
 * SIGXFSZ is blocked too: exceeding the file size limit fails write(2) instead of killing the
 * process.
 */
#pragma once

#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <sys/types.h>

#include "core/base/error.h"

/*
 * Ownership: the caller joins or detaches *ret_thread.
 * Errors: -EAGAIN the thread limit was reached, or out of memory.
 */
[[nodiscard]] int rf_thread_start(pthread_t *ret_thread, void *(*run)(void *), void *context);

/*
 * Calls run(item) for each of `count` items of `size` bytes, in parallel threads, and waits for all
 * of them. If a thread cannot be created, the item runs on the calling thread.
 */
void rf_thread_each(void *(*run)(void *item), void *items, size_t count, size_t size);

/*
 * A fork in another thread waits until all sections between these calls have ended. The library's
 * threads call OpenSSL in such sections, because a child would inherit its global locks in the
 * locked state. Sections run in parallel, and must not nest or wait for the program.
 */
void rf_fork_block(void);
void rf_fork_unblock(void);

/*
 * Installs the fork handler for those sections. Call it before starting a thread that has any, so
 * that no fork misses the first one. A constructor would be too early: the program's allocator
 * must install its handler first, or it would lock the heap before ours waits.
 */
void rf_fork_init(void);

/* getpid(2), with a system call only the first time in each process. */
pid_t rf_process_id(void);

/* Initializes a condition variable whose timed waits use the monotonic clock. */
void rf_cond_init(pthread_cond_t *cond);

/* Waits until `deadline_ns` (rf_clock_ns; UINT64_MAX: no limit). Returns false on a timeout. */
bool rf_semaphore_wait(sem_t *semaphore, uint64_t deadline_ns);
