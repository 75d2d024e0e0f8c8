/* SPDX-License-Identifier: MIT
 *
 * private.h - what the two engines behind io.h share.
 */
#pragma once

#include <liburing.h>
#include <sys/epoll.h>

#include "bench/io/io.h"
#include "net/engine/uring_ring.h"

constexpr int RF_BENCH_EPOLL_EVENTS = 256; /* per round */
/* shared by all sockets, so it stays in the cache */
constexpr int RF_BENCH_EPOLL_BUFFER = 256 * 1024;
constexpr int RF_BENCH_URING_BUFFER = 32 * 1024; /* holds a batch of 256 replies of 48 bytes */
/* few, because they are used in rotation and a long rotation evicts them from the cache */
constexpr int RF_BENCH_URING_BUFFERS_MIN = 8;
constexpr int RF_BENCH_URING_BUFFERS_MAX = 256;

struct rf_bench_socket {
    int fd;             /* -1: none */
    bool is_sending;    /* a send is incomplete, so no other may start */
    bool is_closed;     /* RF_BENCH_CLOSED was reported, so sends are ignored */
    const uint8_t *out; /* the caller's bytes that the incomplete send has yet to write */
    size_t out_size;
};

struct rf_bench_uring {
    struct io_uring ring;
    bool has_ring;                   /* `ring` is set up, and must be freed */
    unsigned completions_left;       /* completions of this round that are not handled yet */
    struct rf_uring_buffers buffers; /* the kernel chooses one of them for each receive */
    int lent_buffer; /* the id of the buffer with the caller's last received data; -1: none */
};

struct rf_bench_epoll {
    int fd;
    int ready, at;   /* number of events in this round, and index of the next */
    uint8_t *buffer; /* RF_BENCH_EPOLL_BUFFER bytes, for each receive */
    struct epoll_event events[RF_BENCH_EPOLL_EVENTS];
};

struct rf_bench_io {
    enum rf_bench_engine engine; /* says whether `uring` or `epoll` is used */
    bool busy_poll;              /* waits spin instead of blocking */
    uint32_t sockets_max;
    struct rf_bench_socket *sockets; /* `sockets_max` entries, by the caller's index */
    struct rf_bench_uring uring;
    struct rf_bench_epoll epoll;
};

[[nodiscard]] int rf_bench_uring_init(struct rf_bench_io *io, struct rf_error *err);
void rf_bench_uring_fini(struct rf_bench_io *io);
[[nodiscard]] int rf_bench_uring_add(struct rf_bench_io *io, uint32_t index, struct rf_error *err);
void rf_bench_uring_send(struct rf_bench_io *io, uint32_t index);
[[nodiscard]] int rf_bench_uring_wait(struct rf_bench_io *io, uint64_t timeout_ns);
bool rf_bench_uring_next(struct rf_bench_io *io, struct rf_bench_event *ret_event);

[[nodiscard]] int rf_bench_epoll_init(struct rf_bench_io *io, struct rf_error *err);
void rf_bench_epoll_fini(struct rf_bench_io *io);
[[nodiscard]] int rf_bench_epoll_add(struct rf_bench_io *io, uint32_t index, struct rf_error *err);
void rf_bench_epoll_send(struct rf_bench_io *io, uint32_t index);
[[nodiscard]] int rf_bench_epoll_wait(struct rf_bench_io *io, uint64_t timeout_ns);
bool rf_bench_epoll_next(struct rf_bench_io *io, struct rf_bench_event *ret_event);
