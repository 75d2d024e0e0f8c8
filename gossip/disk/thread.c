/* SPDX-License-Identifier: MIT */
#include "gossip/disk/thread.h"

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/thread.h"

static void thread_free(struct rf_disk_thread *thread)
{
    sem_destroy(&thread->wake);
    sem_destroy(&thread->ended);
    pthread_mutex_destroy(&thread->mutex);
    thread->free_state(thread);
}

static void *run(void *context)
{
    struct rf_disk_thread *thread = context;
    while (!atomic_load(&thread->stop_wanted)) {
        (void)rf_semaphore_wait(&thread->wake, thread->work(thread, false));
    }
    if (!rf_disk_thread_is_abandoned(thread)) {
        (void)thread->work(thread, true);
    }
    if (!rf_disk_thread_lock_owner(thread)) {
        thread_free(thread);
        return nullptr;
    }
    RF_ASSERT(!thread->is_ended);
    thread->is_ended = true;
    sem_post(&thread->ended);
    rf_disk_thread_unlock_owner(thread);
    return nullptr;
}

int rf_disk_thread_start(struct rf_disk_thread *thread, const char *name)
{
    pthread_mutex_init(&thread->mutex, nullptr);
    sem_init(&thread->wake, 0, 0);
    sem_init(&thread->ended, 0, 0);
    int code = rf_thread_start(&thread->thread, run, thread);
    if (code < 0) {
        thread_free(thread);
        return code;
    }
    (void)pthread_setname_np(thread->thread, name); /* cosmetic */
    return 0;
}

void rf_disk_thread_wake(struct rf_disk_thread *thread)
{
    RF_ASSERT(!atomic_load(&thread->stop_wanted));
    sem_post(&thread->wake);
}

bool rf_disk_thread_end(struct rf_disk_thread *thread)
{
    atomic_store(&thread->stop_wanted, true);
    sem_post(&thread->wake);
    (void)rf_semaphore_wait(&thread->ended, rf_clock_ns() + RF_DISK_TIMEOUT_MS * RF_MS);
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
        pthread_join(handle, nullptr);
        thread_free(thread);
    }
    return is_ended;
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

bool rf_disk_thread_is_abandoned(const struct rf_disk_thread *thread)
{
    return thread->is_abandoned;
}
