/* SPDX-License-Identifier: MIT
 *
 * tcp.h - the listening sockets of one port, one for each worker.
 */
#ifndef RF_NET_TRANSPORT_TCP_H
#define RF_NET_TRANSPORT_TCP_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/error.h"

enum {
    /* Connections that wait to be accepted, for each worker; the system may allow fewer
     * (net.core.somaxconn, 4096 by default). */
    RF_LISTENER_BACKLOG = 4096,
    /* A peer that vanished without a word is found by keep-alive probes: after 60 s of silence
     * every 10 s, six times, the connection is closed after two minutes. */
    RF_LISTENER_KEEPALIVE_IDLE_S = 60,
    RF_LISTENER_KEEPALIVE_INTERVAL_S = 10,
    RF_LISTENER_KEEPALIVE_PROBES = 6,
    /* Bytes that the kernel holds for a peer whose window is full. Without it they grow to 4 MiB
     * (net.ipv4.tcp_wmem) for each one that does not read, and some hundred of those exhaust what
     * the machine has for all of its TCP. */
    RF_LISTENER_UNSENT_MAX = 64 * 1024,
    /* So long is waited for a port that is in use: the kernel closes what an io_uring has some
     * time after its process has ended, if that was killed, and who restarts it is faster. */
    RF_LISTENER_IN_USE_MS = 1000,
    RF_LISTENER_RETRY_MS = 10,
    /* Time for a client that has begun to connect to finish: a round trip. */
    RF_LISTENER_HANDSHAKE_MS = 100,
};

/*
 * Opens `count` sockets on "HOST:PORT"; the kernel spreads connections over them. They share
 * the port with each other, never with another process, not even with one that would share it.
 *
 * Ownership: descriptors are the caller's; -1 where there is none.
 * Errors:    -EINVAL, -EHOSTUNREACH the address; -EADDRINUSE, -EACCES, ...: "cannot listen on ...".
 * Cost:      may block to resolve a host name, and for RF_LISTENER_IN_USE_MS if the port is in use.
 */
RF_NODISCARD int rf_listeners_open(const char *addr, int *fds, unsigned count, uint16_t *ret_port,
                                   struct rf_error *err);

/*
 * Goes on with the sockets of an earlier process. They are the first `inherited_count` of `fds`, in
 * the order in which they were opened. If `count` is greater, more are opened. If it is smaller,
 * the surplus ones get no more connections: the caller accepts what they hold, and shuts them down.
 *
 * Ownership: descriptors are the caller's, also after an error.
 * Errors:    -EMFILE, ...: "cannot listen on ...".
 * Cost:      blocks for RF_LISTENER_HANDSHAKE_MS if there is a surplus.
 */
RF_NODISCARD int rf_listeners_inherit(unsigned inherited_count, int *fds, unsigned count,
                                      uint16_t *ret_port, struct rf_error *err);

/* The kernel's totals for a connection, modulo 2^32. A FIN counts as one byte. */
struct rf_tcp_bytes {
    uint32_t received; /* from the peer, whether or not we have read them */
    uint32_t acked;    /* by the peer */
};

/* False if `fd` is not a connected TCP socket. */
bool rf_tcp_bytes(int fd, struct rf_tcp_bytes *ret_bytes);

/* Drops the connection if sent data stays unacknowledged for this long. The kernel's default is
 * about 15 minutes. */
void rf_tcp_set_user_timeout(int fd, unsigned timeout_ms);

#endif
