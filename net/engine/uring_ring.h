/* SPDX-License-Identifier: MIT
 *
 * uring_ring.h - ring setup, waiting and provided buffers, shared by the io_uring engine, its probe
 * and the benchmark.
 */
#pragma once

#include <liburing.h>

#include "core/base/error.h"

/* Provided buffers: the kernel picks one for each receive. */
struct rf_uring_buffers {
    struct io_uring_buf_ring *ring; /* page-aligned, shared with the kernel */
    uint8_t *data;  /* all buffers, one after the other, in the order of their ids */
    unsigned count; /* the number of buffers, a power of two */
    unsigned size;  /* bytes of each buffer */
};

/*
 * Creates a ring with `entries` submission slots for the calling thread. `defers_task_work` selects
 * IORING_SETUP_DEFER_TASKRUN. Such a ring must sleep in io_uring_enter, because polling its
 * descriptor is slow. Other rings sleep in poll.
 * Ownership: end it with io_uring_queue_exit.
 * Errors:    -EOPNOTSUPP the kernel can defer task work, but would count the sleep as iowait (Linux
 *            6.1 to 6.14); -EINVAL it is too old for this kind of ring; others of io_uring_setup.
 */
[[nodiscard]] int rf_uring_init(struct io_uring *ring, unsigned entries, bool defers_task_work);

/* Describes a failure of rf_uring_init in `err`, and returns `code`. */
int rf_uring_init_error(int code, struct rf_error *err);

/*
 * Submits, and waits for a completion for up to `timeout_ns`; UINT64_MAX means no limit. The wait
 * never counts as iowait. Returns the number of entries submitted, or a negative errno. A timeout
 * may give either that number or -ETIME.
 */
int rf_uring_submit_and_wait(struct io_uring *ring, uint64_t timeout_ns);

/* Registers `count` buffers as group 0. Errors: -ENOMEM; -EINVAL the kernel has no buffer rings. */
[[nodiscard]] int rf_uring_buffers_init(struct rf_uring_buffers *buffers, struct io_uring *ring,
                                        unsigned count, unsigned size);

/* Call it after io_uring_queue_exit. Accepts a zeroed struct. */
void rf_uring_buffers_fini(struct rf_uring_buffers *buffers);

static inline uint8_t *rf_uring_buffer(const struct rf_uring_buffers *buffers, unsigned id)
{
    return buffers->data + (size_t)id * buffers->size;
}

/* Gives buffer `id` back to the kernel. */
static inline void rf_uring_buffers_recycle(struct rf_uring_buffers *buffers, unsigned id)
{
    io_uring_buf_ring_add(buffers->ring, rf_uring_buffer(buffers, id), buffers->size,
                          (unsigned short)id, io_uring_buf_ring_mask(buffers->count), 0);
    io_uring_buf_ring_advance(buffers->ring, 1);
}
