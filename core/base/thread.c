/* SPDX-License-Identifier: MIT */
#include "core/base/thread.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/scope.h"

int rf_thread_start(pthread_t *ret_thread, void *(*run)(void *), void *context)
{
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);                            /* these calls cannot fail for valid sets */
    (void)pthread_sigmask(SIG_SETMASK, &all, &before); /* inherited by the new thread */
    int error = pthread_create(ret_thread, nullptr, run, context);
    (void)pthread_sigmask(SIG_SETMASK, &before, nullptr);
    return -error;
}

void rf_thread_each(void *(*run)(void *item), void *items, size_t count, size_t size)
{
    constexpr int AT_ONCE = 64; /* bounds the memory for stacks */
    pthread_t threads[AT_ONCE];
    bool has_thread[AT_ONCE];
    for (size_t first = 0; first < count; first += AT_ONCE) {
        char *item = (char *)items + first * size;
        const size_t now = MIN(count - first, AT_ONCE);
        for (size_t i = 0; i < now; i++) {
            has_thread[i] = rf_thread_start(&threads[i], run, item + i * size) == 0;
        }
        for (size_t i = 0; i < now; i++) {
            if (has_thread[i]) {
                (void)pthread_join(threads[i], nullptr); /* cannot fail for a joinable thread */
            } else {
                (void)run(item + i * size);
            }
        }
    }
}

/* In a page that the kernel clears in a child, even if no fork handler runs. NULL: unsupported. */
static _Atomic(pid_t) *cached_process_id;

/* For emulators that accept MADV_WIPEONFORK and ignore it. */
static void forget_process_id(void)
{
    atomic_store_explicit(cached_process_id, 0, memory_order_relaxed);
}

__attribute__((constructor)) static void map_process_id(void)
{
    const size_t size = sizeof(*cached_process_id);
    void *page = mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED) {
        return;
    }
    if (madvise(page, size, MADV_WIPEONFORK) < 0) {
        (void)munmap(page, size);
        return;
    }
    cached_process_id = page;
    (void)pthread_atfork(nullptr, nullptr, forget_process_id); /* nobody could handle ENOMEM */
}

pid_t rf_process_id(void)
{
    if (cached_process_id == nullptr) {
        return getpid();
    }
    pid_t id = atomic_load_explicit(cached_process_id, memory_order_relaxed);
    if (id == 0) {
        id = getpid();
        atomic_store_explicit(cached_process_id, id, memory_order_relaxed);
    }
    return id;
}

static pthread_mutex_t fork_mutex = PTHREAD_MUTEX_INITIALIZER; /* held during a fork */
static atomic_uint fork_blockers;

static void before_fork(void)
{
    pthread_mutex_lock(&fork_mutex);
    while (atomic_load(&fork_blockers) > 0) {
        rf_clock_sleep(RF_MS / 10);
    }
}

static void after_fork(void)
{
    pthread_mutex_unlock(&fork_mutex);
}

static void add_fork_handlers(void)
{
    (void)pthread_atfork(before_fork, after_fork, after_fork); /* nobody could handle ENOMEM */
}

void rf_fork_init(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, add_fork_handlers);
}

void rf_fork_block(void)
{
    rf_fork_init();
    RF_LOCK(&fork_mutex);
    (void)atomic_fetch_add(&fork_blockers, 1);
}

void rf_fork_unblock(void)
{
    (void)atomic_fetch_sub(&fork_blockers, 1);
}

void rf_cond_init(pthread_cond_t *cond)
{
    pthread_condattr_t attributes; /* none of these calls can fail on Linux */
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(cond, &attributes);
    pthread_condattr_destroy(&attributes);
}

bool rf_semaphore_wait(sem_t *semaphore, uint64_t deadline_ns)
{
    const struct timespec deadline = rf_clock_timespec(deadline_ns);
    int result;
    do {
        result = deadline_ns == UINT64_MAX ? sem_wait(semaphore)
                                           : sem_clockwait(semaphore, CLOCK_MONOTONIC, &deadline);
    } while (result < 0 && errno == EINTR);
    return result == 0;
}
