/* SPDX-License-Identifier: MIT
 *
 * engine.h - the I/O operations of a worker: accept, receive, send, wake, wait.
 *
 * There are two implementations, io_uring (uring.c) and epoll (epoll.c). The worker pulls events:
 *
 *     rf_engine_wait(engine, timeout)         submits pending operations; the only call that blocks
 *     while (rf_engine_next(engine, &event))  handles what has completed
 *
 * An engine never calls back into the worker. It belongs to the thread that created it; other
 * threads may call only rf_engine_wake. Socket operations cannot fail: errors arrive as events.
 */
#pragma once

#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/eventfd.h>

#include "core/base/assert.h"
#include "core/base/error.h"

/* One receive buffer, about 200 requests. A batch is at most one buffer, so this bounds the
 * length of an epoch section and the delay for other connections. */
constexpr int RF_ENGINE_BUFFER_SIZE = 8 * 1024;
/* Provided buffers per io_uring worker, 2 MiB in total. Must be a power of two. */
constexpr int RF_ENGINE_BUFFERS_COUNT = 256;
constexpr int RF_ENGINE_BATCH_MAX = 256; /* epoll events per wait */
/* Accepts per epoll wait, so that a connection storm cannot starve existing connections. */
constexpr int RF_ENGINE_ACCEPTS_MAX = 64;

enum rf_engine_kind { RF_ENGINE_URING, RF_ENGINE_EPOLL };

/* Optional io_uring features. Without one, the engine needs more system calls or more SQEs. */
enum rf_engine_feature {
    RF_ENGINE_DEFER_TASKRUN = 1 << 0, /* completions are posted only during a wait */
    RF_ENGINE_MULTISHOT_ACCEPT = 1 << 1,
    RF_ENGINE_MULTISHOT_RECEIVE = 1 << 2,
    RF_ENGINE_QUIET_SEND = 1 << 3, /* a send that succeeds at once posts no CQE */
    RF_ENGINE_FEATURES_ALL = (1 << 4) - 1,
};

/*
 * A connected socket, embedded in a connection and 8-byte aligned. Zero it before rf_engine_open.
 * The caller may set `wants_bulk` and read `fd`; all other fields are private.
 * Lifetime: from rf_engine_open until RF_EVENT_CLOSED.
 */
struct rf_engine_socket {
    int fd;
    bool wants_bulk;  /* may receive all pending data in one round; reset if buffers run out */
    uint8_t state;    /* engine-specific flags */
    uint8_t todo;     /* uring: operations to submit */
    uint8_t inflight; /* uring: operations in the kernel */
    const uint8_t *send_data;
    size_t send_size;
    struct rf_engine_socket *todo_next;  /* uring: list of sockets with work to submit */
    struct rf_engine_socket *due_next;   /* list of sockets with a synthetic event */
    struct rf_engine_socket *quiet_next; /* uring: list of submitted quiet sends */
    int due_result;
    uint8_t short_count; /* uring: consecutive receives that did not fill their buffer */
};

enum rf_event_kind {
    RF_EVENT_ACCEPTED,      /* result: the new descriptor, which the worker now owns */
    RF_EVENT_ACCEPT_FAILED, /* result: negative errno; accepting has stopped */
    RF_EVENT_RECEIVED,      /* result: bytes at `data`; after 0 (EOF) or -errno no more follow */
    RF_EVENT_SENT,          /* result: bytes sent, or a negative errno */
    RF_EVENT_CLOSED,        /* the kernel no longer uses the socket; it may be freed */
    RF_EVENT_WOKEN,
};

struct rf_event {
    enum rf_event_kind kind;
    int result;
    struct rf_engine_socket *socket;
    const uint8_t *data; /* RECEIVED: borrowed until the next call of rf_engine_next */
};

struct rf_engine;

struct rf_engine_ops {
    void (*free)(struct rf_engine *engine);
    void (*accept_start)(struct rf_engine *engine);
    bool (*accept_stop)(struct rf_engine *engine);
    void (*open)(struct rf_engine *engine, struct rf_engine_socket *socket, int fd);
    void (*receive_pause)(struct rf_engine *engine, struct rf_engine_socket *socket);
    void (*receive_resume)(struct rf_engine *engine, struct rf_engine_socket *socket);
    int (*send)(struct rf_engine *engine, struct rf_engine_socket *socket, const uint8_t *data,
                size_t size, bool is_awaited);
    void (*close)(struct rf_engine *engine, struct rf_engine_socket *socket);
    int (*wait)(struct rf_engine *engine, uint64_t timeout_ns);
    bool (*next)(struct rf_engine *engine, struct rf_event *ret_event);
};

struct rf_engine {
    const struct rf_engine_ops *ops;
    int wake_fd;              /* an eventfd */
    uint64_t exhausted_count; /* receives that failed because no provided buffer was free */
};

/*
 * Tests on the running kernel which io_uring features work. *ret_features gets those enum
 * rf_engine_feature bits, minus `features_off`.
 * Errors: -ENOSYS, -EPERM, -EACCES, -EINVAL io_uring is missing, forbidden or too old; -ENOMEM,
 *         -EMFILE and others: a resource is exhausted.
 * Cost:   a few dozen system calls.
 */
[[nodiscard]] int rf_engine_uring_probe(unsigned features_off, unsigned *ret_features,
                                        struct rf_error *err);

/*
 * Creates an engine for the calling thread. `listener_fd` is a listening socket, or -1. `features`
 * come from the probe. `buffers_count` is the number of provided buffers, a power of two.
 * Ownership: the listener is borrowed while the engine accepts. The caller owns *ret_engine.
 * Errors:    those of rf_engine_uring_probe.
 */
[[nodiscard]] int rf_engine_uring_new(int listener_fd, unsigned features, unsigned buffers_count,
                                      struct rf_engine **ret_engine, struct rf_error *err);
[[nodiscard]] int rf_engine_epoll_new(int listener_fd, struct rf_engine **ret_engine,
                                      struct rf_error *err);

/* Frees an engine whose sockets have all been closed (RF_EVENT_CLOSED seen). NULL is allowed. */
static inline void rf_engine_free(struct rf_engine *engine)
{
    if (engine != nullptr) {
        engine->ops->free(engine);
    }
}

/* Accepts until RF_EVENT_ACCEPT_FAILED, and may be called again only after that event. Shutting
 * down the listener also causes that event. */
static inline void rf_engine_accept_start(struct rf_engine *engine)
{
    engine->ops->accept_start(engine);
}

/* Stops accepting without changing the listener. Call it between rounds. False: connections may
 * still arrive, so call it again after the next round. */
static inline bool rf_engine_accept_stop(struct rf_engine *engine)
{
    return engine->ops->accept_stop(engine);
}

/* Takes over an accepted descriptor and starts to receive. */
static inline void rf_engine_open(struct rf_engine *engine, struct rf_engine_socket *socket, int fd)
{
    engine->ops->open(engine, socket, fd);
}

/* Stops receiving until resumed. Data that is already in flight may still arrive. */
static inline void rf_engine_receive_pause(struct rf_engine *engine,
                                           struct rf_engine_socket *socket)
{
    engine->ops->receive_pause(engine, socket);
}

static inline void rf_engine_receive_resume(struct rf_engine *engine,
                                            struct rf_engine_socket *socket)
{
    engine->ops->receive_resume(engine, socket);
}

/* Sends data; only one send per socket may be pending. Returns the number of bytes sent
 * immediately, or 0 if RF_EVENT_SENT will report the result. `data` is borrowed until that event or
 * RF_EVENT_CLOSED. Unless `is_awaited`, a complete send does not end a wait by itself. */
static inline int rf_engine_send(struct rf_engine *engine, struct rf_engine_socket *socket,
                                 const uint8_t *data, size_t size, bool is_awaited)
{
    return engine->ops->send(engine, socket, data, size, is_awaited);
}

/* Closes the socket. Its only remaining event is RF_EVENT_CLOSED. */
static inline void rf_engine_close(struct rf_engine *engine, struct rf_engine_socket *socket)
{
    engine->ops->close(engine, socket);
}

/*
 * Waits up to `timeout_ns` for events (UINT64_MAX: no limit; may be rounded up to 1 ms). A timeout
 * of 0 polls; io_uring then makes a system call only if there is work.
 * Returns 1 if rf_engine_next has events, and 0 after a timeout or a signal.
 * Errors: the engine is broken, and the worker must end.
 */
[[nodiscard]] static inline int rf_engine_wait(struct rf_engine *engine, uint64_t timeout_ns)
{
    return engine->ops->wait(engine, timeout_ns);
}

/* Returns the next event of the last wait; false if there are no more. */
static inline bool rf_engine_next(struct rf_engine *engine, struct rf_event *ret_event)
{
    return engine->ops->next(engine, ret_event);
}

/* Delivers RF_EVENT_WOKEN to the engine's thread. Threads: any. */
static inline void rf_engine_wake(struct rf_engine *engine)
{
    const int code = eventfd_write(engine->wake_fd, 1);
    /* EAGAIN means that the counter is saturated, so a wake-up is pending anyway. */
    RF_ASSERT(code == 0 || errno == EAGAIN);
}
