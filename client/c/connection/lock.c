/* SPDX-License-Identifier: MIT */
#include "client/c/connection/lock.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>

#include "core/base/assert.h"
#include "core/base/cancellation.h"
#include "core/base/clock.h"
#include "core/base/scope.h"
#include "core/base/thread.h"

/*
 * Extra time to reacquire the lock after a wait has timed out. Other threads hold it for less,
 * unless they are descheduled.
 */
static const uint64_t late_ns = 100 * RF_MS;

/*
 * The lock is a flag rather than the mutex itself, so that waiting for it can time out. The mutex
 * is held only briefly.
 */
struct rf_lock {
    pthread_mutex_t mutex;
    pthread_cond_t is_free;
    pthread_cond_t is_changed;
    bool is_held;
    bool is_closed;
    unsigned users_count; /* threads that hold, await or reference the lock */
};

static void wait_until(struct rf_lock *lock, pthread_cond_t *condition, uint64_t deadline_ns)
{
    RF_DEFER_CANCELLATION();
    const struct timespec deadline = rf_clock_timespec(deadline_ns);
    if (deadline_ns == UINT64_MAX) {
        pthread_cond_wait(condition, &lock->mutex); /* cannot fail */
    } else {
        pthread_cond_timedwait(condition, &lock->mutex, &deadline); /* callers recheck */
    }
}

/* This function and the next three require the mutex. */
static void hold(struct rf_lock *lock)
{
    while (lock->is_held) {
        wait_until(lock, &lock->is_free, UINT64_MAX);
    }
    lock->is_held = true;
}

static int hold_until(struct rf_lock *lock, uint64_t deadline_ns)
{
    int code = 0;
    while (lock->is_held && !lock->is_closed && code == 0) {
        wait_until(lock, &lock->is_free, deadline_ns);
        code = lock->is_held && rf_clock_ns() >= deadline_ns ? -ETIMEDOUT : 0;
    }
    if (lock->is_closed) {
        return -ESHUTDOWN;
    }
    if (code == 0) {
        lock->is_held = true;
    } else if (!lock->is_held) {
        pthread_cond_signal(&lock->is_free); /* pass on a wakeup that was meant for us */
    }
    return code;
}

static void release(struct rf_lock *lock)
{
    RF_ASSERT(lock->is_held);
    lock->is_held = false;
    if (lock->is_closed) { /* rf_lock_drain waits too, and must not be skipped */
        pthread_cond_broadcast(&lock->is_free);
    } else {
        pthread_cond_signal(&lock->is_free);
    }
}

static void end_use(struct rf_lock *lock)
{
    RF_ASSERT(lock->users_count > 0);
    lock->users_count--;
    if (lock->is_closed) {
        pthread_cond_broadcast(&lock->is_free);
    }
}

int rf_lock_explain(int code, struct rf_error *err)
{
    return code == 0
               ? 0
               : rf_error_set(err, code,
                              code == -ESHUTDOWN
                                  ? "another thread is closing the client"
                                  : "timed out waiting for other threads to release the client");
}

int rf_lock_ref(struct rf_lock *lock, struct rf_error *err)
{
    pthread_mutex_lock(&lock->mutex);
    int code = lock->is_closed ? -ESHUTDOWN : 0;
    lock->users_count += code == 0;
    pthread_mutex_unlock(&lock->mutex);
    return rf_lock_explain(code, err);
}

void rf_lock_unref(struct rf_lock *lock)
{
    RF_LOCK(&lock->mutex);
    end_use(lock);
}

int rf_lock_acquire(struct rf_lock *lock, uint64_t deadline_ns, struct rf_error *err)
{
    pthread_mutex_lock(&lock->mutex);
    lock->users_count++;
    int code = hold_until(lock, deadline_ns);
    if (code < 0) {
        end_use(lock);
    }
    pthread_mutex_unlock(&lock->mutex);
    return rf_lock_explain(code, err);
}

bool rf_lock_try_acquire(struct rf_lock *lock)
{
    RF_LOCK(&lock->mutex);
    const bool is_free = !lock->is_held && !lock->is_closed;
    if (is_free) {
        lock->is_held = true;
        lock->users_count++;
    }
    return is_free;
}

void rf_lock_release(struct rf_lock *lock)
{
    RF_LOCK(&lock->mutex);
    release(lock);
    end_use(lock);
}

int rf_lock_wait_change(struct rf_lock *lock, uint64_t deadline_ns, struct rf_error *err)
{
    pthread_mutex_lock(&lock->mutex);
    release(lock);
    wait_until(lock, &lock->is_changed, deadline_ns);
    int code = hold_until(lock, deadline_ns + late_ns);
    if (code < 0) {
        end_use(lock);
    }
    pthread_mutex_unlock(&lock->mutex);
    return rf_lock_explain(code, err);
}

void rf_lock_notify_change(struct rf_lock *lock)
{
    RF_ASSERT(lock->is_held);
    pthread_cond_broadcast(&lock->is_changed);
}

void rf_lock_close(struct rf_lock *lock)
{
    RF_LOCK(&lock->mutex);
    hold(lock);
    lock->is_closed = true;
}

void rf_lock_drain(struct rf_lock *lock)
{
    RF_LOCK(&lock->mutex);
    RF_ASSERT(lock->is_closed);
    release(lock);
    pthread_cond_broadcast(&lock->is_changed);
    while (lock->users_count > 0) {
        wait_until(lock, &lock->is_free, UINT64_MAX);
    }
}

int rf_lock_new(struct rf_lock **ret_lock, struct rf_error *err)
{
    struct rf_lock *lock = calloc(1, sizeof(*lock));
    if (lock == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a client's thread");
    }
    pthread_mutex_init(&lock->mutex, nullptr);
    rf_cond_init(&lock->is_free);
    rf_cond_init(&lock->is_changed);
    *ret_lock = lock;
    return 0;
}

void rf_lock_free(struct rf_lock *lock)
{
    if (lock != nullptr) {
        pthread_cond_destroy(&lock->is_changed);
        pthread_cond_destroy(&lock->is_free);
        pthread_mutex_destroy(&lock->mutex);
        free(lock);
    }
}
