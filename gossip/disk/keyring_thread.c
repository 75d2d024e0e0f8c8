/* SPDX-License-Identifier: MIT */
#include "gossip/disk/keyring_thread.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/container.h"
#include "gossip/disk/keyring_file.h"
#include "gossip/disk/thread.h"

enum job_state { JOB_NONE, JOB_SAVE, JOB_LOAD, JOB_CHECK, JOB_DONE };

struct rf_keyring_thread {
    struct rf_disk_thread thread;
    atomic_int state;           /* enum job_state; passes ownership of the fields below */
    struct rf_keyring *keyring; /* to save, or as loaded; owned */
    int code;
    struct rf_error err;
    int wake_fd;
    char path[];
};

/* A submitted job completes even at shutdown. */
static uint64_t work(struct rf_disk_thread *disk, bool)
{
    struct rf_keyring_thread *thread = RF_CONTAINER(disk, struct rf_keyring_thread, thread);
    const int job = atomic_load_explicit(&thread->state, memory_order_acquire);
    if (job == JOB_NONE || job == JOB_DONE) {
        return UINT64_MAX;
    }
    RF_ASSERT((thread->keyring != nullptr) == (job == JOB_SAVE));
    thread->err = (struct rf_error){};
    if (job == JOB_SAVE) {
        thread->code = rf_keyring_file_save(thread->path, thread->keyring, &thread->err);
    } else if (job == JOB_CHECK) {
        thread->code = rf_keyring_file_is_writable(thread->path) ? 0 : -EROFS;
    } else {
        thread->code = rf_keyring_file_load(thread->path, &thread->keyring, &thread->err);
    }
    atomic_store_explicit(&thread->state, JOB_DONE, memory_order_release);
    if (rf_disk_thread_lock_owner(&thread->thread)) {
        (void)eventfd_write(thread->wake_fd, 1); /* fails only if already readable */
        rf_disk_thread_unlock_owner(&thread->thread);
    }
    return UINT64_MAX;
}

static void free_state(struct rf_disk_thread *disk)
{
    struct rf_keyring_thread *thread = RF_CONTAINER(disk, struct rf_keyring_thread, thread);
    rf_keyring_free(thread->keyring);
    free(thread);
}

int rf_keyring_thread_new(const char *path, int wake_fd, struct rf_keyring_thread **ret_thread,
                          struct rf_error *err)
{
    size_t path_size = strlen(path) + 1;
    struct rf_keyring_thread *thread = calloc(1, sizeof(*thread) + path_size);
    if (thread == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for the keyring file's thread");
    }
    memcpy(thread->path, path, path_size);
    thread->wake_fd = wake_fd;
    thread->thread = (struct rf_disk_thread){.work = work, .free_state = free_state};
    int code = rf_disk_thread_start(&thread->thread, "rf-keyring");
    if (code < 0) {
        return rf_error_set(err, code, "no thread for the keyring file: %s", rf_strerror(code));
    }
    *ret_thread = thread;
    return 0;
}

void rf_keyring_thread_free(struct rf_keyring_thread *thread)
{
    if (thread != nullptr) {
        (void)rf_disk_thread_end(&thread->thread);
    }
}

static void begin(struct rf_keyring_thread *thread, enum job_state job)
{
    RF_ASSERT(atomic_load_explicit(&thread->state, memory_order_acquire) == JOB_NONE);
    atomic_store_explicit(&thread->state, job, memory_order_release);
    rf_disk_thread_wake(&thread->thread);
}

void rf_keyring_thread_save(struct rf_keyring_thread *thread, struct rf_keyring *keyring)
{
    RF_ASSERT(thread->keyring == nullptr); /* the previous result was collected */
    thread->keyring = keyring;
    begin(thread, JOB_SAVE);
}

void rf_keyring_thread_load(struct rf_keyring_thread *thread)
{
    begin(thread, JOB_LOAD);
}

void rf_keyring_thread_check(struct rf_keyring_thread *thread)
{
    begin(thread, JOB_CHECK);
}

bool rf_keyring_thread_poll(struct rf_keyring_thread *thread, int *ret_code, struct rf_error *err,
                            struct rf_keyring **ret_keyring)
{
    if (atomic_load_explicit(&thread->state, memory_order_acquire) != JOB_DONE) {
        return false;
    }
    *ret_code = thread->code;
    *err = thread->err;
    *ret_keyring = thread->keyring;
    thread->keyring = nullptr;
    atomic_store_explicit(&thread->state, JOB_NONE, memory_order_release);
    return true;
}
