/* SPDX-License-Identifier: MIT */
#include "gossip/disk/thread.h"

#include <errno.h>
#include <time.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/thread.h"

int rf_disk_thread_start(struct rf_disk_thread *thread, const char *name, void *(*run)(void *),
                         void *context)
{
    *thread = (struct rf_disk_thread){0};
    pthread_mutex_init(&thread->mutex, NULL);
    sem_init(&thread->ended, 0, 0);
    int code = rf_thread_start(&thread->thread, run, context);
    if (code < 0) {
        rf_disk_thread_fini(thread);
        return code;
    }
    (void)pthread_setname_np(thread->thread, name); /* cosmetic */
    return 0;
}

bool rf_disk_thread_end(struct rf_disk_thread *thread)
{
    const struct timespec until = rf_clock_timespec(rf_clock_ns() + RF_DISK_TIMEOUT_MS * RF_MS);
    while (sem_clockwait(&thread->ended, CLOCK_MONOTONIC, &until) < 0 && errno == EINTR) {
    }
    pthread_mutex_lock(&thread->mutex);
    RF_ASSERT(!thread->is_abandoned);
    bool is_ended = thread->is_ended;
    thread->is_abandoned = !is_ended;
    pthread_t handle = thread->thread;
    if (!is_ended) {
        pthread_detach(handle);
    }
    pthread_mutex_unlock(&thread->mutex);
    if (is_ended) {
        pthread_join(handle, NULL);
    }
    return is_ended;
}

void rf_disk_thread_fini(struct rf_disk_thread *thread)
{
    sem_destroy(&thread->ended);
    pthread_mutex_destroy(&thread->mutex);
}

bool rf_disk_thread_lock_owner(struct rf_disk_thread *thread)
{
    pthread_mutex_lock(&thread->mutex);
    if (thread->is_abandoned) {
        pthread_mutex_unlock(&thread->mutex);
        return false;
    }
    return true;
}

void rf_disk_thread_unlock_owner(struct rf_disk_thread *thread)
{
    pthread_mutex_unlock(&thread->mutex);
}

bool rf_disk_thread_was_abandoned_at_end(struct rf_disk_thread *thread)
{
    if (!rf_disk_thread_lock_owner(thread)) {
        return true;
    }
    RF_ASSERT(!thread->is_ended);
    thread->is_ended = true;
    sem_post(&thread->ended);
    pthread_mutex_unlock(&thread->mutex);
    return false;
}
