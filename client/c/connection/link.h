/* SPDX-License-Identifier: MIT
 *
 * link.h - a non-blocking socket to one registry at a time: name resolution, connecting, TLS and
 * I/O. Only rf_link_wait and rf_link_sleep block, apart from reading the files of the credentials.
 * All events arrive through one epoll descriptor, which an application's event loop can poll.
 *
 * Deadlines are CLOCK_MONOTONIC nanoseconds.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "client/c/connection/credentials.h"
#include "client/c/connection/dial.h"
#include "client/c/connection/registries.h"
#include "client/c/connection/session.h"
#include "client/c/connection/tls.h"
#include "core/base/error.h"
#include "core/encoding/address.h"
#include "core/os/resolver.h"

enum rf_link_state {
    RF_LINK_CLOSED,
    RF_LINK_RESOLVING,
    RF_LINK_CONNECTING,
    RF_LINK_HANDSHAKING,
    RF_LINK_UP,
};

struct rf_link {
    enum rf_link_state state;
    int epoll_fd;
    int event_fd;    /* signaled by the resolver and by rf_link_wake */
    int fd;          /* -1: none */
    uint64_t cookie; /* SO_COOKIE, which uniquely identifies the socket */
    bool is_readable;
    bool is_waiting_to_send; /* the send buffer is full */
    uint64_t connect_timeout_ns;
    uint64_t name_poll_ns;        /* when to poll the lookup again, while it is resolving */
    struct rf_registry *registry; /* borrowed while open; NULL for an adopted socket */
    struct rf_dial dial;
    struct rf_credentials *credentials; /* borrowed */
    struct rf_tls_client *tls;          /* NULL: plaintext, or no socket */
    uint64_t handshake_deadline_ns;
    bool is_only_registry; /* set by the caller, whose own deadline then limits the handshake */
    bool has_sleeper;      /* set by the caller: wakeups are left for rf_link_sleep to consume */
};

/*
 * `credentials` are refreshed for each connection, and must outlive the link. The timeout applies
 * to connecting to one address, and again to the TLS handshake if there is another address or
 * registry to try. Errors: -EMFILE, -ENFILE, -ENOMEM.
 */
[[nodiscard]] int rf_link_init(struct rf_link *link, struct rf_credentials *credentials,
                               uint64_t connect_timeout_ns, struct rf_error *err);
void rf_link_fini(struct rf_link *link);

/*
 * In a forked child: drops the parent's descriptors. The application may have closed them and
 * reused their numbers, so only the socket is closed, and only if it can be identified. It
 * frees nothing, so it is safe in the child of a process with threads.
 */
void rf_link_drop(struct rf_link *link);

/*
 * In a forked child: calls rf_link_drop and opens new descriptors.
 * Errors: as for rf_link_init; the call may be repeated.
 */
[[nodiscard]] int rf_link_after_fork(struct rf_link *link, struct rf_error *err);

/*
 * Starts resolving and connecting; rf_link_step continues. The link keeps the
 * registry's `first` up to date. An unproven registry gets only RF_DIAL_DELAY_MS to accept.
 * `timeout_ns` is the time that the caller has. At most a quarter of it is spent waiting for a
 * name whose last addresses are known.
 * Errors: as for rf_name_refresh; the link stays closed.
 */
[[nodiscard]] int rf_link_start(struct rf_link *link, struct rf_registry *registry,
                                uint64_t timeout_ns, struct rf_error *err);

/* Rejects the connected address: the next connection to this name starts after it. */
void rf_link_reject(struct rf_link *link);

/*
 * Returns 1 once connected, or 0 while in progress. The credentials' token may then be sent: the
 * peer is verified by TLS, or is on loopback.
 * Errors: the last failure once all addresses have failed; RF_ETLS and others from the first one
 * that connected, which is then rejected. The link is closed.
 */
[[nodiscard]] int rf_link_step(struct rf_link *link, uint64_t now_ns, struct rf_error *err);

/* When rf_link_step is next due without an event, or UINT64_MAX. */
uint64_t rf_link_deadline_ns(const struct rf_link *link);

/*
 * Adopts a connected stream socket.
 * Errors: -ENOMEM, -ENOSPC from epoll; `fd` is then closed.
 */
[[nodiscard]] int rf_link_adopt(struct rf_link *link, int fd, struct rf_error *err);

void rf_link_close(struct rf_link *link);

/*
 * Reads once into the session's buffer. Returns 0, also if nothing has arrived.
 * Errors: -ECONNRESET, also for an orderly EOF; other -errno.
 */
[[nodiscard]] int rf_link_receive(struct rf_link *link, struct rf_session *session);

/*
 * Sends the session's output. Returns 1 if none is left, or 0 if it would block.
 * Errors: -errno.
 */
[[nodiscard]] int rf_link_flush(struct rf_link *link, struct rf_session *session,
                                struct rf_error *err);

/* Whether there is input to read or output to send, so that waiting for an event would be wrong. */
bool rf_link_is_ready(const struct rf_link *link, const struct rf_session *session);

/* Waits for an event and updates is_readable. `timeout_ms` is as for poll(2). May return early. */
void rf_link_wait(struct rf_link *link, int timeout_ms);

/*
 * Waits for an event or a wakeup. Events remain for rf_link_wait. May return early.
 * Threads: one, while others may use the link.
 */
void rf_link_sleep(const struct rf_link *link, int timeout_ms);

/*
 * Wakes a thread that is polling the epoll descriptor.
 * Threads: any.
 */
void rf_link_wake(const struct rf_link *link);
