/* SPDX-License-Identifier: MIT */
#include "core/os/loop.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/heap.h"
#include "core/base/scope.h"

static pthread_mutex_t running_lock = PTHREAD_MUTEX_INITIALIZER;
static struct rf_list running;

int rf_loop_open(struct rf_loop *loop, struct rf_error *err)
{
    loop->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    loop->is_open = loop->wake_fd >= 0;
    return loop->is_open ? 0 : rf_error_set(err, -errno, "eventfd: %s", strerror(errno));
}

int rf_loop_start(struct rf_loop *loop, const char *name, void *(*run)(void *context),
                  void *context, struct rf_error *err)
{
    atomic_store(&loop->is_stopping, false);
    atomic_store(&loop->progress_ns, rf_clock_ns());
    const int code = rf_thread_start(&loop->thread, run, context);
    if (code < 0) {
        return rf_error_set(err, code, "cannot start the %s thread: %s", name, strerror(-code));
    }
    char title[16];
    snprintf(title, sizeof(title), "rf-%s", name);
    (void)pthread_setname_np(loop->thread, title); /* only for ps and top */
    loop->name = name;
    RF_LOCK(&running_lock);
    rf_list_append(&running, &loop->link);
    return 0;
}

bool rf_loop_continues(struct rf_loop *loop)
{
    const uint64_t now_ns = rf_clock_ns();
    atomic_store_explicit(&loop->progress_ns, now_ns, memory_order_relaxed);
    rf_collect_heap_if_due(&loop->collect_at_ns, now_ns);
    return !atomic_load(&loop->is_stopping);
}

void rf_loop_wait(struct rf_loop *loop, struct pollfd *fds, size_t count, uint64_t deadline_ns)
{
    fds[0] = (struct pollfd){.fd = loop->wake_fd, .events = POLLIN};
    if (poll(fds, count, rf_timeout_ms(deadline_ns, rf_clock_ns())) > 0 && fds[0].revents != 0) {
        eventfd_t wakes_count;
        (void)eventfd_read(loop->wake_fd, &wakes_count); /* it is readable */
    }
}

void rf_loop_wake(const struct rf_loop *loop)
{
    (void)eventfd_write(loop->wake_fd, 1); /* fails only if it is readable already */
}

void rf_loop_stop(struct rf_loop *loop)
{
    if (loop->name == nullptr) {
        return;
    }
    atomic_store(&loop->is_stopping, true);
    rf_loop_wake(loop);
    (void)pthread_join(loop->thread, nullptr); /* cannot fail for a joinable thread */
    pthread_mutex_lock(&running_lock);
    rf_list_remove(&running, &loop->link);
    pthread_mutex_unlock(&running_lock);
    loop->name = nullptr;
}

void rf_loop_close(struct rf_loop *loop)
{
    rf_loop_stop(loop);
    if (loop->is_open) {
        (void)close(loop->wake_fd);
        loop->is_open = false;
    }
}

struct rf_loop_progress rf_loop_slowest(void)
{
    struct rf_loop_progress slowest = {.progress_ns = UINT64_MAX};
    RF_LOCK(&running_lock);
    RF_LIST_EACH(loop, &running, struct rf_loop, link) {
        const uint64_t progress_ns = atomic_load(&loop->progress_ns);
        if (!loop->may_block && progress_ns < slowest.progress_ns) {
            slowest = (struct rf_loop_progress){loop->name, progress_ns};
        }
    }
    return slowest;
}
