/* SPDX-License-Identifier: MIT
 *
 * keyring_thread.h - reads and writes the keyring file off the gossip thread.
 *
 * A disk may stall for seconds, long enough for the node to be declared dead. One job runs at a
 * time.
 *
 * Threads: the gossip thread only; any thread may call new and free while it is not running. Only
 *          free blocks, for at most RF_DISK_TIMEOUT_MS.
 */
#pragma once

#include "core/base/error.h"
#include "gossip/envelope/keyring.h"

struct rf_keyring_thread; /* private */

/*
 * Starts the thread for the file `path`, which is copied. The eventfd `wake_fd` is signaled after
 * each job.
 * Errors: -ENOMEM; -EAGAIN no thread.
 */
[[nodiscard]] int rf_keyring_thread_new(const char *path, int wake_fd,
                                        struct rf_keyring_thread **ret_thread,
                                        struct rf_error *err);
void rf_keyring_thread_free(struct rf_keyring_thread *thread); /* accepts NULL */

/* Starts to write `keyring`, and owns it until the job completes. */
void rf_keyring_thread_save(struct rf_keyring_thread *thread, struct rf_keyring *keyring);

/* Starts to read the file. */
void rf_keyring_thread_load(struct rf_keyring_thread *thread);

/* Starts rf_keyring_file_is_writable. The result is 0 or -EROFS, without a keyring. */
void rf_keyring_thread_check(struct rf_keyring_thread *thread);

/* Returns true if the job has completed, with the result of rf_keyring_file_save or _load. The
 * caller then owns *ret_keyring, the keyring that was saved or loaded; it is NULL after a failed
 * load. */
bool rf_keyring_thread_poll(struct rf_keyring_thread *thread, int *ret_code, struct rf_error *err,
                            struct rf_keyring **ret_keyring);
