/* SPDX-License-Identifier: MIT
 *
 * dial.h - connects to one of several addresses, following RFC 8305 ("Happy Eyeballs"), section 5.
 *
 * Attempts overlap: each starts 250 ms after the previous one, or at once if that fails. The first
 * connection wins.
 *
 * The next dial starts at the address that succeeded. After a timeout it resumes where this one
 * stopped, so that even short calls eventually try every address.
 *
 * Deadlines are CLOCK_MONOTONIC nanoseconds.
 */
#pragma once

#include <stdint.h>

#include "core/base/error.h"
#include "core/encoding/address.h"
#include "core/os/resolver.h"

constexpr int RF_DIAL_DELAY_MS = 250; /* the Connection Attempt Delay that RFC 8305 recommends */

/* The caller provides the storage; the fields are private. A zeroed struct is idle. */
struct rf_dial {
    int epoll_fd;
    uint64_t timeout_ns;
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
    int addresses_count;
    struct {
        int fd; /* -1: it has failed */
        uint64_t deadline_ns;
    } attempts[RF_LOOKUP_ADDRESSES_MAX]; /* to addresses[0], addresses[1], ... */
    int attempts_count;
    uint64_t next_ns; /* when the next attempt starts */
    int failure;      /* the error of the last failed attempt */
    int resume;       /* index of the address at which the next dial starts */
};

/* Whether `code` is a local resource error, which another address cannot fix. */
bool rf_dial_is_local(int code);

/*
 * Starts connecting to `count` addresses, each for at most `timeout_ns`. `first` is the result of
 * rf_dial_resume for the same name, and need not be in `addresses`. The sockets stay registered in
 * `epoll_fd`, for input and output, until they are closed.
 */
void rf_dial_start(struct rf_dial *dial, int epoll_fd, uint64_t timeout_ns,
                   const struct rf_address *addresses, int count, const struct rf_address *first,
                   uint64_t now_ns);

/*
 * Returns 1 once connected, and the caller then owns *ret_fd. Returns 0 while in progress.
 * Errors: the last failure once all addresses have failed, or a local error (rf_dial_is_local).
 */
[[nodiscard]] int rf_dial_step(struct rf_dial *dial, uint64_t now_ns, int *ret_fd);

/* When rf_dial_step is next due without an event. */
uint64_t rf_dial_deadline_ns(const struct rf_dial *dial);

/* Aborts all attempts. */
void rf_dial_stop(struct rf_dial *dial);

/* In a forked child: closes its copies of the sockets, which the parent keeps using. */
void rf_dial_drop(struct rf_dial *dial);

/* Rejects the address that connected: the next dial starts after it. */
void rf_dial_reject(struct rf_dial *dial);

/* The address at which the next dial starts. Requires at least one address. */
const struct rf_address *rf_dial_resume(const struct rf_dial *dial);
