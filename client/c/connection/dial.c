/* SPDX-License-Identifier: MIT */
#include "client/c/connection/dial.h"

#include <errno.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/os/connect.h"
#include "core/os/file.h"

bool rf_dial_is_local(int code)
{
    return code == -EMFILE || code == -ENFILE || code == -ENOBUFS || code == -ENOMEM;
}

void rf_dial_start(struct rf_dial *dial, int epoll_fd, uint64_t timeout_ns,
                   const struct rf_address *addresses, int count, const struct rf_address *first,
                   uint64_t now_ns)
{
    RF_ASSERT(count >= 1 && count <= RF_LOOKUP_ADDRESSES_MAX);
    int begin = 0;
    for (int i = 0; i < count; i++) {
        begin = rf_address_equal(&addresses[i], first) ? i : begin;
    }
    *dial = (struct rf_dial){.epoll_fd = epoll_fd,
                             .timeout_ns = timeout_ns,
                             .addresses_count = count,
                             .next_ns = now_ns};
    for (int i = 0; i < count; i++) {
        dial->addresses[i] = addresses[(begin + i) % count];
    }
}

/* Starts a connection attempt and returns its descriptor. */
static int begin_attempt(const struct rf_dial *dial, const struct rf_address *address)
{
    const int fd = rf_connect_start(address, rf_socket_no_delay);
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT, .data.fd = fd};
    if (fd >= 0 && epoll_ctl(dial->epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0) {
        int code = -errno;
        (void)close(fd); /* nothing was sent */
        return code;
    }
    return fd;
}

static void end_attempt(struct rf_dial *dial, int index)
{
    RF_ASSERT(index < dial->attempts_count);
    int *fd = &dial->attempts[index].fd;
    if (*fd >= 0) {
        /* A forked child may share the socket, so close() alone would not end it. */
        (void)epoll_ctl(dial->epoll_fd, EPOLL_CTL_DEL, *fd, nullptr);
        (void)shutdown(*fd, SHUT_RDWR); /* it may not be connected */
        (void)close(*fd);               /* nothing was sent */
        *fd = -1;
    }
}

/* Polls all attempts. Returns the index of a connected one, or -1. */
static int poll_attempts(struct rf_dial *dial, uint64_t now_ns)
{
    for (int i = 0; i < dial->attempts_count; i++) {
        if (dial->attempts[i].fd < 0) {
            continue;
        }
        const int code = rf_connect_result(dial->attempts[i].fd);
        if (code == 0) {
            return i;
        }
        if (code != -EINPROGRESS || now_ns >= dial->attempts[i].deadline_ns) {
            end_attempt(dial, i);
            dial->failure = code == -EINPROGRESS ? -ETIMEDOUT : code;
            dial->next_ns = now_ns;
        }
    }
    return -1;
}

/* The earliest deadline of the pending attempts, or UINT64_MAX. */
static uint64_t end_ns(const struct rf_dial *dial)
{
    for (int i = 0; i < dial->attempts_count; i++) {
        if (dial->attempts[i].fd >= 0) {
            return dial->attempts[i].deadline_ns;
        }
    }
    return UINT64_MAX;
}

/* Starts the next attempt. If descriptors run out, the pending attempts continue without it. */
static int begin_next(struct rf_dial *dial, uint64_t now_ns)
{
    RF_ASSERT(dial->attempts_count < dial->addresses_count);
    int fd = begin_attempt(dial, &dial->addresses[dial->attempts_count]);
    dial->next_ns = now_ns + RF_DIAL_DELAY_MS * RF_MS;
    if (rf_dial_is_local(fd)) {
        return end_ns(dial) == UINT64_MAX ? fd : 0;
    }
    if (fd < 0) {
        dial->failure = fd;
        dial->next_ns = now_ns;
    }
    dial->attempts[dial->attempts_count].fd = fd < 0 ? -1 : fd;
    dial->attempts[dial->attempts_count].deadline_ns = now_ns + dial->timeout_ns;
    dial->attempts_count++;
    /* After a timeout, resume with the last address, which had the least time, unless it was the
     * only one tried. */
    dial->resume = dial->attempts_count == 1 ? 1 % dial->addresses_count : dial->attempts_count - 1;
    return 0;
}

int rf_dial_step(struct rf_dial *dial, uint64_t now_ns, int *ret_fd)
{
    int index = poll_attempts(dial, now_ns);
    if (index >= 0) {
        *ret_fd = dial->attempts[index].fd;
        dial->attempts[index].fd = -1;
        dial->resume = index;
        rf_dial_stop(dial);
        return 1;
    }
    while (dial->attempts_count < dial->addresses_count && now_ns >= dial->next_ns) {
        int code = begin_next(dial, now_ns);
        if (code < 0) {
            return code;
        }
    }
    if (end_ns(dial) == UINT64_MAX) {
        dial->resume = 0;
        return dial->failure;
    }
    return 0;
}

uint64_t rf_dial_deadline_ns(const struct rf_dial *dial)
{
    uint64_t deadline_ns = end_ns(dial);
    return dial->attempts_count < dial->addresses_count && dial->next_ns < deadline_ns
               ? dial->next_ns
               : deadline_ns;
}

void rf_dial_stop(struct rf_dial *dial)
{
    for (int i = 0; i < dial->attempts_count; i++) {
        end_attempt(dial, i);
    }
}

void rf_dial_drop(struct rf_dial *dial)
{
    for (int i = 0; i < dial->attempts_count; i++) {
        rf_close(&dial->attempts[i].fd);
    }
}

void rf_dial_reject(struct rf_dial *dial)
{
    RF_ASSERT(dial->resume < dial->addresses_count);
    dial->resume = (dial->resume + 1) % dial->addresses_count;
}

const struct rf_address *rf_dial_resume(const struct rf_dial *dial)
{
    return &dial->addresses[dial->resume];
}
