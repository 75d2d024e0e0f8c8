/* SPDX-License-Identifier: MIT
 *
 * uring.c - multishot receives into provided buffers, one send per batch, and one submission per
 * round, which has the previous round's sends.
 */
#include <errno.h>
#include <sys/socket.h>

#include "bench/io/private.h"
#include "core/base/assert.h"
#include "core/base/clock.h"

/* The lowest bit of user_data. The other bits are the socket's index. */
constexpr int OP_RECEIVE = 0;
constexpr int OP_SEND = 1;

constexpr int SPINS_BETWEEN_CLOCKS = 32;

static unsigned count_buffers(uint32_t sockets_max)
{
    unsigned count = RF_BENCH_URING_BUFFERS_MIN;
    while (count < 2 * sockets_max && count < RF_BENCH_URING_BUFFERS_MAX) {
        count *= 2;
    }
    return count;
}

int rf_bench_uring_init(struct rf_bench_io *io, struct rf_error *err)
{
    struct rf_bench_uring *uring = &io->uring;
    unsigned entries = 2 * io->sockets_max; /* a receive and a send for each */
    int code = rf_uring_init(&uring->ring, entries, true);
    if (code == -EOPNOTSUPP) { /* not after -EINVAL, because that kernel may lack multishot */
        code = rf_uring_init(&uring->ring, entries, false);
    }
    if (code < 0) {
        return rf_error_set(err, code, "io_uring: %s; try --io epoll", rf_strerror(code));
    }
    uring->has_ring = true;
    const unsigned buffers_count = count_buffers(io->sockets_max);
    code =
        rf_uring_buffers_init(&uring->buffers, &uring->ring, buffers_count, RF_BENCH_URING_BUFFER);
    if (code == 0) {
        code = io_uring_register_files_sparse(&uring->ring, io->sockets_max);
    }
    if (code < 0) {
        return rf_error_set(err, code, "io_uring: %u buffers and %u files: %s; try --io epoll",
                            buffers_count, io->sockets_max, rf_strerror(code));
    }
    (void)io_uring_register_ring_fd(&uring->ring); /* an optional optimization */
    return 0;
}

void rf_bench_uring_fini(struct rf_bench_io *io)
{
    struct rf_bench_uring *uring = &io->uring;
    if (uring->has_ring) {
        io_uring_queue_exit(&uring->ring);
    }
    rf_uring_buffers_fini(&uring->buffers);
}

/*
 * The queue holds a receive and a send per socket, but can fill up when finished receives are
 * rearmed before the round is submitted.
 */
static struct io_uring_sqe *get_entry(struct rf_bench_uring *uring)
{
    struct io_uring_sqe *entry = io_uring_get_sqe(&uring->ring);
    if (entry == nullptr) {
        (void)io_uring_submit(&uring->ring); /* a failure is caught by the assertion below */
        entry = io_uring_get_sqe(&uring->ring);
    }
    RF_ASSERT(entry != nullptr);
    return entry;
}

static void arm_receive(struct rf_bench_io *io, uint32_t index)
{
    struct io_uring_sqe *entry = get_entry(&io->uring);
    io_uring_prep_recv_multishot(entry, (int)index, nullptr, 0, 0);
    entry->flags |= IOSQE_BUFFER_SELECT | IOSQE_FIXED_FILE;
    entry->buf_group = 0;
    io_uring_sqe_set_data64(entry, ((uint64_t)index << 1) | OP_RECEIVE);
}

int rf_bench_uring_add(struct rf_bench_io *io, uint32_t index, struct rf_error *err)
{
    int code = io_uring_register_files_update(&io->uring.ring, index, &io->sockets[index].fd, 1);
    if (code < 0) {
        return rf_error_set(err, code, "io_uring: file of socket %u: %s", index, rf_strerror(code));
    }
    arm_receive(io, index);
    return 0;
}

void rf_bench_uring_send(struct rf_bench_io *io, uint32_t index)
{
    const struct rf_bench_socket *socket = &io->sockets[index];
    struct io_uring_sqe *entry = get_entry(&io->uring);
    io_uring_prep_send(entry, (int)index, socket->out, socket->out_size,
                       MSG_NOSIGNAL | MSG_WAITALL);
    entry->flags |= IOSQE_FIXED_FILE;
    io_uring_sqe_set_data64(entry, ((uint64_t)index << 1) | OP_SEND);
}

static bool has_work_to_run(struct io_uring *ring)
{
    return (__atomic_load_n(ring->sq.kflags, __ATOMIC_RELAXED) &
            (IORING_SQ_TASKRUN | IORING_SQ_CQ_OVERFLOW)) != 0;
}

/* Polls shared memory, and enters the kernel only when it flags pending work. */
static int spin(struct rf_bench_uring *uring, uint64_t timeout_ns)
{
    int code = io_uring_submit_and_get_events(&uring->ring);
    if (code < 0 && code != -EINTR) {
        return code;
    }
    uint64_t start_ns = timeout_ns == 0 ? 0 : rf_clock_ns();
    while (io_uring_cq_ready(&uring->ring) == 0) {
        for (int i = 0; i < SPINS_BETWEEN_CLOCKS && !has_work_to_run(&uring->ring); i++) {
#if defined(__x86_64__)
            __builtin_ia32_pause();
#endif
        }
        if (has_work_to_run(&uring->ring)) {
            code = io_uring_get_events(&uring->ring);
            if (code < 0 && code != -EINTR) {
                return code;
            }
        }
        /* Check the timeout here too: the kernel may leave the flag set without any work. */
        if (timeout_ns == 0 || rf_clock_ns() - start_ns >= timeout_ns) {
            break;
        }
    }
    return 0;
}

static int block(struct rf_bench_uring *uring, uint64_t timeout_ns)
{
    int code = timeout_ns == 0 ? io_uring_submit_and_get_events(&uring->ring)
                               : rf_uring_submit_and_wait(&uring->ring, timeout_ns);
    return code < 0 && code != -ETIME && code != -EINTR && code != -EAGAIN ? code : 0;
}

int rf_bench_uring_wait(struct rf_bench_io *io, uint64_t timeout_ns)
{
    struct rf_bench_uring *uring = &io->uring;
    int code = io->busy_poll ? spin(uring, timeout_ns) : block(uring, timeout_ns);
    uring->completions_left =
        io_uring_cq_ready(&uring->ring); /* later completions belong to the next round */
    return code;
}

static bool close_socket(struct rf_bench_socket *socket, int code, struct rf_bench_event *ret_event)
{
    if (socket->is_closed) {
        return false;
    }
    socket->is_closed = true;
    socket->is_sending = false;
    ret_event->type = RF_BENCH_CLOSED;
    ret_event->code = code;
    return true;
}

static bool on_send(struct rf_bench_io *io, uint32_t index, int result,
                    struct rf_bench_event *ret_event)
{
    struct rf_bench_socket *socket = &io->sockets[index];
    if (result < 0) {
        return close_socket(socket, result, ret_event);
    }
    if ((size_t)result < socket->out_size) {
        socket->out += result;
        socket->out_size -= (size_t)result;
        rf_bench_uring_send(io, index);
        return false;
    }
    socket->is_sending = false;
    ret_event->type = RF_BENCH_SENT;
    return !socket->is_closed;
}

static bool on_receive(struct rf_bench_io *io, uint32_t index, int result, unsigned flags,
                       struct rf_bench_event *ret_event)
{
    struct rf_bench_socket *socket = &io->sockets[index];
    if ((flags & IORING_CQE_F_BUFFER) != 0) {
        io->uring.lent_buffer = (int)(flags >> IORING_CQE_BUFFER_SHIFT);
    }
    bool is_over = result == 0 || (result < 0 && result != -ENOBUFS);
    if (is_over) {
        return close_socket(socket, result, ret_event);
    }
    if ((flags & IORING_CQE_F_MORE) == 0 && !socket->is_closed) {
        arm_receive(io, index);
    }
    if (result < 0 || socket->is_closed) {
        return false;
    }
    ret_event->type = RF_BENCH_RECEIVED;
    ret_event->data = rf_uring_buffer(&io->uring.buffers, (unsigned)io->uring.lent_buffer);
    ret_event->size = (size_t)result;
    return true;
}

bool rf_bench_uring_next(struct rf_bench_io *io, struct rf_bench_event *ret_event)
{
    struct rf_bench_uring *uring = &io->uring;
    bool is_event = false;
    while (!is_event) {
        if (uring->lent_buffer >= 0) {
            rf_uring_buffers_recycle(&uring->buffers, (unsigned)uring->lent_buffer);
            uring->lent_buffer = -1;
        }
        struct io_uring_cqe *cqe;
        if (uring->completions_left == 0 || io_uring_peek_cqe(&uring->ring, &cqe) != 0) {
            return false;
        }
        uring->completions_left--;
        uint32_t index = (uint32_t)(cqe->user_data >> 1);
        int result = cqe->res;
        unsigned flags = cqe->flags;
        bool is_send = (cqe->user_data & 1) == OP_SEND;
        io_uring_cqe_seen(&uring->ring, cqe);
        ret_event->index = index;
        is_event = is_send ? on_send(io, index, result, ret_event)
                           : on_receive(io, index, result, flags, ret_event);
    }
    return true;
}
