/* SPDX-License-Identifier: MIT */
#include "net/engine/uring_ring.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/engine/engine.h"

#ifndef IORING_FEAT_NO_IOWAIT /* Linux 6.15 */
#define IORING_FEAT_NO_IOWAIT (1U << 17)
#define IORING_ENTER_NO_IOWAIT (1U << 7)
#endif

enum { CQES_PER_SQE = 4 }; /* one multishot SQE posts many CQEs */

int rf_uring_init(struct io_uring *ring, unsigned entries, unsigned features)
{
    struct io_uring_params params = {
        .flags = IORING_SETUP_CQSIZE | IORING_SETUP_CLAMP,
        .cq_entries = entries * CQES_PER_SQE,
    };
    if ((features & RF_ENGINE_DEFER_TASKRUN) != 0) {
        params.flags |=
            IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_TASKRUN_FLAG;
    }
    int code = io_uring_queue_init_params(entries, ring, &params);
    if (code < 0) {
        return code;
    }
    /* Completions are never dropped, and waiting takes a timeout (Linux 5.5, 5.11). */
    const unsigned needed = IORING_FEAT_NODROP | IORING_FEAT_EXT_ARG;
    if ((ring->features & needed) != needed) {
        io_uring_queue_exit(ring);
        return -EINVAL;
    }
    return 0;
}

int rf_uring_init_error(int code, struct rf_error *err)
{
    const char *hint = code == -ENOMEM ? " (raise the limit of locked memory)" : "";
    return rf_error_set(err, code, "io_uring_setup: %s%s", strerror(-code), hint);
}

/* The waiting functions of liburing 2.3 cannot pass the flag. A separate io_uring_submit would cost
 * a second system call, so this publishes the queue's tail itself. */
int rf_uring_submit_and_wait(struct io_uring *ring, uint64_t timeout_ns)
{
    ring->sq.sqe_head = ring->sq.sqe_tail;
    io_uring_smp_store_release(ring->sq.ktail, ring->sq.sqe_tail);
    unsigned flags = IORING_ENTER_GETEVENTS | IORING_ENTER_EXT_ARG;
    if ((ring->features & IORING_FEAT_NO_IOWAIT) != 0) {
        flags |= IORING_ENTER_NO_IOWAIT;
    }
    struct __kernel_timespec timeout = {.tv_sec = (long long)(timeout_ns / RF_S),
                                        .tv_nsec = (long long)(timeout_ns % RF_S)};
    struct io_uring_getevents_arg argument = {.ts = timeout_ns != UINT64_MAX ? (uintptr_t)&timeout
                                                                             : 0};
    return io_uring_enter2((unsigned)ring->ring_fd, io_uring_sq_ready(ring), 1, flags,
                           (void *)&argument, sizeof(argument));
}

static void *map(size_t size)
{
    void *memory = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    return memory == MAP_FAILED ? NULL : memory;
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
    if (buffers->ring == NULL || buffers->data == NULL) {
        rf_uring_buffers_fini(buffers);
        return -ENOMEM;
    }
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
    if (buffers->ring != NULL) {
        (void)munmap(buffers->ring, ring_size(buffers->count));
    }
    if (buffers->data != NULL) {
        (void)munmap(buffers->data, (size_t)buffers->count * buffers->size);
    }
    *buffers = (struct rf_uring_buffers){0};
}
