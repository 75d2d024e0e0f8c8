/* SPDX-License-Identifier: MIT
 *
 * io.h - minimal I/O on connected sockets with io_uring or epoll, for the load generator and the
 * ceiling's responder. It has no accept, timers or backpressure.
 *
 * It is deliberately separate from net/engine/engine.h: the ceiling must not slow down when the
 * server does. They share only the ring's setup and its wait, which depend on the kernel.
 *
 * Not thread-safe. A round is rf_bench_io_wait, then rf_bench_io_next until it returns false, then
 * the resulting sends. With io_uring the next wait submits them in one system call; with epoll they
 * are sent immediately.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"

enum rf_bench_engine { RF_BENCH_URING, RF_BENCH_EPOLL };

/* "uring", "epoll". */
const char *rf_bench_engine_name(enum rf_bench_engine engine);

enum rf_bench_event_type {
    RF_BENCH_RECEIVED, /* data, size: borrowed until the next call of rf_bench_io_next */
    RF_BENCH_SENT,     /* a send that had to wait is complete; other sends have no event */
    RF_BENCH_CLOSED, /* code is 0 if the peer closed, or a negative errno. The socket's last event;
                        no send is pending after it */
};

struct rf_bench_event {
    enum rf_bench_event_type type;
    uint32_t index; /* of the socket */
    const uint8_t *data;
    size_t size;
    int code;
};

struct rf_bench_io;

/*
 * Creates an instance for sockets 0 .. sockets_max - 1. With `busy_poll`, waits never block.
 * Ownership: free with rf_bench_io_free.
 * Errors: -ENOMEM, -EMFILE; those of io_uring_setup.
 */
[[nodiscard]] int rf_bench_io_new(enum rf_bench_engine engine, uint32_t sockets_max, bool busy_poll,
                                  struct rf_bench_io **ret_io, struct rf_error *err);

/* Also closes the sockets. Accepts NULL. */
void rf_bench_io_free(struct rf_bench_io *io);

/* Starts receiving on a connected socket. Takes ownership of `fd`, even on failure. */
[[nodiscard]] int rf_bench_io_add(struct rf_bench_io *io, uint32_t index, int fd,
                                  struct rf_error *err);

/* True while a send is pending. The next send must then wait for RF_BENCH_SENT. */
bool rf_bench_io_is_sending(const struct rf_bench_io *io, uint32_t index);

/*
 * Sends all of `data`, which must not change while rf_bench_io_is_sending is true. Does nothing on
 * a closed socket.
 */
void rf_bench_io_send(struct rf_bench_io *io, uint32_t index, const void *data, size_t size);

/*
 * Waits up to `timeout_ns` for events: 0 polls, UINT64_MAX waits forever. Returns 0, also after a
 * signal or the timeout, or a negative errno, which is fatal.
 */
[[nodiscard]] int rf_bench_io_wait(struct rf_bench_io *io, uint64_t timeout_ns);

/* Gets the next event of the round. Returns false if there is none. */
bool rf_bench_io_next(struct rf_bench_io *io, struct rf_bench_event *ret_event);
