/* SPDX-License-Identifier: MIT */
#include "net/engine/uring_ring.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/mman.h>

#include "core/base/assert.h"
#include "core/base/clock.h"

#ifndef IORING_FEAT_NO_IOWAIT /* Linux 6.15 */
#define IORING_FEAT_NO_IOWAIT (1U << 17)
#define IORING_ENTER_NO_IOWAIT (1U << 7)
#endif

constexpr int CQES_PER_SQE = 4; /* one multishot SQE posts many CQEs */
constexpr int PRECISE_TIMEOUT_MAX_MS = 100;

int rf_uring_init(struct io_uring *ring, unsigned entries, bool defers_task_work)
{
    struct io_uring_params params = {
        .flags = IORING_SETUP_CQSIZE | IORING_SETUP_CLAMP | IORING_SETUP_TASKRUN_FLAG,
        .cq_entries = entries * CQES_PER_SQE,
    };
    params.flags |= defers_task_work ? IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN
                                     : IORING_SETUP_COOP_TASKRUN;
    int code = io_uring_queue_init_params(entries, ring, &params);
    if (code < 0) {
        return code;
    }
    if (defers_task_work && (ring->features & IORING_FEAT_NO_IOWAIT) == 0) {
        io_uring_queue_exit(ring);
        return -EOPNOTSUPP;
    }
    return 0;
}

int rf_uring_init_error(int code, struct rf_error *err)
{
    if (code == -EINVAL) {
        return rf_error_set(err, code, "io_uring lacks cooperative task work (Linux 5.19)");
    }
    const char *hint = code == -ENOMEM ? " (raise the limit of locked memory)" : "";
    return rf_error_set(err, code, "io_uring_setup: %s%s", strerror(-code), hint);
}

/* Only ppoll is more precise than a millisecond. But it does not count the time for which the
 * process is stopped or frozen, so a long timeout could end much too late. */
static int poll_ring(const struct io_uring *ring, uint64_t timeout_ns)
{
    struct pollfd readable = {.fd = ring->ring_fd, .events = POLLIN};
    if (timeout_ns >= PRECISE_TIMEOUT_MAX_MS * RF_MS) {
        return poll(&readable, 1, rf_timeout_ms(timeout_ns, 0));
    }
    const struct timespec timeout = rf_clock_timespec(timeout_ns);
    return ppoll(&readable, 1, &timeout, nullptr);
}

/* No wake-up is lost between the two calls. The descriptor is readable while any CQE is posted or
 * has overflowed. Pending task work interrupts the poll, and the kernel runs it and polls again. */
static int submit_and_poll(struct io_uring *ring, uint64_t timeout_ns)
{
    const int code = io_uring_submit(ring);
    if (code < 0 || io_uring_sq_ready(ring) > 0 || io_uring_cq_ready(ring) > 0) {
        return code;
    }
    return poll_ring(ring, timeout_ns) < 0 ? -errno : code;
}

/* The waiting functions of liburing 2.3 cannot pass IORING_ENTER_NO_IOWAIT. A separate
 * io_uring_submit would cost a second system call, so this publishes the queue's tail itself. */
static int submit_and_enter(struct io_uring *ring, uint64_t timeout_ns)
{
    ring->sq.sqe_head = ring->sq.sqe_tail;
    io_uring_smp_store_release(ring->sq.ktail, ring->sq.sqe_tail);
    const unsigned flags = IORING_ENTER_GETEVENTS | IORING_ENTER_EXT_ARG | IORING_ENTER_NO_IOWAIT;
    struct __kernel_timespec timeout = {.tv_sec = (long long)(timeout_ns / RF_S),
                                        .tv_nsec = (long long)(timeout_ns % RF_S)};
    struct io_uring_getevents_arg argument = {.ts = timeout_ns != UINT64_MAX ? (uintptr_t)&timeout
                                                                             : 0};
    return io_uring_enter2((unsigned)ring->ring_fd, io_uring_sq_ready(ring), 1, flags,
                           (void *)&argument, sizeof(argument));
}

int rf_uring_submit_and_wait(struct io_uring *ring, uint64_t timeout_ns)
{
    if ((ring->flags & IORING_SETUP_DEFER_TASKRUN) != 0) {
        return submit_and_enter(ring, timeout_ns);
    }
    return submit_and_poll(ring, timeout_ns);
}

static void *map(size_t size)
{
    void *memory = mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    return memory == MAP_FAILED ? nullptr : memory;
}

static size_t ring_size(unsigned count)
{
    return count * sizeof(struct io_uring_buf);
}

int rf_uring_buffers_init(struct rf_uring_buffers *buffers, struct io_uring *ring, unsigned count,
                          unsigned size)
{
    RF_ASSERT(count >= 1 && (count & (count - 1)) == 0);
    *buffers = (struct rf_uring_buffers){.count = count, .size = size};
    buffers->ring = map(ring_size(count));
    buffers->data = map((size_t)count * size);
    if (buffers->ring == nullptr || buffers->data == nullptr) {
        rf_uring_buffers_fini(buffers);
        return -ENOMEM;
    }
    /* With transparent huge pages, the first receive would make all buffers resident. */
    (void)madvise(buffers->data, (size_t)count * size, MADV_NOHUGEPAGE); /* only a hint */
    io_uring_buf_ring_init(buffers->ring);
    for (unsigned i = 0; i < count; i++) {
        rf_uring_buffers_recycle(buffers, i);
    }
    struct io_uring_buf_reg registration = {
        .ring_addr = (uintptr_t)buffers->ring,
        .ring_entries = count,
        .bgid = 0,
    };
    int code = io_uring_register_buf_ring(ring, &registration, 0);
    if (code < 0) {
        rf_uring_buffers_fini(buffers);
    }
    return code;
}

void rf_uring_buffers_fini(struct rf_uring_buffers *buffers)
{
    if (buffers->ring != nullptr) {
        (void)munmap(buffers->ring, ring_size(buffers->count));
    }
    if (buffers->data != nullptr) {
        (void)munmap(buffers->data, (size_t)buffers->count * buffers->size);
    }
    *buffers = (struct rf_uring_buffers){};
}
