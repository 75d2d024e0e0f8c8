/* SPDX-License-Identifier: MIT
 *
 * private.h - what the two engines behind io.h share.
 */
#ifndef RF_BENCH_IO_PRIVATE_H
#define RF_BENCH_IO_PRIVATE_H

#include <liburing.h>
#include <sys/epoll.h>

#include "bench/io/io.h"
#include "net/engine/uring_ring.h"

enum {
    RF_BENCH_EPOLL_EVENTS = 256,        /* per round */
    RF_BENCH_EPOLL_BUFFER = 256 * 1024, /* shared by all sockets, so it stays in the cache */
    RF_BENCH_URING_BUFFER = 32 * 1024,  /* holds a batch of 256 replies of 48 bytes */
    RF_BENCH_URING_BUFFERS_MIN = 8, /* few, because they are used in rotation and a long rotation
                                       evicts them from the cache */
    RF_BENCH_URING_BUFFERS_MAX = 256,
};

struct rf_bench_socket {
    int fd; /* -1: none */
    bool is_sending;
    bool is_closed;
    const uint8_t *out;
    size_t out_size;
};

struct rf_bench_uring {
    struct io_uring ring;
    bool has_ring;
    unsigned ready; /* completions left in this round */
    struct rf_uring_buffers buffers;
    int held; /* the buffer lent to the caller; -1: none */
};

struct rf_bench_epoll {
    int fd;
    int ready, at; /* number of events in this round, and index of the next */
    uint8_t *buffer;
    struct epoll_event events[RF_BENCH_EPOLL_EVENTS];
};

struct rf_bench_io {
    enum rf_bench_engine engine;
    bool busy_poll;
    uint32_t sockets_max;
    struct rf_bench_socket *sockets;
    struct rf_bench_uring uring;
    struct rf_bench_epoll epoll;
};

RF_NODISCARD int rf_bench_uring_init(struct rf_bench_io *io, struct rf_error *err);
void rf_bench_uring_fini(struct rf_bench_io *io);
RF_NODISCARD int rf_bench_uring_add(struct rf_bench_io *io, uint32_t index, struct rf_error *err);
void rf_bench_uring_send(struct rf_bench_io *io, uint32_t index);
RF_NODISCARD int rf_bench_uring_wait(struct rf_bench_io *io, uint64_t timeout_ns);
bool rf_bench_uring_next(struct rf_bench_io *io, struct rf_bench_event *ret_event);

RF_NODISCARD int rf_bench_epoll_init(struct rf_bench_io *io, struct rf_error *err);
void rf_bench_epoll_fini(struct rf_bench_io *io);
RF_NODISCARD int rf_bench_epoll_add(struct rf_bench_io *io, uint32_t index, struct rf_error *err);
void rf_bench_epoll_send(struct rf_bench_io *io, uint32_t index);
RF_NODISCARD int rf_bench_epoll_wait(struct rf_bench_io *io, uint64_t timeout_ns);
bool rf_bench_epoll_next(struct rf_bench_io *io, struct rf_bench_event *ret_event);

#endif
